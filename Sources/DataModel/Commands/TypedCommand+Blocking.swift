extension TypedCommand {
    /// `nil` if the command does not block, or its timeout is invalid.
    public var blocking: Blocking? {
        let timeout: UInt64?
        switch spec.timeout {
        case nil: return nil
        case .first: timeout = try? Blocking.timeout(seconds: arguments.first ?? [])
        case .last: timeout = try? Blocking.timeout(seconds: arguments.last ?? [])
        case .blockOption: timeout = (try? StreamRead(arguments))?.timeout
        }
        // The second key of a move is its destination.
        let keys: [[UInt8]] = if case .range(0, 1, _) = spec.keys { [key] } else { accesses?.map { $0.key } ?? [key] }
        return timeout.map { Blocking(timeoutMilliseconds: $0, keys: keys, consumes: traits.contains(.consumes)) }
    }

    /// The next attempt of a blocking command, or `nil` if this one has returned data or an error.
    public func retry(after answer: CommandResult) -> TypedCommand? {
        guard !answer.hasElements else { return nil }
        return switch answer.reply {
        case .null, .nullArray: self
        case .list(.pending, let ids): with(arguments: arguments.dropLast(ids.count) + ids.map { $0.contents }, time: 0)
        default: nil
        }
    }

    /// Marks an attempt with its blocked client. No blocking command is random, so the seed is free to hold the ID.
    package func naming(client: UInt64) -> TypedCommand {
        TypedCommand(spec, arguments, keyPrefixLength: keyPrefixLength, seed: client, time: time)
    }

    /// The group that an `XREADGROUP` reads for.
    public var consumerGroup: [UInt8]? {
        spec.timeout == .blockOption ? (try? StreamRead(arguments))?.member?.group : nil
    }
}

extension Transaction {
    /// Set if it is the attempt of a woken client.
    package var wokenAttempt: (client: UInt64, command: TypedCommand)? {
        guard traits.contains(.consumes), commands.count == 1, let command = commands[0] as? TypedCommand,
            command.spec.mayBlock, command.seed != 0
        else { return nil }
        return (command.seed, command)
    }
}
