package import Keyspace

extension CompactionStatus {
    package init(_ wire: Flotilla_V1_CompactionStatus) {
        self.init()
        id = wire.id
        isRunning = wire.running
        percent = wire.percent
        bytesBefore = wire.bytesBefore
        bytesAfter = wire.bytesAfter
        error = wire.error
        blocksWrites = wire.blocksWrites
    }

    package var wire: Flotilla_V1_CompactionStatus {
        var wire: Flotilla_V1_CompactionStatus = Flotilla_V1_CompactionStatus()
        wire.id = id
        wire.running = isRunning
        wire.percent = percent
        wire.bytesBefore = bytesBefore
        wire.bytesAfter = bytesAfter
        wire.error = error
        wire.blocksWrites = blocksWrites
        return wire
    }
}
