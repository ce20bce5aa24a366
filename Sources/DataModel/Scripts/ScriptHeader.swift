/// A script's optional first line, such as `#!lua flags=no-writes`.
struct ScriptHeader {
    /// Redis's flags. Only `no-writes` has an effect here.
    private static let flags: [String] = [
        "no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys",
    ]

    private(set) var isReadOnly: Bool = false

    init(of source: [UInt8]) throws(ReplyError) {
        guard source.starts(with: "#!".utf8) else { return }
        guard let end = source.firstIndex(of: UInt8(ascii: "\n")) else {
            throw ReplyError("ERR Invalid script shebang; end it with a newline")
        }
        let words = source[..<end].split { " \t\r".utf8.contains($0) }
        guard words[0].elementsEqual("#!lua".utf8) else {
            throw ReplyError("ERR Unexpected engine in script shebang: \(words[0].excerpt); use #!lua")
        }
        for word in words.dropFirst() {
            let option = word.filter { !"\"'".utf8.contains($0) }
            guard option.starts(with: "flags=".utf8) else {
                throw ReplyError("ERR Unknown lua shebang option: \(word.excerpt); use flags=")
            }
            let list = option.dropFirst("flags=".utf8.count)
            for flag in list.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: list.isEmpty) {
                guard Self.flags.contains(flag.excerpt) else {
                    let known = Self.flags.joined(separator: ", ")
                    throw ReplyError("ERR Unexpected flag in script shebang: \(flag.excerpt); the flags are \(known)")
                }
                if flag.excerpt == "no-writes" { isReadOnly = true }
            }
        }
    }
}
