internal import FoundationEssentials

/// A timer that tests shorten, for example with `FLOTILLA_TIMERS=backup-hold=5000,init-wait=0`.
package enum TimerOverride: String {
    /// How long a backup's hold on migrations lasts without a renewal.
    case backupHold = "backup-hold"
    /// How long every host must have run before `init` creates a cluster.
    case initWait = "init-wait"
    /// Between the rounds that archive the log.
    case logInterval = "log-interval"

    /// `nil` if the timer has its default.
    package var milliseconds: UInt64? { namedMilliseconds(inVariable: "FLOTILLA_TIMERS")[rawValue] }
}

/// Reads an environment variable of the form `NAME=MILLISECONDS,…`.
func namedMilliseconds(inVariable variable: String) -> [String: UInt64] {
    var values: [String: UInt64] = [:]
    for part in (ProcessInfo.processInfo.environment[variable] ?? "").split(separator: ",") {
        let words = part.split(separator: "=")
        if words.count == 2, let milliseconds = UInt64(words[1]) { values[String(words[0])] = milliseconds }
    }
    return values
}
