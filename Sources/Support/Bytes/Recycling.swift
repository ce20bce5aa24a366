extension Array {
    /// Empties it for the next round. It keeps its room, unless a burst has made that more than so many bytes.
    @inlinable public mutating func recycle(bytesMax: Int = 64 << 10) {
        removeAll(keepingCapacity: capacity * MemoryLayout<Element>.stride <= bytesMax)
    }
}
