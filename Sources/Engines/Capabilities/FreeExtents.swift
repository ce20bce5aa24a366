/// An engine that stores each row in consecutive pages, so that scattered free pages hold only small rows.
public protocol FragmentingEngine: StorageEngine {
    /// Leaves out the pages that an open snapshot still needs.
    func freeExtents() throws(EngineError) -> FreeExtents
}

/// The runs of consecutive free pages in a file.
public struct FreeExtents: Sendable {
    public let pageBytes: Int
    /// The number of runs, by their length in pages.
    public var runs: [Int: Int]

    public init(pageBytes: Int, runs: [Int: Int] = [:]) { (self.pageBytes, self.runs) = (pageBytes, runs) }

    /// The bytes that fit for any mix of rows of up to `rowBytes`. The end of each run may stay unused.
    package func capacity(forRowsOf rowBytes: Int) -> Int {
        let wastedPages = (rowBytes - 1) / pageBytes
        return runs.reduce(0) { $0 + max(0, $1.key - wastedPages) * $1.value } * pageBytes
    }
}
