/// Runs the rounds of one subject.
protocol RoundWorker {
    /// Calls `waiting` at least once per second.
    func ask(_ request: WorkerRequest, timeoutSeconds: Double, waiting: () -> Void) throws -> RoundResult?
    func stop()
}

/// Runs a plan: for each cell a number of short rounds, and in each round every subject once, so that whatever else
/// the machine does hits all alike.
package struct Conductor {
    let plan: BenchPlan
    /// Where the subjects have their directories.
    let place: WorkPlace
    let progress: (Progress) -> Void

    package struct Progress {
        var cell: Cell
        var subject: SubjectName
        var round: Int
        var rounds: Int
        var cellNumber: Int
        var cells: Int

        package init(cell: Cell, subject: SubjectName, round: Int, rounds: Int, cellNumber: Int, cells: Int) {
            self.cell = cell
            self.subject = subject
            self.round = round
            self.rounds = rounds
            self.cellNumber = cellNumber
            self.cells = cells
        }
    }

    func run() throws -> [CellResult] {
        var workers: [SubjectName: any RoundWorker] = [:]
        defer { for worker in workers.values { worker.stop() } }
        for subject in plan.subjects {
            workers[subject] =
                plan.usesHosts
                ? TemporaryHost(subject.engine, plan, in: place) : try WorkerProcess(subject.description, in: place)
        }
        let cells = plan.valueSizes.map(plan.cells)
        let total = cells.reduce(0) { $0 + $1.count }
        var results: [CellResult] = []
        var number = 0
        for cells in cells {
            for cell in cells {
                number += 1
                results += try run(cell, workers) { subject, round, rounds in
                    progress(
                        Progress(
                            cell: cell, subject: subject, round: round, rounds: rounds, cellNumber: number,
                            cells: total))
                }
            }
            let timeout = cells.map(plan.requestTimeoutSeconds).max() ?? 0
            for worker in workers.values {
                _ = try worker.ask(WorkerRequest(verb: .unload), timeoutSeconds: timeout) {}
            }
        }
        return results
    }

    private func run(
        _ cell: Cell, _ workers: [SubjectName: any RoundWorker], _ progress: (SubjectName, Int, Int) -> Void
    ) throws -> [CellResult] {
        // The portable form has no engine in it: one process will do.
        let subjects = cell.workload == .portable ? Array(plan.subjects.prefix(1)) : plan.subjects
        let rounds = min(plan.rounds, cell.workload.roundsMax)
        func ask(_ subject: SubjectName, _ verb: WorkerRequest.Verb, round: Int) throws -> RoundResult? {
            let request = WorkerRequest(verb: verb, cell: cell, round: round, source: plan.source)
            return try workers[subject]?.ask(request, timeoutSeconds: plan.requestTimeoutSeconds(cell)) {
                progress(subject, round + 1, rounds)
            }
        }
        for subject in subjects { _ = try ask(subject, .prepare, round: -1) }
        let load = MachineLoad.now
        var measured: [SubjectName: [RoundResult]] = [:]
        for round in (cell.workload.needsWarmUp ? -1 : 0)..<rounds {
            for subject in plan.order(round: max(0, round)) where subjects.contains(subject) {
                guard let result = try ask(subject, .round, round: round), round >= 0 else { continue }
                measured[subject, default: []].append(result)
            }
        }
        let foreignLoad = MachineLoad.now.foreignShare(since: load)
        for subject in subjects { _ = try ask(subject, .finish, round: rounds - 1) }
        return subjects.compactMap { subject in
            guard let mine = measured[subject], !mine.isEmpty else { return nil }
            var result = CellResult(
                cell, subject, mine, raw: subject.isRaw ? nil : measured[SubjectName(subject.engine, isRaw: true)])
            result.foreignLoad = foreignLoad
            return result
        }
    }
}
