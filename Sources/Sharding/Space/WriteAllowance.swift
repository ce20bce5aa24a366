internal import Bytes
package import Engines
package import FlotillaDataModel
internal import Keyspace
internal import RaftLog

/// The leader's limit on what an entry may write beyond its own size. From cluster version 4 on, it precedes the command.
///
/// It limits a replicated total, so entries in flight share the space without reserving their worst case.
package struct WriteAllowance: Sendable, Equatable {
    static let tag: UInt8 = 31
    /// The state row with the total expansion of all entries that had an allowance.
    fileprivate static let totalKey: [UInt8] = Array("written".utf8)

    /// The most that the total may reach.
    package let expandedMax: Int
    package let rowBytesMax: Int?

    package init(expandedMax: Int, rowBytesMax: Int? = nil) {
        (self.expandedMax, self.rowBytesMax) = (max(0, expandedMax), rowBytesMax)
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        expandedMax = Int(clamping: try reader.varint())
        rowBytesMax = try reader.optional { (reader) throws(CodingError) in Int(clamping: try reader.varint()) }
    }

    func encode(to writer: inout ByteWriter) {
        writer.byte(Self.tag)
        writer.varint(expandedMax)
        writer.optional(rowBytesMax) { $0.varint($1) }
    }

    fileprivate static func total(in row: [UInt8]?) -> Int {
        Int(clamping: row?.withUnsafeBytes { bigEndianNumber($0) } ?? 0)
    }
}

/// Enforces allowances in apply.
struct ExpansionMeter: Sendable {
    private var total: Int = 0
    private var isDirty: Bool = false
    private var allowance: WriteAllowance?
    private var hasSession: Bool = false

    init() {}

    init(in context: ApplyContext) throws(EngineError) {
        total = WriteAllowance.total(in: try context.stateRow(WriteAllowance.totalKey))
    }

    mutating func beginEntry(_ allowance: WriteAllowance?, hasSession: Bool) {
        (self.allowance, self.hasSession) = (allowance, hasSession)
    }

    /// Returns a refusal, and charges nothing, if the writes exceed the entry's allowance.
    mutating func charge(_ execution: Execution, of transaction: Transaction) -> KeyRefusal? {
        guard let allowance else { return nil }
        let size = WriteSize(expanding: transaction, to: execution, keepsResult: hasSession)
        guard size.bytes > 0, WriteKind(transaction) != .delete else { return nil }
        guard size.bytes <= allowance.expandedMax - total, size.rowBytes <= allowance.rowBytesMax ?? .max else {
            return .noSpace(size)
        }
        (total, isDirty) = (total + size.bytes, true)
        return nil
    }

    mutating func flush(in context: inout ApplyContext) {
        if exchange(&isDirty, with: false) {
            context.setStateRow(WriteAllowance.totalKey, bigEndianBytes(UInt64(total)))
        }
    }
}

extension GroupReader {
    /// The total that allowances limit.
    package func expandedBytes() throws(EngineError) -> Int {
        WriteAllowance.total(in: try stateRow(WriteAllowance.totalKey))
    }

    /// Estimates the expansion of a non-empty prefix of the batch by a dry run, for a log that has no allowances.
    package func expansions(of batch: CommandBatch, shardCount: Int, hasSession: Bool) throws(EngineError)
        -> [WriteSize]
    {
        var shards: [ShardID: BufferedRows] = [:]
        var sizes: [WriteSize] = []
        var cost = 0
        while sizes.count < batch.count, cost < RequestBudget.batchCostMax {
            let logged = batch[sizes.count]
            let shard = Slot.shard(ofSlot: logged.slot, shardCount: shardCount)
            if shards[shard] == nil, case .success(let rows) = try speculativeRows(of: shard, at: nil) {
                shards[shard] = rows
            }
            // Guards and script results that fail on this snapshot may hold in apply.
            guard let rows = shards[shard],
                case .success(let execution) = try Transaction(logged.flattenedCommands).result(
                    on: rows, version: 0, isLogged: true)
            else { return sizes + [WriteSize()] }
            sizes.append(WriteSize(expanding: logged, to: execution, keepsResult: hasSession))
            cost += execution.cost + execution.outcome.payloadBytes
            if sizes.count < batch.count { rows.store(execution.keys, execution.rows) }
        }
        return sizes
    }
}
