internal import Bytes
internal import Engines
internal import FlotillaDataModel
internal import RaftLog

extension GroupReply {
    /// Replicas compare it for scripts. It leaves out the text of a refusal, which may differ between releases.
    func digest(at index: LogIndex) -> ResultDigest {
        let result = if case .transacted(let outcome) = self { ByteWriter.bytes(outcome.encode) } else { [UInt8]() }
        var hash = ContentHash()
        withUnsafeBytes(of: index.bigEndian) { key in result.withUnsafeBytes { hash.add(key: key, value: $0) } }
        return (index, hash.low)
    }
}
