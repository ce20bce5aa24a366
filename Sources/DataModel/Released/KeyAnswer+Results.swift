package import Keyspace

// The released format of responses and session rows has no case for a reply or a type error. It holds each as one pair
// with an empty key.

private let wrongTypeMarker: UInt8 = 0xff

extension KeyAnswer {
    package init(_ result: CommandResult) {
        switch result {
        case .absent: self = .absent
        case .value(let value, let end, let version): self = .value(value, end: end, version: version)
        case .done(let isDone): self = .done(isDone)
        case .length(let length): self = .length(length)
        case .number(let number): self = .number(number)
        case .pairs(let pairs): self = .pairs(pairs)
        case .refused(let reason): self = .refused(reason)
        case .encodedReply(let bytes): self = .pairs([KvPair(key: [], value: bytes)])
        case .wrongType(let type, let end, let version):
            var bytes = [wrongTypeMarker]
            KeyRows.appendHead(end: end, version: version, type: type, to: &bytes)
            self = .pairs([KvPair(key: [], value: bytes)])
        }
    }
}

extension CommandResult {
    package init(released answer: KeyAnswer) {
        switch answer {
        case .absent: self = .absent
        case .value(let value, let end, let version): self = .value(value, end: end, version: version)
        case .done(let isDone): self = .done(isDone)
        case .length(let length): self = .length(length)
        case .number(let number): self = .number(number)
        case .refused(let reason): self = .refused(reason)
        case .pairs(let pairs) where pairs.first?.key.isEmpty != true: self = .pairs(pairs)
        case .pairs(let pairs) where pairs[0].value.first != wrongTypeMarker: self = .encodedReply(pairs[0].value)
        case .pairs(let pairs): self = KeyRecord(row: Array(pairs[0].value.dropFirst())).answer
        }
    }
}

extension CommandOutcome {
    package init(released outcome: KvOutcome) {
        self.init(outcome.answers.map(CommandResult.init), time: outcome.time, isCarriedOut: outcome.isCarriedOut)
        readVersion = outcome.readVersion
    }

    package var released: KvOutcome {
        var outcome = KvOutcome(answers.map(KeyAnswer.init), time: time, isCarriedOut: isCarriedOut)
        outcome.readVersion = readVersion
        return outcome
    }
}
