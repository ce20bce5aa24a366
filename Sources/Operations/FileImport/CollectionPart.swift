internal import FlotillaDataModel
internal import FoundationEssentials
internal import Keyspace

/// The items of a collection in one record of an imported file.
struct CollectionPart: Sendable, Equatable {
    /// A string of an item.
    struct Element: Decodable {
        let bytes: [UInt8]

        init(from decoder: any Decoder) throws {
            let value: any SingleValueDecodingContainer = try decoder.singleValueContainer()
            if let text = try? value.decode(String.self) {
                bytes = Array(text.utf8)
                return
            }
            let object: [String: Data] = try value.decode([String: Data].self)
            guard object.count == 1, let data = object["base64"] else { throw CollectionPart.malformed }
            bytes = Array(data)
        }
    }

    static let malformed: ImportError = ImportError(
        "a collection's items must be a JSON array of arrays of strings, such as [[\"field\",\"value\"]]")

    let type: ValueType
    /// It adds to the previous record instead of replacing the key.
    let isContinuation: Bool
    let items: [CollectionPage.Item]

    init(_ type: ValueType, items: [CollectionPage.Item], isContinuation: Bool) {
        (self.type, self.items, self.isContinuation) = (type, items, isContinuation)
    }

    /// Returns `nil` for a string.
    ///
    /// - Parameter value: holds the items as JSON text if `items` is `nil`.
    init?(label: [UInt8], items: [CollectionPage.Item]?, value: [UInt8]) throws(ImportError) {
        isContinuation = label.last == UInt8(ascii: "+")
        if label.isEmpty, items == nil { return nil }
        let name: String = String(decoding: label.dropLast(isContinuation ? 1 : 0).prefix(40), as: UTF8.self)
            .lowercased()
        if name.isEmpty || name == "string", items == nil, !isContinuation { return nil }
        guard let type = ValueType(name: name), type != .string else {
            throw ImportError(
                "the type is \(name.debugDescription); give hash, list, set, zset or stream for a collection")
        }
        func decoded() -> [CollectionPage.Item]? {
            try? JSONDecoder().decode([[Element]].self, from: Data(value)).map { $0.map(\.bytes) }
        }
        guard let items = items ?? decoded() else { throw Self.malformed }
        guard isContinuation || !items.isEmpty else {
            throw ImportError("the collection has no items; remove the record")
        }
        self.type = type
        self.items = items
    }

    /// About its size in memory.
    var bytes: Int { items.joined().reduce(0) { $0 + $1.count + 64 } }

    /// The items that later records of a stream may refer to.
    var groups: [CollectionPage.Item] {
        type == .stream ? items.filter { $0.first?.elementsEqual("group".utf8) == true } : []
    }

    func transaction(for key: [UInt8], expiry: KeyLifetime) -> Transaction {
        let load: TypedCommand = CollectionPage.command(adding: items, to: key, as: type)
        // The guard keeps a key that has expired meanwhile from returning without its TTL.
        if isContinuation { return Transaction([load], guards: [KeyGuard(key, .present)]) }
        return Transaction([KeyStep(key, .delete()), load, KeyStep(key, .limit(expiry))])
    }

    /// Loads the items into an empty store in memory.
    func validate(for key: [UInt8], earlierGroups: [CollectionPage.Item]) throws(ImportError) {
        let trial: Transaction = Transaction([CollectionPage.command(adding: earlierGroups + items, to: key, as: type)])
        if let cause = trial.validationError {
            throw ImportError("\(cause); continue in records of type \(type.name)+")
        }
        do { _ = try trial.execute(on: BufferedRows(over: nil, time: 0), version: 1, isLogged: true) } catch {
            throw ImportError((error as? CommandRefusal)?.message ?? "\(error)")
        }
    }
}
