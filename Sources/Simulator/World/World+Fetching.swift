internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// A shard on its way to a disk. Only its rows outlive the process.
struct Incoming {
    let call: StageCall
    let then: PeerContinuation
    /// Made when the fetch begins.
    var plan = TransferPlan(from: [], of: "nobody")
    /// The first one is asked.
    let holders: [SourceGroup]
    /// The files aren't loaded, but kept for so many members.
    var keptFor: Int?
    /// What the present source has.
    var offer: ExportOffer?
    var rows: [FamilyRow] = []
    /// They are of an earlier process, and no source has been asked about them yet.
    var isInherited = false
    /// When the plan is woken; 0: it isn't to be.
    var alarm: UInt64 = 0

    init(call: StageCall, from holders: [SourceGroup], then: @escaping PeerContinuation) {
        self.call = call
        self.then = then
        self.holders = holders
    }
}

/// Carries out what a `TransferPlan` says, as `ExportFetch` does. A row stands for a byte of a file, an export for one
/// file.
extension World {
    private static let openPatience: UInt64 = 600_000
    private static let probePatience: UInt64 = 1_000
    private static let closePatience: UInt64 = 2_000

    mutating func fetch(_ incoming: Incoming, on node: Int) throws {
        let number = takeNumber()
        var incoming = incoming
        let holder = incoming.holders[0]
        incoming.plan = TransferPlan(
            from: nodes[node].desks.target.inOrder(holder.addresses, for: incoming.call.order.shard),
            of: "group \(holder.party.gid)")
        if incoming.keptFor == nil,
            let left = nodes[node].directory.leftovers.removeValue(forKey: incoming.call.order.shard)
        {
            incoming.plan.resume(left.manifests) { _ in UInt64(left.rows.count) }
            (incoming.rows, incoming.isInherited) = (left.rows, true)
        }
        nodes[node].desks.incoming[number] = incoming
        try plan(number, on: node) { [now = self.now] in $0.begin(now: now) }
    }

    /// Tells the plan something, and carries out what it says. Nothing comes of a fetch that is over.
    private mutating func plan(
        _ number: UInt64, on node: Int, _ input: (inout TransferPlan) -> [TransferPlan.Step]
    ) throws {
        guard
            let steps = nodes[node].desks.incoming[number].map({ incoming in
                var plan = incoming.plan
                let steps = input(&plan)
                nodes[node].desks.incoming[number]?.plan = plan
                return steps
            })
        else { return }
        for step in steps { try carryOut(step, of: number, on: node) }
        guard let incoming = nodes[node].desks.incoming[number], let wakeAt = incoming.plan.wakeAt,
            incoming.alarm <= now || wakeAt < incoming.alarm
        else { return }
        nodes[node].desks.incoming[number]?.alarm = max(wakeAt, now + 1)
        after(max(wakeAt, now + 1) - now, on: node) { world in
            // Later, if the process stood still; not at all, if the alarm was put off.
            guard let alarm = world.nodes[node].desks.incoming[number]?.alarm, alarm <= world.now else { return }
            let now = world.now
            try world.plan(number, on: node) { $0.woken(now: now) }
        }
    }

    private mutating func carryOut(_ step: TransferPlan.Step, of number: UInt64, on node: Int) throws {
        guard let incoming = nodes[node].desks.incoming[number] else { return }
        switch step {
        case .open(let turn, let address): open(address, turn, of: number, incoming, on: node)
        case .arrange(_, let keeping):
            if keeping.isEmpty { nodes[node].desks.incoming[number]?.rows = [] }
            if incoming.isInherited, !keeping.isEmpty { report.inherited += 1 }
            nodes[node].desks.incoming[number]?.isInherited = false
        case .read(let part):
            if part.offset > 0 { report.resumed += 1 }
            read(part, of: number, on: node)
        // What comes of it all the same is of another turn.
        case .stop: break
        case .probe(let address):
            guard let source = nodesByAddress[address] else { return }
            ask(.whoLeads, at: source, by: node, within: Self.probePatience, isWatched: false) { world, result in
                var isAlive = true
                if case .failure(let failure) = result { isAlive = failure.refusal != nil }
                let now = world.now
                try world.plan(number, on: node) { $0.probed(isAlive: isAlive, at: address, now: now) }
            }
        case .close(let address, let export):
            guard let source = nodesByAddress[address] else { return }
            ask(.closeExport(export), at: source, by: node, within: Self.closePatience) { _, _ in }
        case .done:
            nodes[node].desks.incoming[number] = nil
            if let members = incoming.keptFor { return try keep(incoming, for: members, on: node) }
            if incoming.holders[0].party.gid == nodes[node].group { report.fromFellows += 1 }
            try load(incoming.offer ?? ExportOffer(id: 0), incoming, on: node)
        case .failed(let sentence):
            nodes[node].desks.incoming[number] = nil
            if incoming.plan.wasTurnedAway {
                return try end(incoming.call, on: node, .failure(PeerFailure(KvError(.busy, sentence))), incoming.then)
            }
            let others = Array(incoming.holders.dropFirst())
            guard others.isEmpty else {
                return try fetch(Incoming(call: incoming.call, from: others, then: incoming.then), on: node)
            }
            try end(incoming.call, on: node, .failure(PeerFailure(sentence)), incoming.then)
        }
    }

