internal import FlotillaDataModel
internal import FlotillaInspect
internal import FoundationEssentials
package import Keyspace

/// One key of an imported file.
package struct TransferRecord: Sendable, Equatable {
    /// A JSON member or a CSV column.
    enum Field: CaseIterable {
        case key, keyBase64, value, valueBase64, endMs, ttl, remainingMilliseconds, encoding, shard, version, type,
            items

        private static let byName: [String: Field] = Dictionary(
            uniqueKeysWithValues: allCases.map { ("\($0)".lowercased(), $0) })

        /// An unknown field may hold an expiry, so it is not ignored.
        init(name: String) throws(ImportError) {
            guard let field = Self.byName[name.lowercased()] else {
                throw ImportError(
                    "unknown field \(String(name.prefix(40)).debugDescription); remove it, or name it key, value, ttl (seconds) or endMs"
                )
            }
            self = field
        }
    }

    package let key: [UInt8]
    package let value: [UInt8]
    package internal(set) var expiry: KeyLifetime
    /// `nil` for a string. Otherwise `value` is empty.
    let collection: CollectionPart?

    init(key: [UInt8], value: [UInt8] = [], collection: CollectionPart? = nil, expiry: KeyLifetime) {
        (self.key, self.value, self.collection, self.expiry) = (key, value, collection, expiry)
    }

    init(_ fields: [Field: [UInt8]], items: [CollectionPage.Item]? = nil, in database: RedisDatabase)
        throws(ImportError)
    {
        key = database.storedKey(try Self.bytes(.key, or: .keyBase64, in: fields))
        guard fields[.items] == nil, items == nil || fields[.value] ?? fields[.valueBase64] == nil else {
            throw ImportError("items replaces value in JSON; in CSV, put the items into the value column")
        }
        let text: [UInt8] = items == nil ? try Self.bytes(.value, or: .valueBase64, in: fields) : []
        collection = try CollectionPart(label: fields[.type] ?? [], items: items, value: text)
        value = collection == nil ? text : []
        expiry = try Self.expiry(in: fields)
        do throws(KeyspaceError) {
            try Limits.check(key: key)
            try Limits.check(value: value)
        } catch { throw ImportError(error.description) }
    }

    private static func bytes(_ plain: Field, or encoded: Field, in fields: [Field: [UInt8]]) throws(ImportError)
        -> [UInt8]
    {
        guard let base64 = fields[encoded], !base64.isEmpty || fields[plain] == nil else {
            guard let bytes = fields[plain] else { throw ImportError("the \(plain) is missing") }
            return bytes
        }
        guard fields[plain]?.isEmpty != false else { throw ImportError("give \(plain) or \(encoded), not both") }
        guard let decoded = Data(base64Encoded: Data(base64)) else {
            throw ImportError("\(encoded) is not valid Base64")
        }
        return Array(decoded)
    }

    private static func expiry(in fields: [Field: [UInt8]]) throws(ImportError) -> KeyLifetime {
        var expiry: KeyLifetime = .endless
        for field in [Field.endMs, .ttl, .remainingMilliseconds] {
            guard let digits = fields[field], !digits.isEmpty else { continue }
            let text = String(decoding: digits.prefix(40), as: UTF8.self)
            let unit: UInt64 = field == .ttl ? 1_000 : 1
            // Data frames and spreadsheets write whole numbers as 3600.0.
            let whole = text.utf8.prefix { $0 != UInt8(ascii: ".") }
            let isWhole = digits.dropFirst(whole.count + 1).allSatisfy { $0 == UInt8(ascii: "0") }
            // Redis reports -1 for a key without a TTL.
            if isWhole, whole.elementsEqual("-1".utf8) { continue }
            guard expiry == .endless else { throw ImportError("there are two expiries; give endMs or a TTL") }
            guard isWhole, let number = UInt64(Substring(whole)), number > 0, number <= Limits.timeMax / unit else {
                throw ImportError(
                    "\(field) is \(text.debugDescription); give a positive whole number, or -1 or nothing for no expiry"
                )
            }
            expiry = field == .endMs ? .until(number) : .lasts(number * unit)
        }
        return expiry
    }
}

extension TransferRecord {
    /// The members of one JSON object.
    struct JSONFields: Decodable {
        var fields: [Field: [UInt8]] = [:]
        var items: [CollectionPage.Item]?

        init() {}

        init(from decoder: any Decoder) throws {
            let object: KeyedDecodingContainer<BytesKey> = try decoder.container(keyedBy: BytesKey.self)
            for name in object.allKeys where try !object.decodeNil(forKey: name) {
                let field: Field = try Field(name: name.stringValue)
                let text: String?
                switch field {
                case .shard, .version: continue
                case .items:
                    items = try? object.decode([[CollectionPart.Element]].self, forKey: name).map { $0.map(\.bytes) }
                    guard items != nil else { throw CollectionPart.malformed }
                    continue
                case .encoding: throw ImportError("encoding is a CSV column; use keyBase64 and valueBase64 in JSON")
                case .key, .keyBase64, .value, .valueBase64, .type: text = try? object.decode(String.self, forKey: name)
                case .endMs, .ttl, .remainingMilliseconds:
                    text =
                        (try? object.decode(Int64.self, forKey: name)).map { String($0) }
                        ?? (try? object.decode(String.self, forKey: name))
                }
                guard let text else {
                    throw ImportError(
                        "\(field) has the wrong type; keys and values are strings, and times are whole numbers")
                }
                guard fields.updateValue(Array(text.utf8), forKey: field) == nil else {
                    throw ImportError(repeatedMember: "\(field)")
                }
            }
        }
    }
}
