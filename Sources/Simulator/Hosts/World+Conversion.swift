internal import FlotillaPlacement

/// Converts a stopped replica's directory, as `EngineConversion` does. Only the states of the directories are modelled.
extension World {
    /// Performs one step, which a crash may cut short. Returns false once the replica may start.
    mutating func advanceConversion(of node: Int) throws -> Bool {
        guard var (state, converts) = managed.conversions.removeValue(forKey: node) else { return false }
        guard let step = state.next(converts: converts) else {
            if state != ConversionState() { try violate("\(nodes[node].name) starts on \(state)") }
            report.conversions += 1
            return false
        }
        let crashes = !isHealed && chance(40)
        note(node, "conversion step \(step)\(crashes ? " is interrupted" : "")")
        switch step {
        case .convert:
            let stages: [(ConversionState.Directory, ConversionState.Directory)] = [
                (.active, .incomplete), (.active, .inactive), (.moved, .inactive), (.moved, .active),
            ]
            (state.original, state.copy) = stages[crashes ? Int(pick([0, 1, 2])) : 3]
        case .deleteCopy: state.copy = crashes ? .incomplete : .absent
        case _ where crashes: break
        case .activateCopy: state.copy = .active
        case .setAside: (state.original, state.hasOld) = (.absent, true)
        case .install: (state.original, state.copy, converts) = (state.copy, .absent, false)
        case .deleteOld: state.hasOld = false
        case .fail: try violate("the conversion of \(nodes[node].name) has lost its directory: \(state)")
        }
        if state.original == .active, state.copy == .active { try violate("\(nodes[node].name) has two directories") }
        managed.conversions[node] = (state, converts)
        return true
    }
}
