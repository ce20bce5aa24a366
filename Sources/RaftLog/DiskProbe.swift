/// Finds out, well within an election timeout, whether a leader's disk stands alone (decision 0051).
///
/// That the others have what the leader lacks proves nothing: they may have written it just before all disks stopped. So the leader
/// adds an entry once its own has stood for a while. If that is committed without it, and promptly, the others are well.
struct DiskProbe: Sendable {
    let index: LogIndex
    let sentAt: Milliseconds
    private var wasPrompt = false

    init(index: LogIndex, sentAt: Milliseconds) { (self.index, self.sentAt) = (index, sentAt) }

    /// To be asked with every tick for as long as the disk stands.
    ///
    /// - Parameter patience: how long the disk may stand, of which half had passed when the entry was sent.
    mutating func showsOthersWell(commit: LogIndex, patience: Milliseconds, now: Milliseconds) -> Bool {
        if commit >= index, now <= sentAt + patience / 3 { wasPrompt = true }
        return wasPrompt && now >= sentAt + patience / 2
    }
}
