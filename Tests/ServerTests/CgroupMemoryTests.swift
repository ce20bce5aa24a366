import FlotillaAdmission
import Testing

struct CgroupMemoryTests {
    private func limit(_ membership: String, _ files: [String: String]) -> Int? {
        CgroupMemory.limit {
            $0 == "/proc/self/cgroup" ? membership : files[String($0.trimmingPrefix("/sys/fs/cgroup/"))]
        }
    }

    @Test func theLowestLimitOfAUnitAndItsSlicesCounts() {
        #expect(limit("0::/slice/unit\n", ["slice/unit/memory.max": "max\n"]) == nil)
        #expect(limit("0::/slice/unit\n", ["slice/unit/memory.max": "7\n", "slice/memory.max": "9\n"]) == 7)
        #expect(limit("0::/slice/unit\n", ["slice/unit/memory.max": "7\n", "slice/memory.high": "5\n"]) == 5)
    }

    @Test(arguments: ["memory/docker/a", "memory"]) func version1IsReadOnHostsAndInContainers(directory: String) {
        #expect(limit("5:cpu:/b\n4:memory:/docker/a\n0::/\n", ["\(directory)/memory.limit_in_bytes": "7\n"]) == 7)
    }
}
