package import FlotillaSystem
internal import Glibc

/// What an engine can answer instead of doing what was asked.
public enum EngineError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The files say something that they can't mean; `place` names the file or structure.
    case corruption(place: String)
    /// The file system (or the engine's map) has no room.
    case noSpace(place: String)
    /// A system call failed. `errno` is 0 where nobody says with what; then `place` ends with a reason.
    case io(place: String, errno: Int32)
    /// Another process holds the directory.
    case locked(path: String, holder: String)
    case familyMissing(FamilyID)
    case tooLarge(what: String, bytes: Int, limit: Int)
    case unsupported(String)
    case closed
    case busy(String)
    /// The directory belongs to something else; the sentence says to what, and what to do.
    case mismatch(String)
    /// An earlier write or sync failed, so nothing after it can be trusted; restart the process.
    case poisoned(String)

    /// Also where a file system says so only when something is synced.
    package var isForWantOfRoom: Bool {
        switch self {
        case .noSpace, .io(_, ENOSPC), .io(_, EDQUOT): true
        default: false
        }
    }

    public var description: String {
        switch self {
        case .corruption(let place): "damaged data: \(place)"
        case .noSpace(let place): "no space left: \(place)"
        case .io(let place, let errno):
            switch errno {
            case 0: place
            case EACCES, EPERM: "\(place): not permitted; check the owner and permissions"
            case EROFS: "\(place): the file system is read-only"
            case EMFILE, ENFILE: "\(place): too many open files; raise the limit (`ulimit -n`)"
            default: "\(place): \(String(cString: strerror(errno))) (I/O error \(errno))"
            }
        case .locked(let path, let holder): "\(path) is in use by \(holder); stop it first"
        case .familyMissing(let family): "\(family) does not exist"
        case .tooLarge(let what, let bytes, let limit): "\(what) has \(bytes) bytes; the limit is \(limit)"
        case .unsupported(let what): "not supported: \(what)"
        case .closed: "the engine is closed"
        case .busy(let what): "busy: \(what)"
        case .mismatch(let sentence): sentence
        case .poisoned(let why): "the engine stopped after a failed write: \(why)"
        }
    }
}

extension EngineError {
    package static let outdatedCopy: EngineError = .mismatch(
        "its directory lacks acknowledged writes, so it is an outdated copy or its disk ignores fsync; "
            + "a replica with an empty directory must replace it")
    package static let divergedCopy: EngineError = .mismatch(
        "it has committed writes that its leader lacks, probably because another replica started from an older copy of "
            + "its disk; keep its directory, which may have the only copy of them")
}

extension EngineError {
    /// One line that names the thing and the remedy, from a command that works on stopped nodes.
    package var sentence: String {
        guard case .locked(let path, _) = self else { return description }
        guard let identity = try? NodeDirectory.identity(at: path) else { return description }
        return "\(self), or save a snapshot while it runs (flotilla snapshot save --endpoints HOST:PORT --group "
            + "\(identity.groupId) --out SNAPSHOT)"
    }

    package init(_ failure: ThreadFailure) {
        self = .io(place: "starting the thread \(failure.name)", errno: failure.errno)
    }
}
