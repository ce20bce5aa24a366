import ArgumentParser
import FlotillaServer

/// The help of options that hosts and hand-run nodes share.
enum TuningHelp {
    static let checkInterval: ArgumentHelp = """
        Time between background consistency checks; 0 turns them off \
        (default: \(ServeOptions.checkIntervalDefault)s).
        """
    static let checkRate: ArgumentHelp =
        "Limit per second for the reads of a background check (default: \(ServeOptions.checkRateDefault)MiB)."
    static let heartbeatInterval: ArgumentHelp =
        "Time between a leader's heartbeats, 10ms to 10s (default: \(ServeOptions.heartbeatIntervalDefault)ms)."
    static let electionTimeout: ArgumentHelp = """
        Time without a leader before an election, 5 heartbeats to 1m \
        (default: \(ServeOptions.electionTimeoutDefault)ms).
        """
    static let moveTimeout: ArgumentHelp = """
        Abort a migration after this time without progress; 0 means never \
        (default: \(ServeOptions.moveTimeoutDefault)s).
        """
}
