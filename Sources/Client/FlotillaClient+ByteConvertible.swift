#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

/// A key or value argument: a `String` (as UTF-8), `Data` or bytes.
public protocol ByteConvertible: Sendable {
    /// The bytes that are stored.
    var flotillaBytes: [UInt8] { get }
}

extension String: ByteConvertible {
    public var flotillaBytes: [UInt8] { Array(utf8) }
}

extension Substring: ByteConvertible {
    public var flotillaBytes: [UInt8] { Array(utf8) }
}

extension Data: ByteConvertible {
    public var flotillaBytes: [UInt8] { Array(self) }
}

extension [UInt8]: ByteConvertible {
    public var flotillaBytes: [UInt8] { self }
}

/// Overloads for `String` and `Data`. They are generic, so calls with `[UInt8]` still select the concrete functions.
extension FlotillaClient {
    /// The value of a key, or `nil`.
    public func get(_ key: some ByteConvertible) async throws(ClientError) -> [UInt8]? {
        try await get(key.flotillaBytes)
    }

    /// The value of a key as text, or `nil`. Throws `invalidArgument` if the value is not UTF-8.
    public func getString(_ key: some ByteConvertible) async throws(ClientError) -> String? {
        guard let bytes: [UInt8] = try await get(key.flotillaBytes) else { return nil }
        guard let text: String = String(validating: bytes, as: UTF8.self) else {
            throw ClientError(.invalidArgument, "the value is not UTF-8; read it with get or getData")
        }
        return text
    }

    /// The value of a key as `Data`, or `nil`.
    public func getData(_ key: some ByteConvertible) async throws(ClientError) -> Data? {
        try await get(key.flotillaBytes).map { Data($0) }
    }

    /// Sets a key's value.
    public func put(_ key: some ByteConvertible, _ value: some ByteConvertible) async throws(ClientError) {
        try await put(key.flotillaBytes, value.flotillaBytes)
    }

    /// Sets a key's value, and returns its new version. That is 0 before cluster version 5.
    public func putReturningVersion(_ key: some ByteConvertible, _ value: some ByteConvertible)
        async throws(ClientError) -> UInt64
    {
        try await putReturningVersion(key.flotillaBytes, value.flotillaBytes)
    }

    /// Sets a key's value and TTL.
    public func put(_ key: some ByteConvertible, _ value: some ByteConvertible, for lifetime: Duration)
        async throws(ClientError)
    {
        try await put(key.flotillaBytes, value.flotillaBytes, for: lifetime)
    }

    /// Appends to a value and returns its new length in bytes.
    public func append(_ key: some ByteConvertible, _ value: some ByteConvertible) async throws(ClientError) -> Int {
        try await append(key.flotillaBytes, value.flotillaBytes)
    }

    /// Deletes a key and returns whether it existed.
    public func delete(_ key: some ByteConvertible) async throws(ClientError) -> Bool {
        try await delete(key.flotillaBytes)
    }

    /// Sets `value` if the key holds `expected`, and returns whether it did. `nil` stands for an absent key.
    public func compareAndSet(
        _ key: some ByteConvertible, expected: (any ByteConvertible)?, value: (any ByteConvertible)?
    ) async throws(ClientError) -> Bool {
        try await compareAndSet(key.flotillaBytes, expected: expected?.flotillaBytes, value: value?.flotillaBytes)
    }

    /// At most `limit` pairs with `start <= key < end`, in key order. An empty `end` means no upper bound.
    public func scan(start: some ByteConvertible, end: some ByteConvertible = "", limit: Int, keysOnly: Bool = false)
        async throws(ClientError) -> [Pair]
    {
        try await scan(start: start.flotillaBytes, end: end.flotillaBytes, limit: limit, keysOnly: keysOnly)
    }

    /// A key's remaining TTL; `nil` if the key is absent.
    public func remaining(_ key: some ByteConvertible) async throws(ClientError) -> Remaining? {
        try await remaining(key.flotillaBytes)
    }

    /// A key's value and version; `nil` if the key is absent.
    public func record(_ key: some ByteConvertible) async throws(ClientError) -> Record? {
        try await record(key.flotillaBytes)
    }

    /// Sets or deletes a key if it still has this version, and returns whether it did.
    public func replace(_ key: some ByteConvertible, version: UInt64, with value: (any ByteConvertible)?)
        async throws(ClientError) -> Bool
    {
        try await replace(key.flotillaBytes, version: version, with: value?.flotillaBytes)
    }

    /// Sets a key's TTL, or removes it with `nil`.
    @discardableResult
    public func limit(_ key: some ByteConvertible, to lifetime: Duration?) async throws(ClientError) -> Remaining? {
        try await limit(key.flotillaBytes, to: lifetime)
    }
}
