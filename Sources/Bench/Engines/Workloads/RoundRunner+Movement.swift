internal import Engines
internal import FlotillaSystem

extension RoundRunner {
    /// Export, ingest or both; a call is a whole family.
    func move(_ cell: Cell, _ loaded: Loaded, _ round: inout RoundResult, _ seconds: Double) throws {
        let data = loaded.data
        let path = "\(directory)/exported"
        let receiver = try receivingSubject()
        let end = nanosecondsNow() + UInt64(seconds * 1_000_000_000)
        repeat {
            removeTree(path, itself: true)
            try makeDirectory(path)
            try receiver.createFamily(BenchFamily.incoming)
            let subject = loaded.subject
            // Some subjects sync their files while exporting, and the others would pay for that while ingesting.
            func syncedExport() throws -> Exported {
                let exported = try subject.export(BenchFamily.data, to: path)
                for name in directoryEntries(path) ?? [] { try syncFile("\(path)/\(name)") }
                return exported
            }
            switch cell.workload {
            case .export:
                try metered(&round, data.keys) { try check(syncedExport(), data) }
            case .ingest:
                let exported = try syncedExport()
                try metered(&round, data.keys) {
                    try receiver.ingest(exported, from: path, into: BenchFamily.incoming)
                }
            default:
                try metered(&round, data.keys) {
                    let exported = try subject.export(BenchFamily.data, to: path)
                    try receiver.ingest(exported, from: path, into: BenchFamily.incoming)
                }
            }
            if cell.workload != .export { try checkArrival(receiver, data) }
            round.userBytes += data.totalBytes
            try receiver.dropFamily(BenchFamily.incoming)
            while try receiver.reclaim() {}
        } while nanosecondsNow() < end
        removeTree(path, itself: true)
        settle(secondsMax: 2)
    }

    func checkpoint(_ loaded: Loaded, _ round: inout RoundResult, _ seconds: Double) throws {
        let path = "\(directory)/checkpoint"
        let end = nanosecondsNow() + UInt64(seconds * 1_000_000_000)
        repeat {
            removeTree(path, itself: true)
            try metered(&round, loaded.data.keys) { try loaded.subject.checkpoint(to: path) }
            round.userBytes += loaded.data.totalBytes
        } while nanosecondsNow() < end
        removeTree(path, itself: true)
    }

    private func metered(_ round: inout RoundResult, _ keys: Int, _ call: () throws -> Void) throws {
        let meter = Meter.start()
        try round.time(keys: keys, call)
        meter.stop(&round)
    }

    private func check(_ exported: Exported, _ data: Dataset) throws {
        guard exported.keys == data.keys else {
            throw BenchError("an export has \(exported.keys) keys instead of \(data.keys)")
        }
    }

    private func checkArrival(_ receiver: any Subject, _ data: Dataset) throws {
        let view = try receiver.view()
        defer { view.close() }
        var key = Dataset.key(0)
        for number in [0, data.keys / 2, data.keys - 1] {
            data.setKey(&key, row: number)
            guard try view.get(BenchFamily.incoming, key) == data.valueBytes(row: number) else {
                throw BenchError("key \(number) was lost in the transfer")
            }
        }
    }
}
