import FlotillaClientCommands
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
        "key,value,ttl\na,\"1,\"\"😀\",5\nb,C:\\x64,\n",
        "\u{feff}Users;;\r\n;;\r\nKEY;Value;TTL\r\na;\"1,\"\"😀\";5\r\n;;\r\n\r\nb;C:\\x64;",
        "ttl\tvalue\tkey\t\r5\t1,\"😀\ta\t\r\tC:\\x64\tb\t\r",
        #"{"key":"a","value":"1,\"😀","ttl":5}"# + "\r\n\n" + #"{"keyBase64":"Yg==","Value":"C:\\x64","ttl":null}"#,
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
        ("key, value\na, 1", "2: a cell begins"),
        ("key,value,endMs\na,1,1.79E+12", "2: endMs is"), ("key,value\n,1", "2: the key is empty"),
        ("key,value,shard\n61,62,0", "2: all keys"),
        (#"{"key":"a","value":1}"#, "1: value has"), (#"{"key":"a","#, "1: invalid JSON"),
        (#"{"key":"a","type":"hash","items":[["f"]]}"#, "1: cannot add an item"),
        (#"{"key":"a","type":"zset","items":[["m","x"]]}"#, "1: cannot add an item"),
        (#"{"key":"a","type":"list+","items":[["x"]]}"#, "1: a list+ record"),
        (#"{"key":"a","items":[["x"]]}"#, "1: the type"),
        ("key,value,type\na,b,set\n", "2: a collection's items"),
        ("key,value,endMs,encoding\na,b", "2: the encoding"),
    ])
    func errorsNameTheLineAndTheCause(text: String, expected: String) {
        #expect(read(Array(text.utf8)).error.hasPrefix(expected))
    }

    @Test func exportedCSVIsTextAndImportsExactly() {
        let values =
            ["=1+1", "'a", "a;=1", "007", "\\x41", " é\r\n\"", "TRUE"].map { Array($0.utf8) }
            + (0...255).map { [UInt8($0)] }
        var output = Array(CSV.header.utf8)
        for value in values { CSV.appendRow(key: value, value: value, expiry: 9, to: &output) }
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
