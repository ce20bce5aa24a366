import CProcess
import CRuntimeCounts
import Glibc
import Verbs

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
