internal import FlotillaSystem
internal import Keyspace

/// Such as "48.0 MiB of 128.0 MiB (37%), 16.0 MiB/s, 5 s left".
func progressText(_ done: UInt64, of total: UInt64, bytesPerSecond: UInt64?) -> String {
    let text = "\(humanBytes(done)) of \(humanBytes(total)) (\(Int(100 * Double(done) / Double(max(1, total))))%)"
    guard let rate = bytesPerSecond, rate > 0 else { return text }
    return text + ", \(humanBytes(rate))/s, \(decimal((Double(total - done) / Double(rate)).rounded(.up), 0)) s left"
}

extension NodeStatus {
    var rebuildText: String? {
        guard let rebuild, rebuild.totalBytes > 0 else { return nil }
        return "rebuilding: "
            + progressText(rebuild.copiedBytes, of: rebuild.totalBytes, bytesPerSecond: rebuild.bytesPerSecond)
    }
}
