import EngineConformance
import Engines
import LevelDBEngine

@main
enum Main {
    static func main() throws {
        try LevelDBEngine.descriptor.register()
        let suite = EngineConformance(LevelDBEngine.descriptor.name)
        for check in EngineConformance.checks { try suite.run(check) }
        for other in EngineName.durable.map({ EngineConformance($0) }) {
            try EngineConformance.checkRoundTrip(from: suite, to: other)
            try EngineConformance.checkRoundTrip(from: other, to: suite)
        }
        print("\(EngineConformance.checks.count) checks passed")
    }
}
