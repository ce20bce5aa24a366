import FlotillaListeners
import Testing

struct CgroupLimitsTests {
    private func limit(_ membership: String, _ files: [String: String]) -> Int? {
        limits(membership, files).memoryBytes
    }

    private func limits(_ membership: String, _ files: [String: String]) -> CgroupLimits {
        CgroupLimits {
            $0 == "/proc/self/cgroup" ? membership : files[String($0.trimmingPrefix("/sys/fs/cgroup/"))]
        }
    }

    @Test func theLowestLimitOfAUnitAndItsSlicesCounts() {
        #expect(limit("0::/slice/unit\n", ["slice/unit/memory.max": "max\n"]) == nil)
        #expect(limit("0::/slice/unit\n", ["slice/unit/memory.max": "7\n", "slice/memory.max": "9\n"]) == 7)
        #expect(limit("0::/slice/unit\n", ["slice/unit/memory.max": "7\n", "slice/memory.high": "5\n"]) == 5)
    }

    @Test func theLowestCPUQuotaIsRoundedUp() {
        #expect(limits("0::/a/b\n", ["a/b/cpu.max": "max 100000\n"]).cores == nil)
        #expect(limits("0::/a/b\n", ["a/b/cpu.max": "800000 100000\n", "a/cpu.max": "125000 50000\n"]).cores == 3)
        #expect(limits("0::/\n", ["cpu.max": "1000 100000\n"]).cores == 1)
        for (quota, cores) in [("200000\n", 2), ("-1\n", nil)] {
            let files = ["cpu,cpuacct/a/cpu.cfs_quota_us": quota, "cpu,cpuacct/a/cpu.cfs_period_us": "100000\n"]
            #expect(limits("1:cpu,cpuacct:/a\n", files).cores == cores)
        }
    }

    @Test(arguments: ["memory/docker/a", "memory"]) func version1IsReadOnHostsAndInContainers(directory: String) {
        #expect(limit("5:cpu:/b\n4:memory:/docker/a\n0::/\n", ["\(directory)/memory.limit_in_bytes": "7\n"]) == 7)
    }
}
