internal import Bytes
package import Client
package import FlotillaDataModel
internal import FlotillaSystem
internal import FoundationEssentials
internal import Keyspace

/// A file of records that has been checked as a whole, and can be written to a cluster.
package struct FileImport {
    /// Records are written in windows, one after the other. A window holds each key once.
    private static let windowKeys: Int = 8_192
    private static let windowBytes: Int = 8 << 20
    /// A larger file is parsed again instead, so that it does not fill /tmp.
    private static let spoolBytesMax: Int = 1 << 30

    package private(set) var total: Int = 0
    /// The records whose key in the file begins with `{dbN}`.
    package private(set) var tagged: Int = 0
    private let file: String
    private let database: RedisDatabase
    private let isHex: Bool?
    private let input: ImportFile
    private var spool: RecordSpool?

    /// - Parameter keepsRecords: `false` if `load` will not follow.
    package init(_ file: String, into database: RedisDatabase, isHex: Bool?, keepsRecords: Bool) throws(ImportError) {
        (self.file, self.database, self.isHex) = (file, database, isHex)
        do throws(ImportError) {
            input = try ImportFile(file)
            if keepsRecords { spool = input.canBeReadAgain ? try? RecordSpool() : try RecordSpool() }
        } catch { throw ImportError("\(file): \(error.cause)") }
        try check()
    }

    private mutating func check() throws(ImportError) {
        // A file that can be read again does not depend on the spool.
        func keep(_ write: (RecordSpool) throws(ImportError) -> Void) throws(ImportError) {
            guard let open = spool else { return }
            guard input.canBeReadAgain else { return try write(open) }
            if (try? write(open)) == nil || open.bytes > Self.spoolBytesMax { spool = nil }
        }
        var reader: RecordReader = RecordReader(input.lines(), isHex: isHex, database: database)
        var totals = TotalsRow()
        let bar: TerminalBar = TerminalBar()
        do throws(ImportError) {
            defer { bar.clear() }
            while let record = try reader.next() {
                try keep { (spool) throws(ImportError) in try spool.append(record) }
                total += 1
                let key = database.clientKey(record.key)
                if key.withUnsafeBytes(RedisDatabase.holding) != nil { tagged += 1 }
                totals.add(key: key, value: record.value)
                if total % Self.windowKeys == 0 { bar.show(0, of: 0, "checked \(counted(total, "record"))") }
            }
            try keep { (spool) throws(ImportError) in try spool.finish() }
        } catch {
            throw ImportError("\(file), line \(reader.line): \(error.cause); nothing was written")
        }
        for line in reader.titleLines { note("flotilla: skipping line \(line), which is above the header") }
        if let key = totals.key {
            note(
                "flotilla: warning: the last row, \(key.debugDescription), is the sum of the other values, and is "
                    + "imported as a key; if it is a spreadsheet's total, remove the row, or delete the key afterwards")
        }
        if reader.isOldDump {
            let effect =
                isHex == true
                ? "" : " and writes a byte as \\xNN; to read cells literally, rename the column shard to Shard"
            note("flotilla: the header is that of an old `snapshot dump`, which has no TTLs\(effect)")
        }
    }

    /// Reads each window while the previous one is written. Returns the number of expired records.
    package func load(with client: FlotillaClient) async throws -> Int {
        var reader = RecordReader(input.lines(), isHex: isHex, database: database)
        var (count, written, expired) = (0, 0, 0)
        func nextWindow() throws(ImportError) -> [[TransferRecord]] {
            let now = UInt64(Date().timeIntervalSince1970 * 1_000)
            var (keys, window, bytes) = (KeyTable(), [[TransferRecord]](), 0)
            while count < total, window.count < Self.windowKeys, bytes < Self.windowBytes {
                let next = if let spool { try spool.next() } else { try reader.next() }
                guard let record = next else { throw ImportError("it has become shorter") }
                (count, bytes) = (count + 1, bytes + (record.collection?.bytes ?? record.value.count))
                if case .until(let end) = record.expiry, end <= now {
                    expired += 1
                    continue
                }
                let (position, isNew) = keys.insert(record.key)
                if isNew { window.append([]) }
                if record.collection?.isContinuation != true { window[position] = [] }
                window[position].append(record)
            }
            return window
        }
        let bar = TerminalBar()
        do {
            defer { bar.clear() }
            var next = try nextWindow()
            while written < total {
                let (window, end) = (next, count)
                async let incomplete = client.write(window)
                next = try nextWindow()
                for position in try await incomplete {
                    let name = String(decoding: database.clientKey(window[position][0].key), as: UTF8.self)
                        .debugDescription
                    note("flotilla: warning: skipped part of \(name), which expired or was deleted during the import")
                }
                written = end
                bar.show(UInt64(written), of: UInt64(total), "imported \(written) of \(counted(total, "record"))")
            }
        } catch {
            note(
                "flotilla: the import stopped after at least \(written) of \(counted(total, "record")); it is safe to repeat"
            )
            guard let error = error as? ImportError else { throw error }
            throw ImportError("\(file)\(spool == nil ? " changed during the import" : ""): \(error.cause)")
        }
        await client.shutdown()
        return expired
    }
}
