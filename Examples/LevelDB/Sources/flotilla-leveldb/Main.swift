import FlotillaProgram
import LevelDBEngine

@main
enum Main {
    static func main() async { await runFlotilla(engines: [LevelDBEngine.descriptor]) }
}
