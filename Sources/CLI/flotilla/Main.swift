import FlotillaCProcess
import FlotillaCommands
import Glibc

@main
enum Main {
    static func main() async {
        processBegins()
        Program.prepare(commit: String(cString: buildCommit())) { _exit($0) }
        exit(await Program.main())
    }
}
