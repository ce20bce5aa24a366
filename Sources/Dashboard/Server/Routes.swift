internal import Bytes
internal import Client
internal import FlotillaAuth
internal import FlotillaCDashboardPages
internal import FlotillaListeners
internal import FlotillaSharding
internal import FoundationEssentials
internal import Keyspace
internal import Synchronization

/// The API of `docs/reference/dashboard-api.md`, and the pages.
struct Routes: Sendable {
    let logins: Logins
    let poller: Poller
    let allowActions: Bool
    let listHosts: DashboardOptions.HostLister?
    let requests: RequestGuard
    private let checks = ContentChecks()

    private var view: ClusterView { poller.view }

    func answer(_ question: HTTPQuestion) async -> HTTPAnswer {
        do {
            if let objection = requests.misdirection(question) { throw APIError(.misdirected, objection) }
            let route: Route = Route(path: question.path)
            if route == .moveShard || route == .logout {
                guard question.method == "POST" else {
                    throw APIError(.methodNotAllowed, "\(question.path) takes POST", allowed: ["POST"])
                }
            } else if question.method != "GET" {
                throw APIError(
                    .methodNotAllowed, "\(question.path) takes GET, not \(question.method)", allowed: ["GET", "HEAD"])
            } else if question.path.hasPrefix("/api/"), let objection = RequestGuard.objection(toQuestion: question) {
                throw APIError(.forbidden, objection)
            }
            // The page confirms a logout here, so a challenge would open a login prompt.
            if route == .session, Logout.isComplete(question) { return Logout.session(user: "") }
            return try await serve(route, question, for: logins.viewer(of: question, needing: route.permission))
        } catch let error as APIError {
            return .failure(error)
        } catch let error as ClientError {
            return .failure(APIError(error))
        } catch {
            return .failure(APIError(.internal, "\(error)"))
        }
    }

    /// To what is no proper request.
    static func refusal(_ status: Int, _ reason: String) -> HTTPAnswer {
        .failure(APIError(status == 413 ? .tooLarge : .badRequest, reason))
    }

    // MARK: - Pages

    private func page(_ path: String) throws(APIError) -> HTTPAnswer {
        let name = path == "/" ? "index.html" : String(path.dropFirst())
        guard let page = flotilla_page_named(name)?.pointee else {
            throw APIError(.notFound, "not found: \(path)")
        }
        let bytes = Array(UnsafeBufferPointer(start: page.bytes, count: Int(page.size)))
        return .guarded(200, type: String(cString: page.type), .bytes(bytes))
    }

    // MARK: - Questions

    private func serve(_ route: Route, _ question: HTTPQuestion, for viewer: Viewer) async throws -> HTTPAnswer {
        if ![.health, .page, .hosts, .session, .logout, .unknownAPI].contains(route) { await poller.use() }
        let keys: KeyReader = KeyReader(client: viewer.session.keys, view: view)
        switch route {
        case .health: return .text(200, "ok\n")
        case .page: return try page(question.path)
        case .moveShard: return try await move(question, viewer.session.controller)
        case .dashboard: return .json(200, view.current(for: viewer.rights).dashboard())
        case .topology: return .json(200, view.current.topology())
        case .hosts:
            guard let hosts = try await listHosts?(viewer.session.controller) else {
                return .json(200, ["managed": false])
            }
            return .json(200, HostsReport(hosts, now: Observer.now))
        case .metrics: return .json(200, view.current(for: viewer.rights).metrics())
        case .moves: return .json(200, view.current.moves())
        case .events:
            let limit = try question.number("limit", 1...1_000, default: 100)
            return .json(200, Answer.Events(events: view.current.events(limit: limit)))
        case .history:
            let window = try question.number("window", 1...3_600, default: 300)
            var history = view.current.history(windowSeconds: window)
            history.idleIntervalMs = poller.idleInterval.map { UInt64($0 / .milliseconds(1)) }
            return .json(200, history)
        case .stream:
            // Before the first look there is nothing to begin with.
            let first = view.current.sequence > 0 ? try view.frame(for: .unrestricted) : nil
            guard let stream = poller.updates.listen(beginningWith: first) else {
                throw APIError(.unavailable, "\(Broadcast.listenersMax) streams are open already")
            }
            return .guarded(
                200, type: "text/event-stream", .pieces(logins.areUsed ? restrict(stream, to: question) : stream))
        case .plan: return .json(200, try plan(question))
        case .getKey: return .json(200, try await keys.get(question))
        case .scanKeys: return .json(200, try await keys.scan(question))
        case .keyItems: return .json(200, try await keys.items(question))
        case .session: return Logout.session(user: viewer.rights.user)
        case .logout: return try Logout.respond(to: question)
        case .shardContent:
            let shard: Substring = question.path.split(separator: "/", omittingEmptySubsequences: false)[3]
            return .json(200, try await content(String(shard), viewer.session.status))
        case .unknownAPI:
            throw APIError(.notFound, "not found: \(question.path); see docs/reference/dashboard-api.md")
        }
    }

    /// Checks the viewer's rights for each update, and ends the stream when they are revoked.
    private func restrict(_ frames: AsyncStream<[UInt8]>, to request: HTTPQuestion) -> AsyncStream<[UInt8]> {
        AsyncStream {
            guard let frame = await frames.first(where: { _ in true }),
                let viewer = try? await logins.viewer(of: request, needing: Route.stream.permission)
            else { return nil }
            return viewer.rights.canRead([]) ? frame : try? view.frame(for: viewer.rights)
        }
    }

