/// A squarified treemap layout (Bruls, Huizing and van Wijk, 2000).
package enum Treemap {
    package struct Rectangle {
        package var x: Double
        package var y: Double
        package var width: Double
        package var height: Double

        package init(x: Double, y: Double, width: Double, height: Double) {
            (self.x, self.y, self.width, self.height) = (x, y, width, height)
        }
    }

    /// Divides `bounds` in proportion to positive weights. Descending weights give the best aspect ratios.
    package static func layout(_ weights: [Double], in bounds: Rectangle) -> [Rectangle] {
        let scale = bounds.width * bounds.height / weights.reduce(0, +)
        var (areas, free, result) = (weights.map { $0 * scale }[...], bounds, [Rectangle]())
        while !areas.isEmpty {
            let isColumn = free.width >= free.height
            let side = max(1e-9, isColumn ? free.height : free.width)
            var count = 1
            while count < areas.count,
                worstRatio(areas.prefix(count + 1), side) <= worstRatio(areas.prefix(count), side)
            { count += 1 }
            let thickness = areas.prefix(count).reduce(0, +) / side
            var offset = 0.0
            for length in areas.prefix(count).map({ $0 / thickness }) {
                result.append(
                    isColumn
                        ? Rectangle(x: free.x, y: free.y + offset, width: thickness, height: length)
                        : Rectangle(x: free.x + offset, y: free.y, width: length, height: thickness))
                offset += length
            }
            if isColumn {
                (free.x, free.width) = (free.x + thickness, free.width - thickness)
            } else {
                (free.y, free.height) = (free.y + thickness, free.height - thickness)
            }
            areas.removeFirst(count)
        }
        return result
    }

    private static func worstRatio(_ row: ArraySlice<Double>, _ side: Double) -> Double {
        let thickness = row.reduce(0, +) / side
        return row.map { $0 / (thickness * thickness) }.reduce(1) { max($0, $1, 1 / $1) }
    }
}
