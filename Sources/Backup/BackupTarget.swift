internal import Engines
internal import FlotillaInspect
package import FlotillaPlacement
internal import FoundationEssentials
internal import Glibc
internal import Keyspace

/// A schedule's target, as one host must find it.
package struct BackupTarget: Codable, Sendable {
    /// Another host may be between creating the marker and writing it.
    private static let markerReadsMax: Int = 20
    private static let markerPauseMicroseconds: UInt32 = 100_000

    package let location: BackupLocation
    /// In hexadecimal digits.
    private let clusterID: String
    private let expectation: TargetExpectation

    package init(_ location: BackupLocation, clusterID: String, expecting expectation: TargetExpectation = .nothing) {
        (self.location, self.clusterID, self.expectation) = (location, clusterID, expectation)
    }

    package var clusterDirectory: BackupLocation {
        get throws { try location.appending(BackupLayout.clusterPrefix + clusterID) }
    }

    private var markerPath: String { "\(location)/.flotilla-\(clusterID)" }

    /// Throws if the directory is not the one that the schedule has used. Returns its marker, if it can have one.
    @discardableResult
    package func check(_ staging: BackupStaging) throws -> String? {
        guard location.bucketPath == nil else { return nil }
        _ = try location.store(staging)
        // The operator may have opened the directory to a group since the marker was created.
        GroupAccess(of: location.description)?.grant(markerPath)
        let marker = try readMarker()
        switch expectation {
        case .nothing: return try marker ?? createMarker()
        case .clusterDirectory: if fileExists(try clusterDirectory.description) { return try marker ?? createMarker() }
        case .anyMarker: if let marker { return marker }
        case .marker(let known): if let marker, known.contains(marker) { return marker }
        }
        throw BackupError(
            "\(location) is not the directory that the schedule has used; mount it, or remove the schedule and create "
                + "it again")
    }

    /// Creates a directory that the hosts' common group can use too.
    package func makeDirectory(_ directory: BackupLocation) throws {
        guard location.bucketPath == nil else { return }
        for path in [try clusterDirectory.description, directory.description] {
            try makeDirectories(path)
            GroupAccess(of: location.description)?.grant(path)
        }
    }

    /// Lists, writes and reads. Returns the marker.
    package func probe(_ staging: BackupStaging) throws -> String? {
        do {
            let (marker, store) = try (check(staging), clusterDirectory.store(staging))
            try makeDirectory(clusterDirectory)
            _ = try store.names(in: "")
            let name = "probe-\(UUID())"
            // `health` reports a target that refuses deletions.
            defer { try? store.delete(file: name) }
            try store.write(name, Array(name.utf8))
            return marker
        } catch EngineError.io(let place, let number) where number == EACCES || number == EROFS {
            let remedy =
                number == EROFS
                ? "mount it writable, and add it to ReadWritePaths of a systemd unit"
                : "give it mode 2770, and a group that the users of all hosts are in"
            throw BackupError("\(EngineError.io(place: place, errno: number)); for \(location): \(remedy)")
        }
    }

    private func readMarker() throws -> String? {
        for _ in 0..<Self.markerReadsMax {
            guard fileExists(markerPath) else { return nil }
            // Its creator opens it to the group first, and then writes it.
            if fileBytes(markerPath) != 0 {
                return String(decoding: try readFile(markerPath, limit: 64), as: UTF8.self)
            }
            usleep(Self.markerPauseMicroseconds)
        }
        _ = unlinkFile(markerPath)
        return nil
    }

    /// Returns `nil` if the disk is full, because deletions must still work.
    private func createMarker() throws -> String? {
        do { return try writeMarker() } catch EngineError.noSpace {
            if fileBytes(markerPath) == 0 { _ = unlinkFile(markerPath) }
            return nil
        }
    }

    private func writeMarker() throws -> String {
        try makeDirectories(location.description)
        let descriptor = open(markerPath, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else {
            let (exists, failure) = (errno == EEXIST, ioError("creating \(markerPath)"))
            guard exists, let marker = try readMarker() else { throw failure }
            return marker
        }
        close(descriptor)
        GroupAccess(of: location.description)?.grant(markerPath)
        let marker = UUID().uuidString
        try writeFile(markerPath, Array(marker.utf8), sync: true)
        try syncDirectory(location.description)
        return marker
    }
}
