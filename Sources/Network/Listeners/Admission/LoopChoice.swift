/// Chooses the event loop for the next connection: the first one that is neither full nor saturated.
///
/// Connections on one loop share its wake-ups and batches. Spread over several loops, the same load takes more CPU.
package struct LoopChoice: Sendable {
    package struct Load: Sendable {
        package var connections: Int = 0
        /// The share of recent time in which its thread ran.
        package var utilization: Double = 0

        fileprivate var isSaturated: Bool { utilization >= LoopChoice.saturation }
    }

    /// Connections never move, so a pool that opens while the process is idle must not all join one loop.
    package static let connectionsPerLoopDefault: Int = 128
    private static let saturation: Double = 0.75

    package var loads: [Load]
    private let connectionsPerLoop: Int

    package init(loops: Int, connectionsPerLoop: Int) {
        (loads, self.connectionsPerLoop) = (Array(repeating: Load(), count: loops), connectionsPerLoop)
    }

    package var next: Int {
        func rank(_ index: Int) -> (Int, Int) { (loads[index].isSaturated ? 1 : 0, loads[index].connections) }
        return loads.firstIndex { !$0.isSaturated && $0.connections < connectionsPerLoop }
            ?? loads.indices.min { rank($0) < rank($1) } ?? 0
    }
}
