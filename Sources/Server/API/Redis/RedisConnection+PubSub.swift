internal import FlotillaAuth
internal import FlotillaRESP
internal import Logging
internal import NIOCore

/// Connects a Redis connection's subscriptions to the node's broker.
extension RedisConnection {
    /// No earlier command may be running, or a message could overtake the confirmation of its subscription.
    func updateSubscriptions() {
        guard let arrivals else { return }
        for topic in exchange(&conversation.subscriptions.changed, with: []) {
            desk.broker.set(arrivals, isSubscribed: conversation.subscriptions.topics.contains(topic), to: topic)
        }
    }

    /// Queues a message for the next write. Returns false if the user may no longer read the channel.
    func push(_ publication: Publication, for topic: Topic, bytes: Int) -> Bool {
        pushes.charged += bytes
        guard !isEnding, conversation.subscriptions.topics.contains(topic) else { return true }
        conversation.login.update(desk.access.authorizer)
        guard conversation.login.rights?.canRead(publication.channel) == true else { return false }
        publication.message(for: topic).encode(to: &pushes.encoded, version: conversation.version)
        return true
    }

    func closeSubscriber(because reason: String, _ context: ChannelHandlerContext) {
        desk.group.node.log.warning("closing Redis subscriber \(id) at \(address), because \(reason)")
        isEnding = true
        context.close(promise: nil)
    }
}
