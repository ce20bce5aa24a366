internal import Engines

/// Why a run can't go on, in one sentence that names the engine and the step.
struct BenchError: Error, CustomStringConvertible, Equatable, Codable {
    var description: String
    var exitCode: Int32

    init(_ description: String, exitCode: Int32 = 1) { (self.description, self.exitCode) = (description, exitCode) }

    /// The error of the last system call.
    static func system(_ place: String) -> BenchError { BenchError("\(place): \(systemErrorText())") }
}
