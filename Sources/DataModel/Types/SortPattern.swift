internal import Keyspace

/// The argument of `BY` or `GET` in `SORT`.
enum SortPattern: Equatable {
    /// `#`.
    case element
    /// A pattern without `*` names no key.
    case nothing
    /// `prefix*suffix` or `prefix*suffix->field`. The prefix includes the database's.
    case key(prefix: [UInt8], suffix: [UInt8], field: [UInt8]?)

    /// The charge for a point read, in bytes of work.
    private static let lookupCost: Int = 256

    init(_ text: [UInt8], databasePrefix: [UInt8]) {
        guard let star = text.firstIndex(of: UInt8(ascii: "*")) else {
            self = text.isKeyword("#") ? .element : .nothing
            return
        }
        let rest = text[(star + 1)...]
        let arrow = rest.indices.dropLast(2).first { rest[$0...].starts(with: "->".utf8) }
        self = .key(
            prefix: databasePrefix + text[..<star], suffix: Array(rest[..<(arrow ?? rest.endIndex)]),
            field: arrow.map { Array(rest[($0 + 2)...]) })
    }

    var keyPrefix: [UInt8]? { if case .key(let prefix, _, _) = self { prefix } else { nil } }

    /// Returns `nil` if the key is absent or has another type.
    func value(for element: [UInt8], _ call: Call) throws -> [UInt8]? {
        let value = self == .element ? element : try lookUp(element, call)
        try call.rows.budget.charge(work: value?.count ?? 0)
        try call.rows.budget.charge(memory: value?.count ?? 0)
        return value
    }

    private func lookUp(_ element: [UInt8], _ call: Call) throws -> [UInt8]? {
        guard case .key(let prefix, let suffix, let field) = self,
            prefix.count + element.count + suffix.count <= Limits.keyBytesMax
        else { return nil }
        let key = prefix + element + suffix
        try call.rows.budget.charge(work: Self.lookupCost + key.count + (field?.count ?? 0))
        // The view remembers every key, also an absent one.
        try call.rows.budget.charge(memory: key.count)
        guard let record = try call.record(key), record.type == (field == nil ? .string : .hash) else { return nil }
        guard let field else { return record.value }
        return try HashValue(key, record, in: call.rows.elements).payload(of: field)
    }
}
