internal import Bytes

extension Answer {
    /// `GET /api/keys/items`: one page of a collection.
    package struct ItemPage: Encodable, Sendable {
        private struct Cell: Encodable, Sendable {
            let value: String?
            let valueBase64: String?
            let bytes: Int
            let truncated: Bool

            init(_ content: [UInt8]) {
                let shown = Bytes(beginningOf: content)
                (value, valueBase64) = (shown.text, shown.base64)
                (bytes, truncated) = (content.count, content.count > Bytes.valueBytesMax)
            }
        }

        /// Only a stream entry can exceed the limits. It loses whole field-value pairs.
        private struct Item: Encodable, Sendable {
            private static let cellsMax: Int = 2_002
            private static let bytesMax: Int = 512 << 10

            private(set) var cells: [Cell] = []
            let omittedCells: Int

            init(_ strings: [[UInt8]]) {
                var bytes = 0
                for string in strings.prefix(Self.cellsMax) {
                    if bytes >= Self.bytesMax, cells.count.isMultiple(of: 2) { break }
                    cells.append(Cell(string))
                    bytes += min(string.count, Bytes.valueBytesMax)
                }
                omittedCells = strings.count - cells.count
            }
        }

        private let type: String
        private let elements: Int
        private let version: UInt64
        private let items: [Item]
        private let more: Bool
        @OrNull private var cursorBase64: String?

        /// - Parameter next: the cursor of the next page, or `nil` on the last one.
        package init(type: String, elements: Int, version: UInt64, items: [[[UInt8]]], next: [UInt8]?) {
            (self.type, self.elements, self.version) = (type, elements, version)
            self.items = items.map(Item.init)
            more = next != nil
            cursorBase64 = next?.base64
        }
    }
}
