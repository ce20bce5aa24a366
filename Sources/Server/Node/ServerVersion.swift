internal import Synchronization

/// The version of the programs.
public enum ServerVersion {
    public static let current: String = "0.5.0"

    fileprivate static let commit: Mutex<String> = Mutex("")

    /// Called by the executable at startup. Only executables contain the commit, so a new commit recompiles no library.
    package static func setCommit(_ value: String) { commit.withLock { $0 = value } }
}

/// The version and commit, such as `0.5.0+1a2b3c4`. Just the version if the build recorded no commit.
public var serverBuild: String {
    ServerVersion.commit.withLock { $0.isEmpty ? ServerVersion.current : "\(ServerVersion.current)+\($0)" }
}
