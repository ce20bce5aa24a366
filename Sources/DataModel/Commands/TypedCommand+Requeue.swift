/// The place from which a pop removes elements.
package enum PopSource: Sendable {
    case head, tail
    /// The end of a list that the argument after the keys names.
    case namedEnd
    case set, sortedSet
}

extension Transaction {
    /// Its only command, if that is a pop whose elements can be requeued.
    package var pop: TypedCommand? {
        guard traits.contains(.consumes), commands.count == 1, let command = commands[0] as? TypedCommand else {
            return nil
        }
        return command.spec.pops == nil ? nil : command
    }
}

extension CommandBatch {
    package var hasPop: Bool { first.pop != nil || rest.contains { $0.pop != nil } }
}

extension TypedCommand {
    /// A requeue write has at most this many elements, and more bytes only for a single element.
    private static let requeueLimits: (count: Int, bytes: Int) = (1_024, 1 << 20)

    /// The writes that put the elements of this pop's result back, to be executed in order.
    package func requeueWrites(for result: CommandResult) -> [Transaction] {
        guard let write = requeueCommand.flatMap(CommandSpec.named) else { return [] }
        var (source, elements) = (key, [[[UInt8]]]())
        func collect(_ reply: Reply) {
            switch reply {
            case .key(let key): source = key
            case .bytes(let element): elements.append([element])
            case .double(let score): elements[elements.count - 1].insert(Array(score.replyText.utf8), at: 0)
            default: reply.items.forEach(collect)
            }
        }
        collect(result.reply)
        var writes: [Transaction] = []
        while !elements.isEmpty {
            // A member that was added again meanwhile keeps its newer score.
            var arguments = spec.pops == .sortedSet ? [source, Array("NX".utf8)] : [source]
            var (count, bytes) = (0, 0)
            while let size = elements.last?.last?.count, count < Self.requeueLimits.count,
                count == 0 || bytes + size <= Self.requeueLimits.bytes
            {
                arguments += elements.removeLast()
                (count, bytes) = (count + 1, bytes + size)
            }
            writes.append(Transaction([TypedCommand(write, arguments, keyPrefixLength: keyPrefixLength)]))
        }
        return writes
    }

    private var requeueCommand: String? {
        switch spec.pops {
        case nil: nil
        case .head: "lpush"
        case .tail: "rpush"
        case .set: "sadd"
        case .sortedSet: "zadd"
        case .namedEnd:
            spec.keys.positions(in: arguments).last.map {
                arguments.dropFirst($0 + 1).first?.isKeyword("LEFT") == true ? "lpush" : "rpush"
            }
        }
    }
}
