internal import ArgumentParser
internal import FlotillaCommandSupport
internal import FlotillaInspect
internal import FlotillaSystem

struct HexOption: ParsableArguments {
    @Flag(help: "Print and parse keys and values in hexadecimal.") var hex = false

    /// Bytes for a table.
    func text(_ bytes: some Sequence<UInt8>) -> String { hex ? BytesText.hex(bytes) : BytesText.escaped(bytes) }

    /// A key or prefix in a report. Printable UTF-8 stays readable.
    func label(_ bytes: [UInt8], cutAt count: Int = .max) -> String {
        let shown = Array(bytes.prefix(count))
        return (hex ? BytesText.hex(shown) : String(decoding: TerminalText.escape(shown), as: UTF8.self))
            + (bytes.count > count ? "…" : "")
    }

    func append(_ bytes: UnsafeRawBufferPointer, to buffer: inout [UInt8]) {
        if hex { BytesText.hex(bytes, into: &buffer) } else { BytesText.escape(bytes, into: &buffer) }
    }

    /// A key as it was typed.
    func parse(_ text: String, _ option: String) throws -> [UInt8] {
        guard hex else { return BytesText.parse(ArgumentText.bytes(of: text)) }
        guard let bytes = BytesText.parseHex(text) else {
            throw ValidationError("\(option) takes hexadecimal digits, two for each byte, with --hex; not \"\(text)\".")
        }
        return bytes
    }
}
