internal import FlotillaCommandSupport
internal import FlotillaSystem

/// One run from start to report: copies the source, checks the disk and the baseline, and then measures.
struct BenchRun {
    var plan: BenchPlan
    let place: WorkPlace
    let progress: ProgressLine

    /// The longest time in which the source's reader may report no progress.
    private static let readTimeoutSeconds: Double = 300

    mutating func measure(from source: String?, baseline: Baseline?) throws -> BenchReport {
        // Damaged engine files can crash their reader, so it is a separate process. It removes its copy when it stops.
        let reader = try source.map { _ in try WorkerProcess(Worker.sourceName, in: place) }
        defer { reader?.stop() }
        if let source, let reader { plan.use(try copy(source, with: reader)) }
        for size in plan.valueSizes {
            let needed = DiskSpace.needed(plan, rows: plan.loadedKeys(size), bytes: plan.loadedBytes(size))
            try DiskSpace.require(needed, in: place.path)
        }
        let environment = try RunEnvironment.describe(plan, directory: place.path)
        try baseline?.requireOverlap(with: plan)
        progress.clear()
        for warning in baseline?.warnings(for: environment) ?? [] { note("flotilla: warning: \(warning)") }
        let results = try Conductor(plan: plan, place: place, progress: progress.show).run()
        return BenchReport(
            environment: environment, results: results, notes: RunEnvironment.caveats(plan, results), baseline: baseline
        )
    }

    private func copy(_ source: String, with reader: WorkerProcess) throws -> SourceCopy {
        try reader.send(WorkerRequest(verb: .prepare))
        while true {
            let reply: WorkerReply
            do { reply = try reader.receive(timeoutSeconds: Self.readTimeoutSeconds) {} } catch {
                throw BenchError("can't read \(source) (\(error)); \(SourceCopy.remedy(forDamaged: source))")
            }
            if let error = reply.error { throw error }
            if let copy = reply.source { return copy }
            progress.show("checking and copying the source: \(humanBytes(reply.bytesRead ?? 0)) read", step: 0)
        }
    }
}
