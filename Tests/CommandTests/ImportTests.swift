import FlotillaClientCommands
import FlotillaInspect
import FlotillaInspectCommands
import FlotillaOperations
import Keyspace
import Testing

@Suite struct ImportTests {
    /// Chunks of three bytes split line endings and UTF-16 characters.
    private func read(_ bytes: [UInt8]) -> (records: [TransferRecord], error: String) {
        var rest = bytes[...]
        var reader = RecordReader(
            TextLines {
                defer { rest = rest.dropFirst(3) }
                return Array(rest.prefix(3))
            })
        var records: [TransferRecord] = []
        do throws(ImportError) {
            while let record = try reader.next() { records.append(record) }
        } catch { return (records, "\(reader.line): \(error.cause)") }
        return (records, "")
    }

    @Test(arguments: [
        ("a=1;b=2;Total=3", true), ("a=$1,200.50;b=-0.25;c=n/a;GRAND TOTAL:=$1,200.25", true),
        ("a=1.200,5 €;b=0,125;sum=1.200,63 €", true), ("a=0.33;b=0.33;c=0.33;Total=1.00", true),
        ("a=1;b=2;Total=4", false), ("a=1;b=2;c=3", false), ("a=1;Total=1;b=2", false), ("Total=0", false),
        ("a=1;b=2;total:2027=3", false), ("a=x;Total=x", false),
    ])
    func totalsRowIsLastAndSumsTheColumn(rows: String, isTotal: Bool) {
        var totals = TotalsRow()
        for cells in rows.split(separator: ";").map({ $0.split(separator: "=") }) {
            totals.add(key: Array(cells[0].utf8), value: Array(cells[1].utf8))
        }
        #expect((totals.key != nil) == isTotal)
    }

    @Test(arguments: [
        "key,value,ttl\na,\"1,\"\"😀\",5\nb,C:\\x64,\n",
        "\u{feff}Users;;\r\n;;\r\nKEY;Value;TTL\r\na;\"1,\"\"😀\";5\r\n;;\r\n\r\nb;C:\\x64;",
        "ttl\tvalue\tkey\t\r5\t1,\"😀\ta\t\r\tC:\\x64\tb\t\r",
        #"{"key":"a","value":"1,\"😀","ttl":5}"# + "\r\n\n" + #"{"keyBase64":"Yg==","Value":"C:\\x64","ttl":null}"#,
        "key, value, ttl\na, \"1,\"\"😀\", 5\nb,C:\\x64, \n",
        "\"key\"; \"value\"; \"ttl\"\r\n\"a\"; \"1,\"\"😀\"; 5\r\nb; C:\\x64;\r\n",
        "[Users]\nkey,value,ttl,encoding\n61,312c22f09f9880,5,HEX\nb,C:\\x64,,\n",
        #"[{"key":"a","value":"1,\"😀","ttl":5},{"key":"b","value":"C:\\x64"}]"#,
        "\u{feff}\r\n[\r\n  {\r\n\t" + #""key": "a", "value": "1,\"😀","# + "\r\n\"ttl\": 5\r\n  } ,\r\n"
            + #"{"key":"b","value":"C:\\x64","ttl":null}"# + "\r\n]\r\n",
    ])
    func savedFormsGiveTheSameRecords(text: String) {
        let bigEndian = text.utf16.map { [UInt8($0 >> 8), UInt8($0 & 255)] }
        for bytes in [Array(text.utf8), bigEndian.flatMap { $0 }, bigEndian.flatMap { $0.reversed() }] {
            let (records, error) = read(bytes)
            #expect(error == "")
            #expect(records.map { String(decoding: $0.key + $0.value, as: UTF8.self) } == ["a1,\"😀", "bC:\\x64"])
            #expect(records.map(\.expiry) == [.lasts(5_000), .endless])
        }
    }

