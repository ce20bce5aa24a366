import FlotillaAuth
import FlotillaListeners
import FlotillaServer
import Foundation
import Keyspace
import Logging
import Testing

extension AccessControl {
    static var open: AccessControl { AccessControl(.open, auditLog: Logger(label: "audit")) }
}

@Suite struct AccessControlTests {
    @Test func everyRPCDeclaresAPermission() throws {
        let directory = URL(fileURLWithPath: #filePath + "/../../../Proto/flotilla/v1").standardized
        var methods: Set<String> = []
        for file in try FileManager.default.contentsOfDirectory(at: directory, includingPropertiesForKeys: nil) {
            var service: Substring = ""
            for line in try String(contentsOf: file, encoding: .utf8).split(separator: "\n") {
                let words = line.split { $0 == " " || $0 == "(" }
                if words.first == "service" { service = words[1] }
                if words.first == "rpc" { methods.insert("\(service)/\(words[1])") }
            }
        }
        #expect(methods.symmetricDifference(CallRule.all.keys) == [])
    }

    @Test func aDelayedPolicyDoesNotReplaceANewerOne() throws {
        let access = AccessControl.open
        let old = try AuthPolicy().applying(.addRole("r", []))
        access.offer(try old.applying(.removeRole("r")), confirms: true)
        access.offer(old, confirms: true)
        #expect(access.authorizer.policy.revision == 2)
    }

    @Test func basicHeadersAreParsed() {
        func header(_ pair: String) -> String { "basic " + Data(pair.utf8).base64EncodedString() }
        #expect(Credentials(header: header("kim:a:é"))?.password == Array("a:é".utf8))
        for bad in ["", "Basic", "Basic !", "Bearer a2ltOng="] + ["kim", "kim:", ":x", "k\nm:x", "kim:x\0"].map(header)
        {
            #expect(Credentials(header: bad) == nil)
        }
    }
}
