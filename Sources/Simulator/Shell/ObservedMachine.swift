internal import Engines
package import RaftLog

/// Sees a machine and its rows before an entry is applied. The result sees them afterwards.
package typealias ApplyObserver<Machine> = @Sendable (Entry, Machine, ApplyContext) -> (Machine, ApplyContext) -> Void

/// A machine whose every answer is seen: whoever proposed a command may be gone, but what replicas make of an entry must
/// be the same on all of them.
struct ObservedMachine<Inner: StateMachine>: StateMachine where Inner.Reply: Equatable {
    private(set) var inner: Inner
    /// The caller removes those that it has read.
    var replies: [(index: LogIndex, reply: Inner.Reply)] = []
    private let observer: ApplyObserver<Inner>?

    init(_ inner: Inner, observer: ApplyObserver<Inner>? = nil) { (self.inner, self.observer) = (inner, observer) }

    mutating func load(in context: inout ApplyContext) throws(EngineError) { try inner.load(in: &context) }

    mutating func apply(_ entry: Entry, in context: inout ApplyContext) throws(EngineError) -> Inner.Reply {

        let finish = observer?(entry, inner, context)
        let reply = try inner.apply(entry, in: &context)
        finish?(inner, context)
        if context.waitsFor == nil { replies.append((entry.index, reply)) }
        return reply
    }

    mutating func didFindDamage(inFamily name: String, at index: LogIndex, in context: inout ApplyContext)
        throws(EngineError)
    {
        try inner.didFindDamage(inFamily: name, at: index, in: &context)
    }

    mutating func flush(in context: inout ApplyContext) throws(EngineError) {

        try inner.flush(in: &context)
    }
}
