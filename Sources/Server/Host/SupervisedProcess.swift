internal import FlotillaSystem
internal import Glibc

/// A child process that logs to the host's standard error, and stops when its standard input closes.
package final class SupervisedProcess: Sendable {
    /// A managed replica exits with this code after a failed write or fsync.
    package static let storageFailure: Int32 = 74
    /// It exits with this code if it has committed entries that its leader lacks.
    package static let divergence: Int32 = 76
    private static let outputBytesMax: Int = 1_024

    let child: ChildProcess
    private let input: Int32
    private let output: Int32

    init(_ arguments: [String], whenEnded: @escaping @Sendable () -> Void) throws {
        var unused: [Int32] = []
        defer { for descriptor in unused { close(descriptor) } }
        let toChild = try makePipe()
        unused += [toChild.reading, toChild.writing]
        let fromChild = try makePipe()
        unused += [fromChild.reading, fromChild.writing]
        _ = fcntl(fromChild.reading, F_SETFL, O_NONBLOCK)
        child = try ChildProcess(
            arguments, input: toChild.reading, output: fromChild.writing, errors: STDERR_FILENO, whenEnded: whenEnded)
        (input, output, unused) = (toChild.writing, fromChild.reading, [toChild.reading, fromChild.writing])
    }

    deinit {
        close(input)
        close(output)
    }

    func readOutput(upTo count: Int) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: count) { $1 = max(0, read(output, $0.baseAddress, count)) }
    }

    /// The reason that an ended child wrote to its standard output, or else its exit code. Call it once.
    func readFailure(after earlier: [UInt8] = []) -> String {
        let bytes = (earlier + readOutput(upTo: Self.outputBytesMax)).prefix(Self.outputBytesMax)
        guard !bytes.isEmpty else { return "its process exited with code \(child.exitCode ?? 0); see the host's log" }
        return String(decoding: bytes.prefix { $0 != 10 }, as: UTF8.self)
    }
}
