// Source compatibility with earlier releases. Tests/Compatibility has programs that use these declarations.

extension StorageEngine {
    @available(*, deprecated, message: "Use name.")
    public var kind: EngineKind { .memory }

    @available(*, deprecated, message: "Implement name.")
    public var name: EngineName { EngineName(kind) }
}

extension DirectoryIdentity {
    /// The built-in engine, or `memory` for any other.
    @available(*, deprecated, message: "Use engineName.")
    public var engine: EngineKind {
        get { EngineKind(rawValue: engineName.rawValue) ?? .memory }
        set { engineName = EngineName(newValue) }
    }

    public init(
        engine: EngineKind, role: String, groupId: GroupID, nodeId: UInt64, incarnation: String,
        format: Int = formatInitial
    ) {
        self.init(
            engine: EngineName(engine), role: role, groupId: groupId, nodeId: nodeId, incarnation: incarnation,
            format: format)
    }

    @available(*, deprecated, message: "Pass a GroupID.")
    @_disfavoredOverload
    public init(
        engine: EngineKind, role: String, groupId: UInt64, nodeId: UInt64, incarnation: String,
        format: Int = formatNewest
    ) {
        self.init(
            engine: engine, role: role, groupId: GroupID(groupId), nodeId: nodeId, incarnation: incarnation,
            format: format)
    }
}

extension NodeDirectory {
    public static func open(
        _ path: String, engine: EngineKind, role: String, groupId: GroupID, nodeId: UInt64, incarnation: String
    ) throws(EngineError) -> NodeDirectory {
        try open(
            path, engine: EngineName(engine), role: role, groupId: groupId, nodeId: nodeId, incarnation: incarnation)
    }

    public static func makeCopy(_ path: String, of original: DirectoryIdentity, engine: EngineKind)
        throws(EngineError) -> NodeDirectory
    {
        try makeCopy(path, of: original, engine: EngineName(engine))
    }

    @available(*, deprecated, message: "Pass a GroupID.")
    @_disfavoredOverload
    public static func open(
        _ path: String, engine: EngineKind, role: String, groupId: UInt64, nodeId: UInt64, incarnation: String
    ) throws(EngineError) -> NodeDirectory {
        try open(path, engine: engine, role: role, groupId: GroupID(groupId), nodeId: nodeId, incarnation: incarnation)
    }

    @available(*, deprecated, message: "Use staging.path.")
    public var stagingPath: String { staging.path }

    @available(*, deprecated, message: "Use staging.make(_:).")
    public func makeStaging(_ name: String) throws(EngineError) -> String {
        let directory = "\(staging.path)/\(name)"
        try makeDirectories(directory)
        return directory
    }

    @available(*, deprecated, message: "Use staging.remove(_:).")
    public func removeStaging(_ name: String) { staging.remove("\(staging.path)/\(name)") }

    @available(*, deprecated, message: "Remove the contents of the directory at path.")
    public func discard() { removeTree(path, itself: false) }
}

extension Cursor {
    @available(*, deprecated, message: "Implement valueBytesRead.")
    public var valueBytesRead: Int { 0 }
}

extension ReadView {
    @available(*, deprecated, message: "Implement cursor(_:lower:upper:reverse:reading:).")
    public func cursor(_ family: FamilyID, lower: [UInt8], upper: [UInt8]?, reverse: Bool, reading: CursorContents)
        throws(EngineError) -> any Cursor
    {
        let pairs = try cursor(family, lower: lower, upper: upper, reverse: reverse)
        return reading == .keys ? KeysOnlyCursor(pairs) : pairs
    }
}

/// Hides the values of a cursor that cannot skip them.
private final class KeysOnlyCursor: Cursor {
    private let pairs: any Cursor
    private(set) var valueBytesRead: Int = 0

    init(_ pairs: any Cursor) { self.pairs = pairs }

    func next<Result>(_ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Result) throws(EngineError) -> Result?
    {
        try pairs.next { key, value in
            valueBytesRead += value.count
            return body(key, .noValue)
        }
    }
}
