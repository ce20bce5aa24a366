public import Engines

/// The body of a program that tests an engine: all checks, round trips with the built-in engines, process kills and
/// simulated power cuts. It registers the engine, prints the results, and returns the exit status: 0 if all pass.
///
/// Call it first in `main`, because the program starts itself again for the processes that crash. The executable must
/// depend on the product `WriteRecorder`.
///
/// The program takes one optional argument, the number of rounds (default 25). A round has 2 kills and about 6 power
/// cuts.
public func runConformance(engine: EngineDescriptor) -> Int32 {
    let arguments = Array(CommandLine.arguments.dropFirst())
    do {
        try engine.register()
        if arguments.count >= 5, arguments[0] == "engine", let seed = UInt64(arguments[4]) {
            let argument = arguments.dropFirst(5).first ?? ""
            if try runCrashChild(arguments[1], engine.name, arguments[3], seed: seed, argument) { return 0 }
        }
        guard arguments.count <= 1, let rounds = Int(arguments.first ?? "25"), rounds > 0 else {
            say("usage: \(CommandLine.arguments[0]) [ROUNDS]")
            return 64
        }
        let failures = try countFailures(of: engine.name, rounds: rounds)
        say(failures == 0 ? "\(engine.name) passed" : "\(engine.name) failed \(failures) tests")
        return failures == 0 ? 0 : 1
    } catch {
        say("error: \(oneLine(error))")
        return 1
    }
}

private func countFailures(of engine: EngineName, rounds: Int) throws -> Int {
    guard (try? ChildProgram.path(PowerCutCampaign.recorder)) != nil else {
        throw BrokenRule(
            "\(PowerCutCampaign.recorder) is missing; make this program depend on the product WriteRecorder")
    }
    var failures = 0
    func fail(_ line: String) {
        failures += 1
        say("FAILED \(line)")
    }
    let suite = EngineConformance(engine)
    for check in EngineConformance.checks {
        do { try suite.run(check) } catch { fail("\(check): \(error)") }
    }
    for other in EngineName.durable.map({ EngineConformance($0) }) {
        do {
            try EngineConformance.checkRoundTrip(from: suite, to: other)
            try EngineConformance.checkRoundTrip(from: other, to: suite)
        } catch { fail("round trip with \(other): \(error)") }
    }
    say("\(engine) checks: \(EngineConformance.checks.count + EngineName.durable.count) run, \(failures) failed")
    let child = try ChildProgram.current()
    ProcessKillCampaign(engine, in: child).summarize(rounds: rounds, onFailure: fail)
    try PowerCutCampaign(engine, in: child).summarize(rounds: rounds, seed: 1, onFailure: fail)
    return failures
}
