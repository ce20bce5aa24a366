import FlotillaCProcess
import FlotillaCRuntimeCounts
import FlotillaCommands
import Glibc

/// The program `flotilla`, which counts what it asks of Swift's runtime, and from where.
@main
enum Main {
    static func main() async {
        beginCounting()
        processBegins()
        Program.prepare(commit: String(cString: buildCommit())) { _exit($0) }
        exit(await Program.main())
    }
}
