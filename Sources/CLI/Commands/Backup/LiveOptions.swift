import ArgumentParser
import Client
import Engines
import FlotillaBackup
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaInspect
import FlotillaInspectCommands
internal import FlotillaSystem
import Synchronization

/// Options of commands that read from nodes which serve.
struct LiveOptions: ParsableArguments {
    @Option(help: "Rate limit per second, such as 10MiB, 512KiB or a byte count (default: unlimited).")
    var rate: String?
    @OptionGroup(title: "Security") var credentials: ClientSecurityOptions

    var transferRate: TransferRate {
        get throws {
            guard let rate else { return TransferRate() }
            guard let bytes = try? Units.bytes(rate), let found = TransferRate("\(bytes)") else {
                throw ValidationError(
                    "--rate takes bytes per second, as 10MiB or 512KiB, at least \(TransferRate.bytesPerSecondMin), not \(rate)."
                )
            }
            return found
        }
    }

    func validate() throws { _ = try transferRate }
}

/// Runs a live save and prints its summary. A signal cancels it, so that it removes its files.
func runLiveSave(as format: OutputFormat, _ body: @escaping @Sendable () async throws -> SaveLive.Outcome) async throws
{
    let task = Task { do { try await body().report(asJSON: format == .json) } catch { throw noteLive(error) } }
    let heard = Atomic<Int32>(0)
    let signals = SignalWatch { number in
        heard.store(number, ordering: .relaxed)
        task.cancel()
    }
    defer { signals.end() }
    do { try await task.value } catch {
        let number = heard.load(ordering: .relaxed)
        throw number == 0 ? error : ExitCode(128 + number)
    }
}

/// Prints a failure of a live save and gives its exit code.
private func noteLive(_ error: any Error) -> any Error {
    if Task.isCancelled {
        note("flotilla: interrupted; nothing was kept")
        return error
    }
    switch error {
    case let error as ClientError:
        note("flotilla: \(error.message)")
        // A hold that may have begun ends by itself: nothing is left of it.
        return error.code == .outcomeUnknown ? Exit.unavailable : error.exitCode
    case let error as EngineError:
        note("flotilla: \(error.sentence)")
        return error.exitCode
    case let error as ExportLost:
        note("flotilla: \(error); nothing was kept, try again")
        return Exit.failed
    default: return error
    }
}