    private func knownConfig() throws(APIError) -> HeldMap {
        guard let config = view.current.config else {
            throw APIError(.unavailable, "no controller has answered yet, so the shard map isn't known")
        }
        return config
    }

    private func knownShard(_ text: String) throws(APIError) -> (shard: ShardID, map: ShardMap) {
        let map = try knownConfig().map
        guard let number = UInt32(text), case let shard = ShardID(number), map.row(shard) != nil else {
            throw APIError(.notFound, "there is no shard \(text); shards are 0 to \(map.shardCount - 1)")
        }
        return (shard, map)
    }

    private func plan(_ question: HTTPQuestion) throws -> Answer.Plan {
        let config = try knownConfig()
        var joining: [GroupID: [String]] = [:]
        var leaving: [GroupID] = []
        for (name, value) in question.query {
            switch name {
            case "join":
                let parts = value.split(separator: "=", maxSplits: 1).map(String.init)
                guard parts.count == 2, let gid = UInt64(parts[0]) else {
                    throw APIError(.badRequest, "join=\(value): give GID=HOST:PORT,HOST:PORT,…")
                }
                let addresses = parts[1].split(separator: ",").map { $0.withoutBlanks }
                if let wrong = addresses.first(where: { Address(toCall: $0) == nil }) {
                    throw APIError(.badRequest, "\"\(wrong)\" is not an address; give HOST:PORT")
                }
                joining[GroupID(gid)] = addresses
            case "leave":
                guard let gid = UInt64(value) else { throw APIError(.badRequest, "leave=\(value): give a group's id") }
                leaving.append(GroupID(gid))
            default:
                throw APIError(.badRequest, "there is no parameter \(name); give join=GID=HOST:PORT,… or leave=GID")
            }
        }
        guard !joining.isEmpty || !leaving.isEmpty else {
            throw APIError(.badRequest, "give join=GID=HOST:PORT,… or leave=GID")
        }
        do throws(ControllerRefusal) { return try config.plan(joining: joining, leaving: leaving) } catch {
            switch error.kind {
            case .invalid: throw APIError(.badRequest, error.description)
            case .notFound: throw APIError(.notFound, error.description)
            case .precondition, .busy: throw APIError(.conflict, error.description)
            }
        }
    }

    /// Has every member of the shard's group scan it.
    private func content(_ text: String, _ status: StatusClient) async throws -> Answer.Content {
        let (shard, map) = try knownShard(text)
        guard checks.begin(shard) else {
            throw APIError(
                .conflict,
                """
                a check of shard \(shard), or \(ContentChecks.most) other checks, are already running; retry \
                later
                """)
        }
        defer { checks.end(shard) }
        let gid = map[shard].gid
        guard map.groups[gid] != nil else { throw APIError(.notFound, "no group serves shard \(shard)") }
        let replicas = await withTaskGroup(of: ReplicaContent.self) { tasks in
            for node in view.current.nodes(of: gid) {
                let address = node.address
                tasks.addTask {
                    do throws(ClientError) {
                        let answer = try await status.node(address, exactShards: [shard])
                        return ReplicaContent(shard, in: answer, address: address)
                    } catch {
                        return ReplicaContent(nodeID: node.id, address: address, error: error.message)
                    }
                }
            }
            var replicas: [ReplicaContent] = []
            for await replica in tasks { replicas.append(replica) }
            return replicas.sorted { $0.nodeID < $1.nodeID }
        }
        let check = Answer.Content(
            shardId: shard, groupId: gid, replicas: replicas, memberCount: view.current.voterCount(of: gid))
        view.record(check)
        return check
    }

    // MARK: - Actions

    private struct MoveRequest: Decodable {
        var shardId: ShardID
        var groupId: GroupID
    }

    private func move(_ question: HTTPQuestion, _ controller: ControllerClient) async throws -> HTTPAnswer {
        guard allowActions else {
            throw APIError(
                .forbidden, "this dashboard is read-only; start it with --allow-actions to change the cluster")
        }
        if let objection = RequestGuard.objection(question, action: "move") { throw APIError(.forbidden, objection) }
        guard let request = try? JSONDecoder().decode(MoveRequest.self, from: Data(question.body)) else {
            throw APIError(.badRequest, "the body must be {\"shardId\": N, \"groupId\": GID}")
        }
        let (shard, map) = try knownShard("\(request.shardId)")
        guard map.groups[request.groupId] != nil else {
            throw APIError(.notFound, "there is no group \(request.groupId)")
        }
        let moved = try await controller.move(shard: shard, to: request.groupId)
        return .json(202, Answer.MoveAccepted(shard: shard, to: request.groupId, in: moved))
    }
}

/// Shards that are being read on all their nodes: costly, so not twice, nor many at once.
private final class ContentChecks: Sendable {
    static let most = 4
    private let shards = Mutex<Set<ShardID>>([])

    func begin(_ shard: ShardID) -> Bool {
        shards.withLock { $0.count < Self.most && $0.insert(shard).inserted }
    }

    func end(_ shard: ShardID) { shards.withLock { _ = $0.remove(shard) } }
}
