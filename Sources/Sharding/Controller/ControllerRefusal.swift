/// Why the controller changed nothing. The sentence names the thing and the remedy.
public struct ControllerRefusal: Error, Sendable, Equatable, CustomStringConvertible {
    public enum Kind: UInt8, Sendable {
        case invalid = 1
        case notFound = 2
        case precondition = 3
        case busy = 4
    }

    public var kind: Kind
    public var description: String

    init(_ kind: Kind, _ sentence: String) {
        self.kind = kind
        description = sentence
    }
}
