internal import Synchronization

/// A `MemoryAccount` that many threads use.
public final class MemoryLedger: Sendable {
    private let account: Mutex<MemoryAccount>
    private let exits = Mutex<[@Sendable (MemoryAccount.Holder) -> Void]>([])

    public init(_ account: MemoryAccount) { self.account = Mutex(account) }

    /// Each listener whose connections hold something here says how one is closed: it may have to make room for others.
    ///
    /// - Parameter close: also called with the connections of other listeners, which it leaves alone.
    public func showsOut(by close: @escaping @Sendable (MemoryAccount.Holder) -> Void) {
        exits.withLock { $0.append(close) }
    }

    public var held: Int { account.withLock { $0.held } }

    package var holderBytesMax: Int { account.withLock { $0.holderBytesMax } }

    package var isHalfFull: Bool { account.withLock { $0.held >= $0.bytesMax / 2 } }

    public func isFull(for holder: MemoryAccount.Holder) -> Bool { account.withLock { $0.isFull(for: holder) } }

    /// Whether no more should be made for this holder now. Who holds most makes room for one who holds less, as in `take`.
    public func refuses(_ holder: MemoryAccount.Holder) -> Bool {
        guard isFull(for: holder) else { return false }
        guard take(1, for: holder) else { return true }
        give(1, from: holder)
        return false
    }

    /// Whether there is room for them. If somebody held more than the asker does, that one is shown out.
    public func take(_ bytes: Int, for holder: MemoryAccount.Holder) -> Bool {
        switch account.withLock({ $0.take(bytes, for: holder) }) {
        case .granted: return true
        case .refused: return false
        case .instead(of: let most):
            for close in exits.withLock({ $0 }) { close(most) }
            return true
        }
    }

    /// Counts what is there already.
    public func charge(_ bytes: Int, for holder: MemoryAccount.Holder) {
        guard bytes > 0 else { return }
        account.withLock { $0.charge(bytes, for: holder) }
    }

    public func give(_ bytes: Int, from holder: MemoryAccount.Holder) {
        guard bytes > 0 else { return }
        account.withLock { $0.give(bytes, from: holder) }
    }
}

/// Bytes that somebody holds; given back when nobody has it any more.
public final class MemoryLease: Sendable {
    private let ledger: MemoryLedger
    private let holder: MemoryAccount.Holder
    public let bytes: Int

    /// Takes over bytes that the holder has in the ledger already.
    public init(of ledger: MemoryLedger, holder: MemoryAccount.Holder, bytes: Int) {
        self.ledger = ledger
        self.holder = holder
        self.bytes = bytes
    }

    deinit { ledger.give(bytes, from: holder) }
}
