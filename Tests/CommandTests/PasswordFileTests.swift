import FlotillaCommandSupport
import FlotillaSystem
import Testing

@Suite struct PasswordFileTests {
    @Test(arguments: ["sé cret", "sé cret\n", "sé cret\r\nmore", "\u{FEFF}sé cret\r\n"])
    func markAndLineEndingAreDropped(text: String) {
        #expect(SecretText.firstLine(of: Array(text.utf8)) == Array("sé cret".utf8))
    }

    @Test func utf16IsDecoded() {
        #expect(SecretText.firstLine(of: [0xFF, 0xFE, 0xE9, 0, 13, 0, 10, 0]) == Array("é".utf8))
        #expect(SecretText.firstLine(of: [0xFE, 0xFF, 0, 0xE9]) == Array("é".utf8))
    }
}
