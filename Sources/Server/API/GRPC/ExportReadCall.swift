internal import Bytes
internal import GRPCCore
internal import Keyspace
internal import SwiftProtobuf
internal import Synchronization
internal import Wire

/// Serves `Peer/ReadExport`. The queued pieces are slices of one batch, so they need no memory of their own.
final class ExportReadCall: StreamSpeaker {
    typealias Read = @Sendable (Flotilla_V1_ReadExportRequest, _ send: (ArraySlice<UInt8>) -> Void) async throws -> Void

    private struct State {
        var bell: StreamBell?
        var request: Flotilla_V1_ReadExportRequest?
        var task: Task<Void, Never>?
        var pieces: ArraySlice<ArraySlice<UInt8>> = []
        var status: CallStatus?
    }

    private static let taskBytes: Int = 8 << 10

    private let read: Read
    /// Counts the task, which may outlive a cancelled stream.
    private let lease: any Sendable
    private let state: Mutex<State> = Mutex(State())

    init(_ account: StreamAccount, _ read: @escaping Read) { (self.read, lease) = (read, account.hold(Self.taskBytes)) }

    var status: CallStatus? { state.withLock { $0.pieces.isEmpty ? $0.status : nil } }

    func begin(_ bell: StreamBell) { state.withLock { $0.bell = bell } }

    func receive(_ message: UnsafeRawBufferPointer) throws {
        let request = try Flotilla_V1_ReadExportRequest(serializedBytes: Array(message))
        guard state.withLock({ exchange(&$0.request, with: request) }) == nil else { throw RPCError.notOneRequest }
    }

    func heardAll(_ failure: RPCError?) {
        update { state in
            guard failure == nil, let request = state.request else {
                return state.status = .failed(failure ?? .notOneRequest)
            }
            state.task = Task { await self.serve(request) }
        }
    }

    func speak(into message: inout ByteWriter) -> Bool {
        guard let piece = state.withLock({ $0.pieces.popFirst() }) else { return false }
        ExportPiece.append(piece, to: &message)
        return true
    }

    func end() {
        state.withLock { state in
            (state.bell, state.pieces) = (nil, [])
            return state.task.take()
        }?.cancel()
    }

    private func serve(_ request: Flotilla_V1_ReadExportRequest) async {
        var status = CallStatus.ok
        do { try await read(request) { piece in update { $0.pieces.append(piece) } } } catch {
            status = .failed((error as? KvError).map { RPCError($0) } ?? RPCError(code: .unknown, message: "\(error)"))
        }
        update { $0.status = status }
    }

    private func update(_ body: (inout State) -> Void) {
        state.withLock { state in
            body(&state)
            return state.bell
        }?.ring()
    }
}
