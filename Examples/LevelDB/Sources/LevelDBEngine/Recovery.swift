import Engines
import FoundationEssentials
import Glibc

private let (headerBytes, blockBytes, sectorBytes): (Int, Int, Int) = (7, 32_768, 512)

/// Removes a record that a power cut has torn from the end of each log and manifest. LevelDB would call it corruption.
///
/// Every record is synced before the next is written, so only the last can be torn, and its unwritten sectors read as
/// zeros. Any other damage stays for LevelDB to report.
func trimTornRecords(in directory: String) throws {
    guard FileManager.default.fileExists(atPath: directory) else { return }
    for name in try FileManager.default.contentsOfDirectory(atPath: directory)
    where name.hasSuffix(".log") || name.hasPrefix("MANIFEST") {
        let path = "\(directory)/\(name)"
        guard let length = try Data(contentsOf: URL(filePath: path)).withUnsafeBytes(lengthBeforeTornRecord) else {
            continue
        }
        guard truncate(path, length) == 0 else { throw EngineError.io(place: path, errno: errno) }
    }
}

/// LevelDB renames `CURRENT` when it opens, without syncing the directory. A power cut could undo its recovery.
func syncDirectory(_ path: String) throws(EngineError) {
    let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0 else { throw .io(place: path, errno: errno) }
    defer { close(descriptor) }
    guard fsync(descriptor) == 0 else { throw .io(place: path, errno: errno) }
}

private func lengthBeforeTornRecord(_ file: UnsafeRawBufferPointer) -> Int? {
    var valid = 0
    while let end = fragmentEnd(in: file, at: valid, types: 1...4) {
        let padding = blockBytes - end % blockBytes
        valid = padding < headerBytes ? end + padding : end
    }
    guard valid < file.count else { return nil }
    let hasUnwrittenSector = stride(from: valid - valid % sectorBytes, to: file.count, by: sectorBytes).contains {
        file[max($0, valid)..<min($0 + sectorBytes, file.count)].allSatisfy { $0 == 0 }
    }
    let isLast = (valid..<file.count).allSatisfy { fragmentEnd(in: file, at: $0, types: 1...2) == nil }
    return hasUnwrittenSector && isLast ? valid : nil
}

/// The end of the intact fragment at `start`, if there is one. Its header has a masked CRC, a length and a type.
/// Types 1 and 2 begin a record, and 3 and 4 continue it in the next block.
private func fragmentEnd(in file: UnsafeRawBufferPointer, at start: Int, types: ClosedRange<UInt8>) -> Int? {
    guard start + headerBytes <= file.count, types.contains(file[start + 6]) else { return nil }
    let end = start + headerBytes + Int(file[start + 4]) + Int(file[start + 5]) << 8
    guard end <= file.count, (end - 1) / blockBytes == start / blockBytes else { return nil }
    let crc = crc32c(UnsafeRawBufferPointer(rebasing: file[start + 6..<end]))
    let stored = UInt32(littleEndian: file.loadUnaligned(fromByteOffset: start, as: UInt32.self))
    return stored == (crc >> 15 | crc << 17) &+ 0xa282_ead8 ? end : nil
}
