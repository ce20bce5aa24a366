/// Places where a test can hold a process, so that it can be killed exactly there.
///
/// FLOTILLA_FAILPOINTS="before-activate=3000" holds whoever reaches that place for 3,000 ms, and says so. Unset, a
/// failpoint costs one comparison.
enum Failpoint {
    private static let holds: [String: UInt64] = namedMilliseconds(inVariable: "FLOTILLA_FAILPOINTS")

    static func reach(_ name: String) async {
        guard let milliseconds = holds[name] else { return }
        LogQueue.standardError.append("held at \(name)\n")
        try? await Task.sleep(for: .milliseconds(milliseconds))
    }
}
