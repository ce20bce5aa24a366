package import FlotillaRESP

/// A command whose reply waits until its messages are sent.
package struct PendingPublication: Sendable {
    package let number: Int
    package let messages: [Publication]
    /// A script's reply. `nil` for `PUBLISH`, which still needs authorization, and returns its number of receivers.
    package let reply: RESPValue?
}

/// The publications of one connection. One batch is in flight at a time, which keeps their order.
struct PublicationQueue {
    private var waiting: [PendingPublication] = []
    private var inFlight: (count: Int, bytes: Int) = (0, 0)
    private(set) var payloadBytes: Int = 0

    var count: Int { waiting.count + inFlight.count }

    mutating func append(_ messages: [Publication], reply: RESPValue?, number: Int) {
        waiting.append(PendingPublication(number: number, messages: messages, reply: reply))
        payloadBytes = messages.reduce(payloadBytes) { $0 + $1.channel.count + $1.payload.count }
    }

    mutating func startBatch() -> [PendingPublication]? {
        guard inFlight.count == 0, !waiting.isEmpty else { return nil }
        inFlight = (waiting.count, payloadBytes)
        return exchange(&waiting, with: [])
    }

    /// Removes the `PUBLISH` commands that have not started, and returns their numbers. A script's messages stay.
    mutating func removeWaiting() -> [Int] {
        let removed = waiting.filter { $0.reply == nil }
        waiting.removeAll { $0.reply == nil }
        payloadBytes = removed.flatMap(\.messages).reduce(payloadBytes) { $0 - $1.channel.count - $1.payload.count }
        return removed.map(\.number)
    }

    mutating func finishBatch() { payloadBytes -= exchange(&inFlight, with: (0, 0)).bytes }
}

extension CommandScheduler {
    func startPublishing() {
        guard let mailbox, let batch = publications.startBatch() else { return }
        startedAt = pipeline.host.nanoseconds
        delegate?.publish(batch) { mailbox.add(.published(Array(zip(batch.map { $0.number }, $0)))) }
    }
}
