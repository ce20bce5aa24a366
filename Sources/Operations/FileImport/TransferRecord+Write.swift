internal import Client
internal import FlotillaDataModel
internal import Keyspace

extension TransferRecord {
    fileprivate var transaction: Transaction {
        collection?.transaction(for: key, expiry: expiry) ?? Transaction([KeyStep(key, .set(value: value, expiry))])
    }
}

extension FlotillaClient {
    /// Writes distinct keys, each as a list of records that take effect in order.
    ///
    /// - Returns: the positions of the collections that ceased to exist between two of their records.
    func write(_ keys: [[TransferRecord]]) async throws(ClientError) -> [Int] {
        var (pending, incomplete, part) = (keys.indices.filter { !keys[$0].isEmpty }, [Int](), 0)
        while !pending.isEmpty {
            let (outcomes, error) = await execute(each: pending.map { keys[$0][part].transaction })
            if let error { throw error }
            part += 1
            for (index, outcome) in zip(exchange(&pending, with: []), outcomes) {
                if outcome?.isCarriedOut != true {
                    incomplete.append(index)
                } else if part < keys[index].count {
                    pending.append(index)
                }
            }
        }
        return incomplete
    }
}
