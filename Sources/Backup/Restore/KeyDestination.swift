package import FlotillaDataModel
package import Keyspace

/// Where keys are put: a live cluster, or a test's stand-in for one.
package protocol KeyDestination: Sendable {
    func shardMap() async throws(DestinationError) -> ShardMap
    /// The first key that begins with a prefix; `nil` if there is none.
    func firstKey(withPrefix prefix: [UInt8]) async throws(DestinationError) -> [UInt8]?
    /// Executes independent transactions in any order. Only after an error are there some without an outcome.
    func execute(each transactions: [Transaction]) async -> (outcomes: [CommandOutcome?], error: DestinationError?)
}

extension KeyDestination {
    /// Returns whether the transaction committed.
    func execute(_ transaction: Transaction) async throws(DestinationError) -> Bool {
        let (outcomes, error) = await execute(each: [transaction])
        if let error { throw error }
        return outcomes[0]?.isCarriedOut == true
    }
}

/// Why a destination didn't do what it was asked to.
package struct DestinationError: Error, Sendable, Equatable {
    package enum Code: Sendable {
        /// No node answers, or none leads; this may pass. A write may have been executed all the same.
        case unavailable
        /// The disk of a node is full; this may pass.
        case noSpace
        /// It will never be done.
        case refused
    }

    package var code: Code
    package var sentence: String

    package init(_ code: Code, _ sentence: String) {
        self.code = code
        self.sentence = sentence
    }

    var mayPass: Bool { code != .refused }
}