    @Test(arguments: [
        ("key,value,ttl\ny,hel", "2: the last row"), ("a,1\nb,2\n", "1: expected"), ("key,value\na,1,2\n", "2: cell 3"),
        ("key,value\n\na\n", "3: the value is missing"),
        ("key,value\na,\"1\nb,2\n", "2: a quote"), ("key,value,expires\n", "1: unknown field"),
        ("key,value\na, 1", "2: a cell begins"), ("key, value\na,  1", "2: a cell begins"),
        ("key,value, ttl\na, 1,5", "2: a cell begins"),
        (#"{"key":"a","value":"1","value":"2"}"#, #"1: the member "value" appears twice; remove"#),
        (#"{"key":"a","value":null,"v\u0061lue" :"2"}"#, #"1: the member "value""#),
        (#"{"key":"a","Key":"b","value":"2"}"#, #"1: the member "key""#),
        ("[\r\n{\"key\":\"a\",\"value\":\"\"},\r\n{\"key\":\"a\",\r\n\"key\":\"b\"}]", #"3: the member "key""#),
        (#"[{"key":"a","value":"1"}"#, "1: the JSON array is not closed"),
        (#"[{"key":"a","value":"}]"#, "1: the JSON array is not closed"),
        (#"[{"key":"a","value":"1"},]"#, "1: a comma"), (#"[{"key":"a","value":"1"},2]"#, "1: an element"),
        (#"[{"key":"a","value":"1"}{}]"#, "1: invalid JSON"), ("[]\n[]", "2: text follows"),
        ("key,value,endMs\na,1,1.79E+12", "2: endMs is"), ("key,value\n,1", "2: the key is empty"),
        ("key,value,shard\n61,62,0", "2: all keys"),
        (#"{"key":"a","value":1}"#, "1: value has"), (#"{"key":"a","#, "1: invalid JSON"),
        (#"{"key":"a","type":"hash","items":[["f"]]}"#, "1: cannot add an item"),
        (#"{"key":"a","type":"zset","items":[["m","x"]]}"#, "1: cannot add an item"),
        (#"{"key":"a","type":"list+","items":[["x"]]}"#, "1: a list+ record"),
        (#"{"key":"a","items":[["x"]]}"#, "1: the type"),
        ("key,value,type\na,b,set\n", "2: a collection's items"),
        ("key,value,ttl\na,1,1.5", "2: ttl is"), ("key,value,ttl\na,1,-2", "2: ttl is"),
        ("key,value,ttl\na,1,0.0", "2: ttl is"), ("key,value,encoding\n61,6,hex", "2: the value is not hex"),
        ("key,value,endMs,encoding\na,b", "2: the encoding"),
    ])
    func errorsNameTheLineAndTheCause(text: String, expected: String) {
        #expect(read(Array(text.utf8)).error.hasPrefix(expected))
    }

    @Test(arguments: [
        ("key,value,shard", "C:d"), ("key,value,shard,type", "C:d"), ("key,value,Shard", "C:\\x64"),
        ("key,value,shard,ttl", "C:\\x64"), ("key,value,version,shard", "C:\\x64"),
    ])
    func onlyTheExactHeaderMarksAnOldDump(header: String, value: String) {
        #expect(read(Array("\(header)\nk,C:\\x64,1\n".utf8)).records.map(\.value) == [Array(value.utf8)])
    }

    @Test(arguments: [("3600.0", KeyLifetime.lasts(3_600_000)), ("-1", .endless), ("-1.0", .endless)])
    func ttlsOfOtherToolsAreAccepted(ttl: String, expected: KeyLifetime) {
        for text in ["key,value,ttl\na,b,\(ttl)", #"{"key":"a","value":"b","ttl":\#(ttl)}"#] {
            #expect(read(Array(text.utf8)).records.map(\.expiry) == [expected])
        }
    }

    @Test(arguments: [RecordWriter.Format.json, .dumpCSV(isHex: false), .dumpCSV(isHex: true)])
    func dumpsImportExactly(format: RecordWriter.Format) {
        let values = ["=1,2", "'a", "\\x41", " é\r\n\" "].map { Array($0.utf8) } + (0...255).map { [UInt8($0)] }
        var output = Array(format.header.utf8)
        for value in values { RecordWriter(format, shard: 3).append(key: value, value: value, expiry: 9, to: &output) }
        let records = read(output).records
        #expect(records.map(\.key) == values)
        #expect(records.map(\.value) == values)
        #expect(records.allSatisfy { $0.expiry == .until(9) })
    }

    /// A null member makes the fast scanner give up, so `JSONDecoder` reads the second line.
    @Test(arguments: [
        #""key":"a","value":"""#, #" "key" : "é😀" ,\#t"value":"\"\\\/\n\r\t\u00e9\u20AC" "#,
        #""key":"\ufeffa","value":"\#u{feff}b""#, #""key":"a","value":"\ud83d\ude00\b\u0000""#,
        #""key":"a","value":"\ud83d""#, #""key":"a","value":"\x""#, #""key":"a","value":"\u12""#,
        #""key":"a","value":"a\#tb""#, #""key":"a","key":"b","value":"c""#, #""key":"a" "value":"b""#,
        #""key":"a","value":"b","ttl":5,"shard":0,"version":7"#, #""key":"a","value":"b","ttl":05"#,
        #""key":"a","value":"b","ttl":0"#, #""key":"a","value":"b","ttl":1e2"#, #""key":"a","value":"b","ttl":"5""#,
        #""key":"a","value":"b","endMs":99999999999999999999"#, #""keyBase64":"YQ==","valueBase64":"/w==""#,
        #""key":"a","type":"hash","items":[["f","v"], ["g","\n"]]"#, #""key":"a","type":"set","items":[]"#,
        #""key":"a","type":"set","items":[["x"]],"value":"v""#, #""key":"a","type":"set","items":[["x"],[1]]"#,
        #""key":"a","value":"b"}{"key":"c""#, #""key":"a","value":"b","encoding":"hex""#,
    ])
    func scannerAgreesWithJSONDecoder(members: String) {
        let (scanned, decoded) = (read(Array("{\(members)}".utf8)), read(Array("{\"none\":null,\(members)}".utf8)))
        #expect(scanned.records == decoded.records)
        #expect(scanned.error == decoded.error)
    }

    @Test func arrayMayBeEmptyAndItsStringsMayLookLikeJSON() {
        #expect(read(Array(" [ ]\n".utf8)) == ([], ""))
        let text = #"[{"key":"}  \\","value":"\"key\":{\"key\":","ttl":null}]"#
        let records = read(Array(text.utf8)).records
        #expect(records.map { String(decoding: $0.key + $0.value, as: UTF8.self) } == [#"}  \"key":{"key":"#])
    }

    @Test func arrayIsReadOneObjectAtATime() throws {
        var chunks = 0
        var reader = RecordReader(
            TextLines {
                chunks += 1
                return Array(((chunks == 1 ? "[" : ",") + #"{"key":"a","value":"b"}"#).utf8)
            })
        for _ in 0..<1_000 { #expect(try reader.next() != nil) }
        #expect(chunks == 1_000)
    }

    @Test func spoolReturnsItsRecordsInOrder() throws {
        let lines = [
            #"{"key":"a","value":"\#(String(repeating: "x", count: 100_000))","ttl":5}"#, #"{"key":"b","value":""}"#,
            #"{"key":"h","type":"hash","items":[["f",""],["g","v"]],"endMs":9}"#,
            #"{"key":"h","type":"hash+","items":[]}"#,
        ]
        let once = read(Array(lines.joined(separator: "\n").utf8)).records
        #expect(once.count == lines.count)
        let (records, spool) = (Array(repeatElement(once, count: 7).joined()), try RecordSpool())
        for record in records { try spool.append(record) }
        try spool.finish()
        for record in records { #expect(try spool.next() == record) }
        #expect(try spool.next() == nil)
    }

    @Test func dumpedCSVHasNoFormulas() {
        var output: [UInt8] = []
        RecordWriter(.dumpCSV(isHex: false), shard: 3)
            .append(key: Array("@a;=1".utf8), value: Array("=2+3".utf8), expiry: 9, to: &output)
        #expect(String(decoding: output, as: UTF8.self) == "\\x40a\\x3b=1,\\x3d2+3,3,string,9,escaped\n")
        output = []
        RecordWriter(.dumpCSV(isHex: false), shard: 3)
            .append(key: Array("-5-1".utf8), value: Array("-5.5".utf8), expiry: nil, to: &output)
        #expect(String(decoding: output, as: UTF8.self) == "\\x2d5-1,-5.5,3,string,,escaped\n")
    }

    @Test func standaloneDumpsSelectEachDatabase() {
        var selector = DatabaseSelector(isStandalone: true)
        var output: [UInt8] = []
        let names = ["{db0}a", "{db0}", "{db16}b", "c", "{db15}{db1}d"].map { key in
            Array(key.utf8).withUnsafeBytes {
                selector.select($0, in: &output).map { String(decoding: $0, as: UTF8.self) }
            }
        }
        #expect(names == ["a", "", nil, nil, "{db1}d"])
        #expect(output == Array("*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n*2\r\n$6\r\nSELECT\r\n$2\r\n15\r\n".utf8))
        #expect(selector.warning?.hasPrefix("skipped 2 keys") == true)
    }

    @Test func exportedCSVIsTextAndImportsExactly() {
        let values =
            ["=1+1", "'a", "a;=1", "007", "\\x41", " é\r\n\"", "TRUE"].map { Array($0.utf8) }
            + (0...255).map { [UInt8($0)] }
        var output = Array(RecordWriter.Format.exportCSV.header.utf8)
        for value in values { RecordWriter(.exportCSV).append(key: value, value: value, expiry: 9, to: &output) }
        let records = read(output).records
        #expect(
            records.map(\.key) == values && records.map(\.value) == values
                && records.allSatisfy { $0.expiry == .until(9) })
        for row in output.split(separator: 10).dropFirst() {
            let first = Character(Unicode.Scalar(row[row.startIndex + 1]))
            #expect((first.isLetter || first == "'") && !row.contains(0x3B))
        }
    }
}
