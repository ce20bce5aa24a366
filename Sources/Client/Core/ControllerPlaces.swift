/// Where the controller's members are: as somebody was told at the start, and as they have said themselves since. While a
/// client runs all of them may be replaced, one after the other.
///
/// Those that were named are asked as long as one of them answers: the members may know themselves by addresses that only
/// they can use.
package struct ControllerPlaces: Sendable, Equatable {
    /// More than a group has.
    private static let learnedMax = 32

    private let named: [String]
    private var learned: [String] = []
    private var areNamedLost = false

    package init(_ named: [String]) { self.named = named }

    /// HOST:PORT of each that is to be asked now.
    package var addresses: [String] { areNamedLost && !learned.isEmpty ? learned : named }

    /// - Parameter members: all there are now, by whoever answered; none if it doesn't say.
    package mutating func learn(_ members: [String]) {
        if !members.isEmpty { learned = Array(members.prefix(Self.learnedMax)) }
    }

    /// None of `addresses` has answered: the others' turn.
    package mutating func gaveNoAnswer() { areNamedLost.toggle() }
}