    private mutating func keep(_ incoming: Incoming, for members: Int, on node: Int) throws {
        let (order, id) = (incoming.call.order, takeNumber())
        if var offer = incoming.offer, order.isAll(offer.contentHash),
            nodes[node].desks.exports.keep(order.shard, as: id, for: members, bytes: 0, free: .max, now: now)
        {
            offer.id = id
            nodes[node].desks.files[id] = WorldNode.ExportFile(offer: offer, rows: incoming.rows, isKept: true)
            note(node, "keeps the files of \(order.shard) for \(members) members")
        }
        try incoming.then(&self, .success(.done))
    }

    private mutating func open(
        _ address: String, _ turn: UInt64, of number: UInt64, _ incoming: Incoming, on node: Int
    ) {
        guard let source = nodesByAddress[address] else { return }
        ask(
            .openExport(incoming.call.order.shard, incoming.holders[0].party, isWhole: incoming.keptFor != nil),
            at: source, by: node,
            within: Self.openPatience, isWatched: false
        ) { world, result in
            let now = world.now
            switch result {
            case .success(.export(let offer)):
                if let present = world.nodes[node].desks.incoming[number], present.plan.awaits(turn) {
                    world.nodes[node].desks.incoming[number]?.offer = offer
                }
                let opened = TransferPlan.Offer(export: offer.id, header: [], manifests: Self.manifests(of: offer))
                try world.plan(number, on: node) { $0.opened(opened, turn: turn, room: .max, now: now) }
            case .success: try world.violate("a question was answered as another one")
            case .failure(let failure):
                try world.plan(number, on: node) {
                    $0.notOpened(failure.reason, isBusy: failure.refusal?.code == .busy, turn: turn, now: now)
                }
            }
        }
    }

    /// One file with as many bytes as there are rows.
    private static func manifests(of offer: ExportOffer) -> [FamilyManifest] {
        guard let hash = offer.contentHash else { return [] }
        // Replicas of one frozen shard have the same rows in the same order.
        let sum = hash.utf8.reduce(UInt32(7)) { $0 &* 31 &+ UInt32($1) }
        let file = FamilyManifest.File(name: "rows", bytes: UInt64(offer.count), crc32c: sum)
        return [
            FamilyManifest(
                format: "rows", files: [file], keys: UInt64(offer.count), bytes: 0, firstKey: nil, lastKey: nil,
                contentHash: hash)
        ]
    }

    /// Piece by piece, until all has come or something fails.
    private mutating func read(_ part: TransferPlan.Part, of number: UInt64, on node: Int) {
        guard let source = nodesByAddress[part.address], let incoming = nodes[node].desks.incoming[number] else {
            return
        }
        let have = incoming.rows.count
        guard have < part.bytes else {
            return after(1, on: node) { world in
                let now = world.now
                try world.plan(number, on: node) { $0.ended(turn: part.turn, now: now) }
            }
        }
        ask(
            .readExport(part.export, from: have), at: source, by: node, within: Self.openPatience, isWatched: false
        ) { world, result in
            let now = world.now
            switch result {
            case .success(.rows(let piece)):
                guard var incoming = world.nodes[node].desks.incoming[number], incoming.plan.awaits(part.turn) else {
                    return
                }
                incoming.rows += world.damaged(piece, on: node)
                let isWanted = incoming.plan.received(UInt64(piece.count), turn: part.turn, now: now)
                world.nodes[node].desks.incoming[number] = incoming
                guard isWanted, !piece.isEmpty else {
                    return try world.plan(number, on: node) { $0.ended(turn: part.turn, now: now) }
                }
                world.read(part, of: number, on: node)
            case .success: try world.violate("a question was answered as another one")
            case .failure(let failure):
                try world.plan(number, on: node) {
                    $0.broke(
                        failure.reason, isForgotten: failure.refusal?.code == .notFound, turn: part.turn, now: now)
                }
            }
        }
    }
}
