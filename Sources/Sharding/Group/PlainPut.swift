internal import Bytes
internal import FlotillaDataModel

/// A `GroupCommand` that puts a value, whatever its key had, read where it lies. Most commands are such, and every replica applies each of them: nothing is
/// copied before it goes into the engine's batch.
package struct PlainPut {
    /// Places in the command.
    package let key: Range<Int>
    package let value: Range<Int>
    package let stamp: PlainStamp?
    /// It is a transaction of this one step, as Redis' `SET` is, and is answered as one.
    package let isTransaction: Bool

    /// `nil`: it is another command, or one with a flaw; `GroupCommand(encoded:)` says which.
    package init?(encoded: [UInt8]) {
        var reader = ByteReader(encoded, place: "put")
        func readStamp(_ reader: inout ByteReader, origin: UInt32) throws(CodingError) -> PlainStamp {
            let token = try reader.blobPlace()
            return PlainStamp(
                token: encoded.withUnsafeBytes { SessionToken(UnsafeRawBufferPointer(rebasing: $0[token])) },
                end: try reader.varint(), sequence: try reader.varint(), lowestUnanswered: try reader.varint(),
                origin: origin)
        }
        do throws(CodingError) {
            var tag = try reader.byte()
            if tag == GroupCommand.versioned { tag = try reader.byte() }
            isTransaction = tag == 17
            switch tag {
            case 1, 10:
                key = try reader.blobPlace()
                let origin = tag == 10 ? try reader.fixed32() : 0
                stamp = try reader.optional { (reader) throws(CodingError) in try readStamp(&reader, origin: origin) }
                guard try reader.byte() == 1 else { return nil }
                value = try reader.blobPlace()
            case 17:
                stamp = try reader.optional { (reader) throws(CodingError) in
                    let origin = try reader.fixed32()
                    return try readStamp(&reader, origin: origin)
                }
                guard let replacement = try Transaction.replacement(from: &reader) else { return nil }
                (key, value) = replacement
            default: return nil
            }
            try reader.finish()
        } catch {
            return nil
        }
    }
}
