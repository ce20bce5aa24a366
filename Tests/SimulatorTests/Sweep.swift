import Foundation
import Testing

extension Trait where Self == ConditionTrait {
    /// A test of many seeds, which needs a release build. `scripts/test --rest` runs it.
    static var sweep: Self {
        .enabled(if: ProcessInfo.processInfo.environment["FLOTILLA_SWEEPS"] == "1", "needs FLOTILLA_SWEEPS=1")
    }
}
