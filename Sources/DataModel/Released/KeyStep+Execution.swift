public import Keyspace

extension KeyStep {
    public func execute(on rows: inout RowView) throws -> CommandResult {
        switch action {
        case .read: return try GetString(key).execute(on: &rows)
        case .set(let value, let condition, let lifetime):
            let (now, expiryTime) = try (rows.now(), rows.expiryTime())
            let result = try rows.update(key, event: "set") { record in
                guard condition.holds(of: record) else { return .done(false) }
                guard value.count <= Limits.valueBytesMax else { return .refused(.tooLong) }
                record = KeyRecord(value: value, end: lifetime.end(now: now, before: record?.end)).unlessOver(
                    at: expiryTime)
                return .done(true)
            }
            if rows.events != nil, result.succeeded, let expiry = lifetime.end(now: now, before: nil) {
                rows.notify("expire", .generic, key)
                if expiry <= expiryTime { rows.notify("expired", .expired, key) }
            }
            return result
        case .delete(let condition):
            guard let record = try rows.record(key), condition.holds(of: record) else { return .done(false) }
            try rows.store(nil, at: key)
            try rows.budget.release(deletedValue: record.value.count)
            rows.notify("del", .generic, key)
            return .done(true)
        case .append(let suffix):
            return try rows.update(key, event: "append") { overwrite(&$0, at: $0?.value.count ?? 0, with: suffix) }
        case .overwrite(let offset, let bytes):
            guard !bytes.isEmpty else { return .length(try rows.record(key)?.value.count ?? 0) }
            return try rows.update(key, event: "setrange") { overwrite(&$0, at: offset, with: bytes) }
        case .add(let amount): return try rows.update(key, event: "incrby") { add(amount, to: &$0) }
        case .addDecimal(let amount):
            let result = try rows.update(key, event: "incrbyfloat") { add(decimal: amount, to: &$0) }
            return result.succeeded ? try GetString(key).execute(on: &rows) : result
        case .limit(let lifetime, let condition): return .done(try expire(lifetime, if: condition, on: &rows))
        case .rename(let target, let replaces):
            let isCopied = try copyRecord(to: target, replaces: replaces, on: &rows)
            guard try rows.record(key) != nil else { return .refused(.noSuchKey) }
            if isCopied {
                try rows.store(nil, at: key)
                rows.notify("rename_from", .generic, key)
                rows.notify("rename_to", .generic, target)
            }
            return .done(key == target ? replaces : isCopied)
        case .copy(let target, let replaces):
            guard try copyRecord(to: target, replaces: replaces, on: &rows) else { return .done(false) }
            rows.notify("copy_to", .generic, target)
            guard var record = try rows.record(target), let prefix = record.elementPrefix else { return .done(true) }
            record.value = try rows.elements.copyCollection(at: prefix).dropFirst() + Array(record.value.dropFirst(8))
            try rows.store(record, at: target)
            return .done(true)
        case .list(let start, let limit): return .pairs(try rows.scan(prefix: key, from: start, to: [], limit: limit))
        case .deleteAll(let limit): return try deleteRange(from: [], to: [], limit: limit, on: &rows)
        case .deleteRange(let start, let end, let limit):
            return try deleteRange(from: start, to: end, limit: limit, on: &rows)
        case .check(let condition, _): return .done(condition.holds(of: try rows.record(key)))
        }
    }

    private func overwrite(_ record: inout KeyRecord?, at offset: Int, with bytes: [UInt8]) -> CommandResult {
        guard offset >= 0, offset <= Limits.valueBytesMax - bytes.count else { return .refused(.tooLong) }
        var changed = record.take() ?? KeyRecord(value: [])
        changed.value += repeatElement(0, count: max(0, offset - changed.value.count))
        changed.value.replaceSubrange(offset..<min(offset + bytes.count, changed.value.count), with: bytes)
        record = changed
        return .length(changed.value.count)
    }

    private func add(_ amount: Int64, to record: inout KeyRecord?) -> CommandResult {
        guard let old = record.map({ Int64(decimal: $0.value) }) ?? 0 else { return .refused(.notANumber) }
        guard case (let sum, false) = old.addingReportingOverflow(amount) else { return .refused(.overflow) }
        record = KeyRecord(value: Array(String(sum).utf8), end: record?.end)
        return .number(sum)
    }

    private func add(decimal text: [UInt8], to record: inout KeyRecord?) -> CommandResult {
        guard let old = DecimalNumber(record?.value ?? [UInt8(ascii: "0")]), let amount = DecimalNumber(text) else {
            return .refused(.notANumber)
        }
        guard let sum = old.adding(amount) else { return .refused(.overflow) }
        record = KeyRecord(value: sum.text, end: record?.end)
        return .done(true)
    }

    private func expire(_ lifetime: KeyLifetime, if condition: LifetimeCondition, on rows: inout RowView) throws -> Bool
    {
        guard var record = try rows.record(key) else { return false }
        let (now, expiryTime) = try (rows.now(), rows.expiryTime())
        let expiry = lifetime.end(now: now, before: record.end)
        guard condition.allows(expiry, after: record.end) else { return false }
        if condition.contains(.renewal), rows.budget.allowsRenewals {
            try rows.renew(key, until: expiry)
            return true
        }
        if let expiry {
            rows.notify(expiry <= expiryTime ? "del" : "expire", .generic, key)
        } else if record.end != nil {
            rows.notify("persist", .generic, key)
        }
        record.end = expiry
        try rows.store(record.unlessOver(at: expiryTime), at: key)
        return true
    }

    /// Afterwards, both keys of a collection refer to the same elements.
    private func copyRecord(to target: [UInt8], replaces: Bool, on rows: inout RowView) throws -> Bool {
        let (record, old) = (try rows.record(key), try rows.record(target))
        let copies = record != nil && key != target && (replaces || old == nil)
        if copies {
            try rows.store(record, at: target)
            rows.notify("new", .newKey, target)
        }
        rows.budget.recordBytes += (copies ? record : old)?.value.count ?? 0
        return copies
    }

    private func deleteRange(from: [UInt8], to: [UInt8], limit: Int, on rows: inout RowView) throws -> CommandResult {
        var cost = rows.keys.reduce(0) {
            $0 + ($1.isChanged && $1.record == nil ? RequestBudget.cost(ofKey: $1.key) : 0)
        }
        var count: Int64 = 0
        // Each step deletes at least one key, so a count of 0 means that the range is empty.
        let limit = cost < RequestBudget.deletedKeyCostMax ? limit : min(limit, 1)
        for pair in try rows.scan(prefix: key, from: from, to: to, limit: limit) {
            try rows.store(nil, at: pair.key)
            rows.notify("del", .generic, pair.key)
            (count, cost) = (count + 1, cost + RequestBudget.cost(ofKey: pair.key))
            if cost >= RequestBudget.deletedKeyCostMax { break }
        }
        return .number(count)
    }
}
