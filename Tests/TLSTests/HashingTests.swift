import Bytes
import FlotillaHashing
import Testing

/// The expected values come from Python's hashlib and hmac.
@Suite struct HashingTests {
    private let text = Array("abc".utf8)

    @Test func digestsMatchKnownValues() {
        #expect(Hashing.sha1([]).hexadecimal == "da39a3ee5e6b4b0d3255bfef95601890afd80709")
        #expect(Hashing.sha1(text).hexadecimal == "a9993e364706816aba3e25717850c26c9cd0d89d")
        #expect(Hashing.sha256(text).hexadecimal == "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad")
        #expect(
            Hashing.hmacSHA256(text, key: [1, 0, 2]).hexadecimal
                == "bf664ef186888640fd827a2182af2cd2a403a6ad4ab016082e848b405d8cc6bf")
        #expect(
            Hashing.pbkdf2SHA512([1, 0, 2], salt: text, rounds: 3, size: 16)?.hexadecimal
                == "85bd36c7734c0d56a4649a6d88f2342a")
    }

    @Test(arguments: [0, UInt32.max]) func invalidRoundsDeriveNoKey(rounds: UInt32) {
        #expect(Hashing.pbkdf2SHA512(text, salt: text, rounds: rounds, size: 32) == nil)
    }

    @Test func comparisonCoversLengthAndContent() {
        #expect([text, [], text + [0], [97, 98, 0]].filter { Hashing.constantTimeEqual($0, text) } == [text])
    }
}
