import FlotillaServer
import Testing

struct MergedMetricsTests {
    @Test func groupsSamplesUnderOneHeader() {
        let header = (a: "# HELP a A.\n# TYPE a gauge\n", b: "# HELP b B.\n# TYPE b histogram\n")
        var merged = MergedMetrics()
        merged.add(header.a + "a 1\n" + header.b + "b_count 2\n", replica: "x")
        merged.add(header.a + "a{k=\"{ }\"} 3\n", replica: "y")
        let samples = "a{replica=\"x\"} 1\na{replica=\"y\",k=\"{ }\"} 3\n"
        #expect(merged.text == header.a + samples + header.b + "b_count{replica=\"x\"} 2\n")
    }
}
