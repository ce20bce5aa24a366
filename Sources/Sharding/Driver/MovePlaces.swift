/// What the moves from one source take at once. Other sources' have their own.
///
/// Three kinds of work are counted apart, so that what is short and urgent never waits for what is long.
struct MovePlaces {
    /// Moves that copy a shard, or have it read for the last time.
    private var working = 0
    private var collecting = 0
    /// Tries without a place: they decide what is frozen, end what is to end, and copy nothing that is served.
    private var looking = 0
    private let limit: Int

    init(_ moves: some Sequence<MigrationTarget>, limit: Int) {
        self.limit = limit
        for move in moves { add(move) }
    }

    mutating func add(_ move: MigrationTarget) {
        if move.isCollecting {
            (working, collecting) = (working + 1, collecting + 1)
        } else if move.isIdle {
            return
        } else if move.hasSlot {
            working += 1
        } else {
            looking += 1
        }
    }

    var mayCopy: Bool { working < limit }
    var mayCollect: Bool { collecting < limit }
    var mayLook: Bool { looking < limit }
}
