internal import Bytes
internal import Keyspace

/// `Flotilla_V1_TransactionResult`, which is the response to every forwarded Redis command.
extension KvOutcome {
    func write(to message: inout ByteWriter) {
        for answer in answers { message.field(1, expecting: answer.payloadBytes - 16) { answer.write(to: &$0) } }
        message.field(2, time)
        message.field(3, isCarriedOut)
        message.field(4, readVersion)
    }

    /// Returns `nil` for an unusual message, which is left to the generated code.
    static func read(_ bytes: UnsafeRawBufferPointer) throws(CodingError) -> KvOutcome? {
        var outcome = KvOutcome([], time: 0, isCarriedOut: false)
        var reader = ProtobufReader(bytes)
        while let field = try reader.next() {
            switch (field.number, field.type) {
            case (1, .bytes):
                guard let answer = try KeyAnswer.read(try reader.blob()) else { return nil }
                outcome.answers.append(answer)
            case (2, .varint): outcome.time = try reader.varint()
            case (3, .varint): outcome.isCarriedOut = try reader.varint() != 0
            case (4, .varint): outcome.readVersion = try reader.varint()
            default: return nil
            }
        }
        return outcome
    }
}

/// `Flotilla_V1_StepResult`.
extension KeyAnswer {
    /// In the order of `Flotilla_V1_KeyObstacle`, from 1.
    private static let obstacles: [KeyObstacle] = [.notANumber, .overflow, .tooLong, .noSuchKey]

    fileprivate func write(to message: inout ByteWriter) {
        switch self {
        case .value(let value, let end, let version):
            message.field(1, expecting: value.count + 8) {
                $0.field(1, value)
                $0.field(2, end ?? 0)
                $0.field(3, version)
            }
        case .absent: message.optionalField(2, 1)
        case .done(let isDone): message.optionalField(3, isDone ? 1 : 0)
        case .length(let length): message.optionalField(4, UInt64(length))
        case .number(let number): message.optionalField(5, UInt64(bitPattern: number << 1 ^ number >> 63))
        case .refused(let obstacle):
            message.optionalField(6, Self.obstacles.firstIndex(of: obstacle).map { UInt64($0 + 1) } ?? 0)
        case .pairs(let pairs):
            message.field(7, expecting: payloadBytes - 32) { list in
                for pair in pairs {
                    list.field(1, expecting: pair.key.count + pair.value.count + 4) {
                        $0.field(1, pair.key)
                        $0.field(2, pair.value)
                    }
                }
            }
        }
    }

    fileprivate static func read(_ bytes: UnsafeRawBufferPointer) throws(CodingError) -> KeyAnswer? {
        var reader = ProtobufReader(bytes)
        guard let field = try reader.next() else { return nil }
        let answer: KeyAnswer?
        switch (field.number, field.type) {
        case (1, .bytes): answer = try record(try reader.blob())
        case (7, .bytes):
            guard case .page(let pairs, false)? = try KvResponse.page(try reader.blob()) else { return nil }
            answer = .pairs(pairs)
        case (_, .varint): answer = scalar(field.number, try reader.varint())
        default: return nil
        }
        return reader.position == bytes.count ? answer : nil
    }

    private static func scalar(_ field: UInt64, _ value: UInt64) -> KeyAnswer? {
        switch field {
        case 2: .absent
        case 3: .done(value != 0)
        case 4: .length(Int(clamping: value))
        case 5: .number(Int64(value >> 1) ^ -Int64(value & 1))
        case 6 where (1...UInt64(obstacles.count)).contains(value): .refused(obstacles[Int(value) - 1])
        default: nil
        }
    }

    private static func record(_ bytes: UnsafeRawBufferPointer) throws(CodingError) -> KeyAnswer? {
        var (value, end, version) = ([UInt8](), UInt64(0), UInt64(0))
        var reader = ProtobufReader(bytes)
        while let field = try reader.next() {
            switch (field.number, field.type) {
            case (1, .bytes): value = Array(try reader.blob())
            case (2, .varint): end = try reader.varint()
            case (3, .varint): version = try reader.varint()
            default: return nil
            }
        }
        return .value(value, end: end == 0 ? nil : end, version: version)
    }
}
