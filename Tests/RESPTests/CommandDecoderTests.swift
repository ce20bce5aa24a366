import FlotillaRESP
import Keyspace
import Testing

func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

@Suite struct CommandDecoderTests {
    /// All commands that come of the text, and what is wrong with it at the end.
    private func read(_ text: [UInt8], in pieces: Int = .max) -> (commands: [[String]], error: ProtocolError?) {
        var decoder = CommandDecoder()
        var commands: [[String]] = []
        var rest = text[...]
        do throws(ProtocolError) {
            while !rest.isEmpty {
                Array(rest.prefix(pieces)).withUnsafeBytes { decoder.receive($0) }
                rest = rest.dropFirst(pieces)
                while let words = try decoder.next() {
                    commands.append(words.map { String(decoding: $0, as: UTF8.self) })
                }
            }
        } catch {
            return (commands, error)
        }
        return (commands, nil)
    }

    @Test(arguments: ["", "*", "*2\r\n$4\r\nEC"]) func theRoomOfALargeCommandGoesWithIt(rest: String) throws {
        var decoder = CommandDecoder()
        bytes("*1\r\n$1000000\r\n\(String(repeating: "x", count: 1_000_000))\r\n\(rest)").withUnsafeBytes {
            decoder.receive($0)
        }
        #expect(try decoder.next()?.count == 1)
        #expect(decoder.capacity < 1_024 && decoder.heldBytes == rest.utf8.count)
    }

    @Test func getsAreTakenTogetherUpToWhatIsNoneOrIsNotWhole() throws {
        let get = "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n"
        var decoder = CommandDecoder()
        bytes(get + get.lowercased() + "PING\r\n" + get + get).dropLast().withUnsafeBytes { decoder.receive($0) }
        #expect(decoder.nextGets(3...9) == [])
        #expect(decoder.nextGets(2...9) == [bytes("k"), bytes("k")])
        #expect(try decoder.next() == [bytes("PING")])
        #expect(decoder.nextGets(1...9) == [bytes("k")])
        #expect(try decoder.next() == nil)
    }

    @Test(arguments: [1, 2, 3, 7, .max]) func commandsComeOutAsTheyWentInHoweverTheyArrive(pieces: Int) {
        let text =
            "*2\r\n$3\r\nGET\r\n$1\r\nk\r\nPING\r\n*3\r\n$3\r\nSET\r\n$0\r\n\r\n$4\r\n\r\n\r\n\r\n*0\r\n*1\r\n$4\r\nQUIT\r\n"
        let found = read(bytes(text), in: pieces)
        #expect(found.commands == [["GET", "k"], ["PING"], ["SET", "", "\r\n\r\n"], ["QUIT"]])
        #expect(found.error == nil)
    }

    @Test func aTypedLineMayHaveQuotes() {
        let found = read(bytes(#"set "a key" 'it\'s' "\x41\n\"" "# + "\n   \r\nget x\n"))
        #expect(found.commands == [["set", "a key", "it's", "A\n\""], ["get", "x"]])
        #expect(read(bytes("get \"a\n")).error?.message == "unbalanced quotes in request")
        #expect(read(bytes("get \"a\"b\n")).error?.message == "unbalanced quotes in request")
    }

    @Test func whatCannotBeReadIsNamed() {
        #expect(read(bytes("*x\r\n")).error?.message == "invalid multibulk length")
        #expect(read(bytes("*99999999\r\n")).error?.message == "invalid multibulk length")
        #expect(read(bytes("*1\r\n:3\r\n")).error?.message == "expected '$', got ':'")
        #expect(read(bytes("*1\r\n$-1\r\n")).error?.message == "invalid bulk length")
        #expect(read(bytes("*1\r\n$1073741824\r\n")).error?.message == "invalid bulk length")
        let long = [UInt8](repeating: 0x61, count: CommandDecoder.lineBytesMax + 1)
        #expect(read(long).error?.message == "too big inline request")
    }

    /// What a client hasn't sent costs nothing, whatever it has announced.
    @Test func anAnnouncedArgumentIsNotHeld() {
        var decoder = CommandDecoder()
        bytes("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$8388608\r\nab").withUnsafeBytes { decoder.receive($0) }
        #expect((try? decoder.next()) == .some(nil))
        #expect(decoder.heldBytes < 128)
    }

    @Test func manySmallArgumentsCountAsWhatTheyTake() {
        var decoder = CommandDecoder()
        let text = "*1000\r\n" + String(repeating: "$1\r\na\r\n", count: 999)
        bytes(text).withUnsafeBytes { decoder.receive($0) }
        #expect((try? decoder.next()) == .some(nil))
        #expect(decoder.heldBytes > 999 * 40)
    }

    @Test func whoHasNotSaidThePasswordMaySayLittle() {
        func error(_ text: String, isKnown: Bool) -> String? {
            var decoder = CommandDecoder()
            bytes(text).withUnsafeBytes { decoder.receive($0) }
            do throws(ProtocolError) { while try decoder.next(isKnown: isKnown) != nil {} } catch {
                return error.message
            }
            return nil
        }
        for (text, message) in [("*11\r\n", "multibulk"), ("*1\r\n$16385\r\n", "bulk")] {
            #expect(error(text, isKnown: true) == nil)
            #expect(error(text, isKnown: false) == "unauthenticated \(message) length")
        }
        #expect(error("*10\r\n$16384\r\n", isKnown: false) == nil)
    }

    @Test(arguments: 1...20 as ClosedRange<UInt64>) func nothingThatComesMakesItTrap(seed: UInt64) {
        var random = SeededRandom(seed)
        let parts = [
            "*2\r\n", "$3\r\n", "GET", "\r\n", "$0\r\n", "*-1\r\n", "\n", "\"", "'", "\\x", "$", "*", "99", " ",
            "\u{0}",
        ]
        for _ in 0..<200 {
            var text: [UInt8] = []
            for _ in 0..<Int.random(in: 0..<20, using: &random) {
                if Bool.random(using: &random) {
                    text += bytes(parts.randomElement(using: &random) ?? "")
                } else {
                    text.append(UInt8.random(in: 0...255, using: &random))
                }
            }
            let whole = read(text)
            let pieces = read(text, in: Int.random(in: 1...5, using: &random))
            #expect(whole.commands == pieces.commands && whole.error == pieces.error, "\(text)")
        }
    }
}

/// The same numbers for the same seed (SplitMix64).
struct SeededRandom: RandomNumberGenerator {
    private var state: UInt64

    init(_ seed: UInt64) { state = seed }

    mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var mixed = state
        mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
        return mixed ^ (mixed >> 31)
    }
}
