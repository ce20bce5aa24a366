internal import Glibc

/// The counter that scripts/benchmarks/allocation-counter.c is, if it is loaded in front of malloc.
package enum AllocationCounter {
    private typealias Function = @convention(c) () -> UInt64
    private static let function: Function? = dlsym(nil, "flotilla_allocation_count").map {
        unsafeBitCast($0, to: Function.self)
    }

    package static var count: UInt64? { function?() }
}
