extension GroupMachine {
    /// Defects that the rows of sessions are there to prevent.
    package enum Plant: Sendable {
        /// Answers that the client has not acknowledged are forgotten, and the lowest number that counts isn't raised.
        case forgetsAnswersEarly
        /// The rows of sessions go a while before they end.
        case evictsLiveSessions
        /// The row of a session that had one already is not written.
        case keepsAnswersInMemoryOnly
        /// A delete's answer is not recorded.
        case forgetsDeletes
        /// A session that its client has closed leaves nothing behind.
        case forgetsClosedSessions
        /// A shard is activated however few members have staged it.
        case activatesUnstaged
        /// The rows of sessions don't come with an activated shard.
        case leavesSessionsBehind
        /// A shard is adopted whether it was here already or not.
        case adoptsTwice
        /// Writes of a frozen shard are taken.
        case writesWhileFrozen
        /// A source ends a move for which it has frozen the shard, without a word of its target.
        case abandonsFrozen
        /// A shard that was collected is served further.
        case servesAfterCollect
        /// A row that goes while its shard is being copied is not noted.
        case notesNoDeletes
        /// The rows of sessions that change while their shard is being copied are not noted.
        case notesNoSessions
        /// The versions of a shard's keys go on as its new group's log does.
        case versionsStartAnew
        /// What an administrator deletes while its shard is being copied is not noted.
        case notesNoClears
        /// A transaction is carried out whatever its guards say.
        case ignoresGuards
        /// Of a transaction that is all or nothing the steps that came about stay.
        case keepsHalf
        /// The rows of keys go a while before the keys end.
        case endsKeysEarly
        /// A shard that was activated goes by its new group's time.
        case forgetsTimeShift
    }
}
