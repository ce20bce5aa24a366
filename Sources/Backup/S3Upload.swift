internal import Engines
package import FlotillaInspect
package import FlotillaPlacement
internal import FlotillaSystem
internal import FlotillaTransfer

/// Uploads an archive's chunks in batches while further ones are written, and then deletes the local files.
package final class S3Upload: ArchiveUpload {
    /// The files on this machine. One batch takes at most half of it, so that the next one fills meanwhile.
    private static let stagedBytesMax: Int = 192 << 20
    private static let batchBytes: ClosedRange<Int> = (32 << 20)...(stagedBytesMax / 2)
    /// A small file takes a block of the disk.
    private static let fileBytesMin: Int = 4 << 10

    private struct State {
        var directory: String = ""
        var pending: [(name: String, bytes: Int)] = []
        /// The reservations, and the files that are pending or being uploaded.
        var stagedBytes: Int = 0
        /// The files whose upload has begun.
        var sent: [String] = []
        var isUploading: Bool = false
        var failure: (any Error)?
    }

    /// Where the archive is written.
    package let directory: String
    private let target: BackupLocation
    private let rclone: Rclone
    private let staging: BackupStaging
    private let state: Monitor<State> = Monitor(State())

    package var location: String { target.description }

    /// Throws if the location cannot be listed, or is not empty.
    package init(to target: BackupLocation) throws {
        (self.target, rclone, staging) = (target, try Rclone(), BackupStaging())
        if let name = try target.store(staging).names(in: "").first {
            throw BackupError("\(target) is not empty (it holds \(name)); choose another location")
        }
        directory = try staging.directory("upload")
    }

    package func reserve(_ bytes: Int) async throws {
        try await wait { state in
            guard state.stagedBytes + bytes <= Self.stagedBytesMax else { return false }
            state.stagedBytes += bytes
            return true
        }
    }

    package func add(_ file: String, in directory: String, bytes: Int, reserved: Int) {
        let bytes = max(bytes, Self.fileBytesMin)
        state.update { state in
            state.directory = directory
            state.pending.append((file, bytes))
            state.stagedBytes += bytes - reserved
            if state.stagedBytes >= Self.batchBytes.lowerBound { startBatch(&state) }
        }
    }

    package func discard(_ group: String) async throws {
        try await drain()
        try await blocking { [self] in try rclone.run(["delete", "--fast-list", "\(target.remote)/\(group)"]) }
    }

    package func drain() async throws { try await wait { $0.pending.isEmpty && !$0.isUploading } }

    package func finish(_ archive: Archive) async throws {
        let headers = archive.manifest.groups.map { "\($0.path)/\(Archive.headerName)" }
        for files in [headers + [Archive.manifestName], [Archive.sealName]] {
            try await blocking { [self] in try upload(files, from: archive.path) }
        }
    }

    /// Stops uploading, and tries to delete the stored files. Those of other writers stay.
    package func abandon() async {
        state.update { $0.failure = $0.failure ?? CancellationError() }
        await Task {
            try? await state.wait { $0.isUploading ? nil : () }
            let files = state.withLock { $0.sent }
            try? await blocking { [self] in try rclone.run(["delete", target.remote], files: files, staging: staging) }
        }.value
    }

    package func removeLocalFiles() { staging.remove() }

    /// Every request of an upload has a timeout, which bounds the wait.
    private func wait(until isDone: (inout State) -> Bool) async throws {
        try await state.wait { state -> Void? in
            if let failure = state.failure { throw failure }
            if isDone(&state) { return () }
            startBatch(&state)
            return nil
        }
    }

    private func startBatch(_ state: inout State) {
        guard !state.isUploading, state.failure == nil, !state.pending.isEmpty else { return }
        var total = 0
        let batch = state.pending.prefix { file in
            defer { total += file.bytes }
            return total < Self.batchBytes.upperBound
        }
        let (files, bytes, directory) = (batch.map(\.name), batch.reduce(0) { $0 + $1.bytes }, state.directory)
        state.pending.removeFirst(files.count)
        state.isUploading = true
        Task {
            var failure: (any Error)?
            do { try await blocking { [self] in try upload(files, from: directory) } } catch { failure = error }
            self.state.update { [failure] in
                ($0.isUploading, $0.stagedBytes, $0.failure) = (false, $0.stagedBytes - bytes, $0.failure ?? failure)
            }
        }
    }

    private func upload(_ files: [String], from directory: String) throws {
        if let lost = files.first(where: { !fileExists("\(directory)/\($0)") }) {
            throw BackupError("\(directory)/\(lost) was deleted before its upload")
        }
        state.withLock { $0.sent += files }
        try rclone.upload(files, from: directory, to: target, staging: staging) {
            if let failure = state.withLock({ $0.failure }) { throw failure }
        }
        if directory != self.directory { for file in files { _ = unlinkFile("\(directory)/\(file)") } }
    }

    private func blocking(_ body: @escaping @Sendable () throws -> Void) async throws {
        try await HostThread.run(name: "upload", body)
    }
}
