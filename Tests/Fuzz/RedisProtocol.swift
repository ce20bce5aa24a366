import FlotillaDataModel
import FlotillaRESP
import Keyspace

/// What libFuzzer calls with whatever it thinks of: the bytes of a connection, the first of which says in which pieces they come.
/// Nothing may trap, hold more than was sent and a little, or answer what the protocol doesn't know.
@_cdecl("LLVMFuzzerTestOneInput")
public func testOneInput(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let start, count > 1 else { return 0 }
    let bytes = UnsafeBufferPointer(start: start, count: count)
    if bytes.starts(with: "HYLL".utf8) { fuzzHyperLogLog(Array(bytes)) } else { fuzzCommands(Array(bytes[1...])) }
    let piece = Int(bytes[0]) + 1
    var decoder = CommandDecoder()
    var conversation = Conversation(id: 1, password: bytes[0] & 1 == 0 ? nil : [0x70], isProxied: bytes[0] & 2 == 0)
    var answer: [UInt8] = []
    var place = 1
    while place < count {
        let end = min(place + piece, count)
        decoder.receive(UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(bytes)[place..<end]))
        place = end
        // An empty word takes six bytes on the line, and an array's head here.
        precondition(decoder.heldBytes <= 9 * count, "\(decoder.heldBytes) bytes are held of \(count)")
        do throws(ProtocolError) {
            if count % 2 == 0 { _ = decoder.nextGets(1...8) }
            while let words = try decoder.next() {
                precondition(!words.isEmpty, "a command without a name")
                guard tell(words, &conversation, &answer) else { return 0 }
            }
        } catch {
            return 0
        }
    }
    return 0
}

/// False: the connection ends.
private func tell(_ words: [[UInt8]], _ conversation: inout Conversation, _ answer: inout [UInt8]) -> Bool {
    answer.removeAll(keepingCapacity: true)
    func check(_ value: RESPValue, _ version: Int) {
        value.encode(to: &answer, version: version)
        precondition(answer.suffix(2).elementsEqual([0x0D, 0x0A]), "an answer without an end")
    }
    let turn = conversation.hear(words).turn
    let version = conversation.version
    switch turn {
    case .say(let value): check(value, version)
    case .silence, .ask, .kill, .logIn: break
    case .complete(let reading): check(reading(CommandOutcome([], time: 0)), version)
    case .take(let transaction, _, let reading):
        // What a store would refuse is no business of the protocol's.
        guard transaction.validationError == nil else { return true }
        check(reading(outcome(of: transaction)), version)
    case .scatter(let parts, let reading):
        var answers = [CommandResult](repeating: .absent, count: parts.reduce(0) { $0 + $1.places.count })
        for part in parts { for place in part.places { answers[place] = .value([0x31], end: nil) } }
        check(reading(CommandOutcome(answers, time: 5)), version)
    case .watch(let transaction):
        guard transaction.validationError == nil else { return true }
        check(conversation.watches(transaction, outcome(of: transaction)), version)
    case .end: return false
    }
    return true
}

/// Something that such a transaction may be answered.
private func outcome(of transaction: Transaction) -> CommandOutcome {
    let answers = (KvTransaction(transaction)?.steps ?? []).map { step -> CommandResult in
        switch step.action {
        case .read, .addDecimal: step.key.count % 3 == 0 ? .absent : .value(step.key, end: 9, version: 1)
        case .set, .delete, .limit, .rename, .copy, .check: .done(step.key.count % 2 == 0)
        case .append, .overwrite: .length(step.key.count)
        case .add(let number): .number(number)
        case .list: .pairs([])
        case .deleteAll, .deleteRange: .number(0)
        }
    }
    return CommandOutcome(answers, time: 5)
}
