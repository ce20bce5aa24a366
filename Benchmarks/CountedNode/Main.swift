import FlotillaCRuntimeCounts
import FlotillaProgram

/// The program `flotilla`, which counts what it asks of Swift's runtime, and from where.
@main
enum Main {
    static func main() async {
        beginCounting()
        await runFlotilla()
    }
}
