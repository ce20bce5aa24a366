#if LMDB
    internal import FlotillaCLMDB

    extension LMDBTransaction {
        /// Applies an operation to a family's own database or to its long keys. A dropped family is skipped.
        @inline(__always)
        func apply(
            _ kind: WriteBatch.Kind, _ family: FamilyID, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer,
            in families: FamilyMap<MDB_dbi>, flags: UInt32 = 0
        ) throws(EngineError) {
            guard let database = families[family] else { return }
            switch kind {
            case .put where key.count <= LMDBLongKeys.nativeBytesMax: try put(database, key, value, flags: flags)
            case .delete where key.count <= LMDBLongKeys.nativeBytesMax: try delete(database, key)
            case .put:
                guard let longKeys = LMDBLongKeys(of: family, self, families) else {
                    throw .corruption(place: "\(path): the database of long keys is missing")
                }
                try longKeys.put(key, value)
            case .delete: try LMDBLongKeys(of: family, self, families)?.delete(key)
            case .deleteRange, .deleteToEnd:
                let upper = kind == .deleteRange ? value : nil
                try deleteRange(database, key, upper)
                try LMDBLongKeys(of: family, self, families)?.deleteRange(key, upper)
            }
        }

        /// A row's value with its checksum. It is valid until the transaction's next write.
        @inline(__always)
        func record(_ database: MDB_dbi, _ key: [UInt8]) throws(EngineError) -> UnsafeRawBufferPointer? {
            var record = MDB_val()
            let code = key.withUnsafeBytes { bytes in
                var key = MDB_val(bytes)
                return mdb_get(raw, database, &key, &record)
            }
            if code == MDB_NOTFOUND { return nil }
            try lmdbCheck(code, "\(path): get")
            return record.buffer
        }

        /// The same, verified and without the checksum.
        @inline(__always)
        func value(_ database: MDB_dbi, _ key: [UInt8]) throws(EngineError) -> UnsafeRawBufferPointer? {
            guard let record = try record(database, key) else { return nil }
            LMDBPrefetch.willRead(record)
            guard let value = key.withUnsafeBytes({ RecordCheck.open($0, record) }) else {
                throw .corruption(place: "the value of key \(describe(key)) fails its checksum")
            }
            return value
        }

        func openCursor(_ database: MDB_dbi) throws(EngineError) -> OpaquePointer {
            var cursor: OpaquePointer?
            try lmdbCheck(mdb_cursor_open(raw, database, &cursor), "\(path): cursor")
            guard let cursor else { throw .closed }
            return cursor
        }

        func hasRow(_ database: MDB_dbi, prefix: [UInt8]) throws(EngineError) -> Bool {
            let cursor = try openCursor(database)
            defer { mdb_cursor_close(cursor) }
            return try seek(cursor, toPrefix: prefix) != nil
        }

        /// Deletes the first rows with a prefix, up to a number of rows or bytes.
        func deleteFirst(_ database: MDB_dbi, prefix: [UInt8] = [], rows: Int, bytes: Int) throws(EngineError) {
            let cursor = try openCursor(database)
            defer { mdb_cursor_close(cursor) }
            var (rowsLeft, bytesLeft) = (rows, bytes)
            while rowsLeft > 0, bytesLeft > 0, let size = try seek(cursor, toPrefix: prefix) {
                try lmdbCheck(mdb_cursor_del(cursor, 0), "\(path): drop")
                (rowsLeft, bytesLeft) = (rowsLeft - 1, bytesLeft - size)
            }
        }

        /// Returns the size of the first row with the prefix.
        private func seek(_ cursor: OpaquePointer, toPrefix prefix: [UInt8]) throws(EngineError) -> Int? {
            try prefix.withBytes { (prefix) throws(EngineError) in
                var (key, value) = (MDB_val(prefix), MDB_val())
                let code = mdb_cursor_get(cursor, &key, &value, prefix.isEmpty ? MDB_FIRST : MDB_SET_RANGE)
                if code == MDB_NOTFOUND { return nil }
                try lmdbCheck(code, "\(path): cursor")
                return key.buffer.starts(with: prefix) ? key.mv_size + value.mv_size : nil
            }
        }
    }

    extension [UInt8] {
        /// `withUnsafeBytes` with a typed error.
        func withBytes<Result>(_ body: (UnsafeRawBufferPointer) throws(EngineError) -> Result) throws(EngineError)
            -> Result
        {
            try withUnsafeBufferPointer { (bytes) throws(EngineError) in try body(UnsafeRawBufferPointer(bytes)) }
        }
    }
#endif
