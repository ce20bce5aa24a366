internal import FlotillaDataModel

/// State that a command needs, and that the client may have created on another node.
public enum CacheMiss: Sendable, Equatable {
    case scripts(names: [String])
    case cursor(UInt64)

    /// `SCRIPT EXISTS` reports further scripts as absent.
    package static let scriptsMax: Int = 256
}

extension CacheMiss {
    /// Most commands fail this test, which is much cheaper than `Conversation.cacheMiss`.
    package static func isPossible(for words: [[UInt8]]) -> Bool {
        guard words[0].count > 3, case let initial = words[0][0] | 0x20 else { return false }
        return initial == UInt8(ascii: "e") || initial == UInt8(ascii: "s") && words[0][1] | 0x20 == UInt8(ascii: "c")
    }
}

extension Conversation {
    /// Call it before `hear`, and fetch the state in between.
    package func cacheMiss(of words: [[UInt8]]) -> CacheMiss? {
        guard sharesCaches, words.count > 1, isKnown else { return nil }
        switch words[0].lowercasedText {
        case "evalsha", "evalsha_ro": return missingScripts(words[1...1])
        case "script" where words[1].lowercasedText == "exists": return missingScripts(words[2...])
        case "scan":
            guard let cursor = UInt64(String(decoding: words[1], as: UTF8.self)), ScanCursors.isWellFormed(cursor),
                cursors?.resume(cursor) == nil
            else { return nil }
            return .cursor(cursor)
        default: return nil
        }
    }

    private func missingScripts(_ words: ArraySlice<[UInt8]>) -> CacheMiss? {
        var names: [String] = []
        for word in words where word.count == 40 && names.count < CacheMiss.scriptsMax {
            if case let name = word.lowercasedText, scripts?.source(named: name) == nil { names.append(name) }
        }
        return names.isEmpty ? nil : .scripts(names: names)
    }
}
