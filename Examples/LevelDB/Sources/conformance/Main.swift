import EngineConformance
import Glibc
import LevelDBEngine

@main
enum Main {
    static func main() { exit(runConformance(engine: LevelDBEngine.descriptor)) }
}
