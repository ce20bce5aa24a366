package import Testing

extension Trait where Self == ConditionTrait {
    /// For a test that takes more than 15 s when the code under test is not optimized.
    package static var optimizedOnly: ConditionTrait {
        #if DEBUG
            .disabled("too slow for a debug build; scripts/test and .ci/run run it")
        #else
            .enabled(if: true)
        #endif
    }
}
