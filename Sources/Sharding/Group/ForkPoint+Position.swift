package import Keyspace
package import RaftLog

extension ForkPoint {
    package init(_ position: LogPosition) { self.init(index: position.index, term: position.term) }

    package var position: LogPosition { LogPosition(index: index, term: term) }
}
