#if RocksDB
    import Engines
    import FlotillaSystem
    import Foundation
    import Testing

    @Suite struct RocksDBOptionsTests {
        /// From Debian's rocksdb-tools.
        private static let ldbPath: String = "/usr/bin/ldb"

        private func put(_ key: String, into family: UInt64, of engine: RocksDBEngine) throws {
            var batch = WriteBatch()
            batch.put(FamilyID(family), key: Array(key.utf8), value: Array("value".utf8))
            try engine.write(batch, durability: .synced)
        }

        private func bytesWrittenByThisThread() throws -> Int {
            let text = String(decoding: try readFile("/proc/thread-self/io", limit: 4_096), as: UTF8.self)
            let line = try #require(text.split(separator: "\n").first { $0.hasPrefix("wchar: ") })
            return try #require(Int(line.dropFirst("wchar: ".count)))
        }

        /// The column families in the file that RocksDB's tools choose.
        private func listedFamilies(in directory: String) throws -> [Substring] {
            let name = try #require(directoryEntries(directory)?.filter { $0.hasPrefix("OPTIONS-") }.max())
            let text = String(decoding: try readFile("\(directory)/\(name)", limit: 1 << 20), as: UTF8.self)
            return text.split(separator: "\n").filter { $0.hasPrefix("[CFOptions") }.map {
                $0.split(separator: "\"")[1]
            }
        }

        /// RocksDB's own OPTIONS file takes about 5 KiB for each family.
        @Test func creatingAndDroppingAFamilyWritesLittle() throws {
            try withTemporaryDirectory { directory in
                let engine = try RocksDBEngine(path: directory)
                for number: UInt64 in 1...40 { try engine.createFamily(FamilyID(number)) }
                let before = try bytesWrittenByThisThread()
                try engine.createFamily(FamilyID(41))
                try engine.dropFamily(FamilyID(1))
                #expect(try bytesWrittenByThisThread() - before < 16 << 10)
                try engine.close()
            }
        }

        @Test func optionsFileListsTheCurrentFamilies() throws {
            try withTemporaryDirectory { place in
                let directory = "\(place)/live"
                try makeDirectories(directory)
                for number: UInt64 in 1...6 {
                    let engine = try RocksDBEngine(path: directory)
                    #expect(try listedFamilies(in: directory).count == (number == 1 ? 1 : 2))
                    try engine.createFamily(FamilyID(number))
                    #expect(try listedFamilies(in: directory).last == "f\(number)")
                    try engine.dropFamily(FamilyID(number - 1))
                    try engine.checkpoint(to: "\(place)/\(number)")
                    try engine.close()
                    for copy in [directory, "\(place)/\(number)"] {
                        #expect(try listedFamilies(in: copy) == ["default", "f\(number)"])
                    }
                }
                #expect(try #require(directoryEntries(directory)).count { $0.hasPrefix("OPTIONS-") } <= 3)
            }
        }

        @Test(.enabled(if: fileExists(ldbPath), "needs ldb")) func ldbReadsTheDirectory() throws {
            try withTemporaryDirectory { place in
                try makeDirectories("\(place)/live")
                let engine = try RocksDBEngine(path: "\(place)/live")
                for number: UInt64 in 1...3 {
                    try engine.createFamily(FamilyID(number))
                    try put("old", into: number, of: engine)
                }
                // The drop starts a new WAL file. The MANIFEST tracks the previous one, which still has unflushed rows.
                try engine.dropFamily(FamilyID(1))
                try put("new", into: 3, of: engine)
                try engine.close()

                let (ldb, output) = (Process(), Pipe())
                ldb.executableURL = URL(filePath: Self.ldbPath)
                ldb.arguments = ["--db=\(place)/live", "--column_family=f3", "scan", "--no_value"]
                ldb.standardOutput = output
                try ldb.run()
                let keys = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
                ldb.waitUntilExit()
                #expect(ldb.terminationStatus == 0 && keys == "new\nold\n")
            }
        }

        /// From 8.4 on, RocksDB's default is to fill the last level first.
        @Test func levelsFillFromTheTop() throws {
            try withTemporaryDirectory { directory in
                let engine = try RocksDBEngine(path: directory)
                try engine.createFamily(FamilyID(1))
                try put("key", into: 1, of: engine)
                try engine.compact()
                #expect(try engine.files().levels?.map(\.name) == ["memtable", "L1"])
                try engine.close()
            }
        }
    }
#endif
