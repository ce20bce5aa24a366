internal import Bytes
internal import GRPCCore
internal import Synchronization
internal import Wire

/// A server reflection stream. It reads the next request only after the previous response was taken.
final class ReflectionCall: StreamSpeaker {
    private struct State {
        var bell: StreamBell?
        var response: [UInt8]?
        var status: CallStatus?
    }

    static let paths: [String] = ["v1", "v1alpha"].map {
        "/grpc.reflection.\($0).ServerReflection/ServerReflectionInfo"
    }
    private static let requestBytesMax: Int = 4 << 10

    private let services: [String]
    private let state: Mutex<State> = Mutex(State())

    init(services: [String]) { self.services = services }

    var listens: Bool { state.withLock { $0.response == nil } }
    var status: CallStatus? { state.withLock { $0.response == nil ? $0.status : nil } }

    func begin(_ bell: StreamBell) { state.withLock { $0.bell = bell } }

    func receive(_ message: UnsafeRawBufferPointer) throws {
        guard message.count <= Self.requestBytesMax else {
            throw RPCError(code: .resourceExhausted, message: "a reflection request has at most 4 KiB")
        }
        let response: [UInt8] = try ReflectionIndex.shared.response(to: message, services: services)
        state.withLock { $0.response = response }
        wake()
    }

    func heardAll(_ failure: RPCError?) {
        state.withLock { $0.status = CallStatus(failure) }
        wake()
    }

    func speak(into message: inout ByteWriter) -> Bool {
        guard let response: [UInt8] = state.withLock({ $0.response.take() }) else { return false }
        message.bytes = response
        wake()
        return true
    }

    func end() { state.withLock { $0.bell = nil } }

    private func wake() { state.withLock { $0.bell }?.ring() }
}
