internal import FlotillaSharding
internal import Wire

extension SpaceReport {
    init(of response: Flotilla_V1_IdentifyResponse) {
        guard response.hasSpace else {
            self = .unmeasured(isShortOfSpace: response.shortOfSpace)
            return
        }
        let wire = response.space
        self.init(
            Level(rawValue: wire.level) ?? .deletesOnly, budgetBytes: Int(clamping: wire.budgetBytes),
            rowBytesMax: wire.rowBytesMax == 0 ? nil : Int(clamping: wire.rowBytesMax), applied: wire.applied)
        fileSystem = wire.fileSystem
    }
}

extension Flotilla_V1_SpaceReport {
    init(_ report: SpaceReport) {
        self.init()
        (level, applied, fileSystem) = (report.level.rawValue, report.applied, report.fileSystem)
        (budgetBytes, rowBytesMax) = (UInt64(report.budgetBytes), UInt64(report.rowBytesMax ?? 0))
    }
}
