/// The area of a search, and the score ranges that cover it.
struct GeoArea {
    /// Lengths are in meters. They are not negative, but may be infinite.
    enum Shape {
        case circle(radius: Double)
        case box(width: Double, height: Double)
    }

    /// More cells fit the area more closely, but each may cost a seek.
    private static let cellsMax: Int = 16
    /// Widens the bounds by more than any rounding error, in degrees.
    private static let margin: Double = 1e-5

    let center: GeoPoint
    let shape: Shape

    /// The distance from the center in meters, or `nil` for a point outside the area.
    func distance(to point: GeoPoint) -> Double? {
        switch shape {
        case .circle(let radius):
            let distance = center.distance(to: point)
            return distance <= radius ? distance : nil
        case .box(let width, let height):
            // The width is measured at the point's latitude.
            var onMeridian = point
            onMeridian.longitude = center.longitude
            let isInside =
                center.northSouthDistance(to: point) <= height / 2 && point.distance(to: onMeridian) <= width / 2
            return isInside ? center.distance(to: point) : nil
        }
    }

    /// Disjoint and ascending. They are the cells of the finest grid that covers the area with `cellsMax` cells.
    var scoreRanges: [Range<UInt64>] {
        let (east, north) = extent
        let rows = Self.cells(on: .latitude, around: center.latitude, north)
        // The area may continue beyond the antimeridian.
        let columns = [center.longitude - 360, center.longitude, center.longitude + 360]
            .filter { $0.magnitude - east - Self.margin <= GeoAxis.longitude.limit }
            .map { Self.cells(on: .longitude, around: $0, east) }
        var shift = 1
        func coarse(_ cells: ClosedRange<UInt64>) -> ClosedRange<UInt64> {
            (cells.lowerBound >> shift)...(cells.upperBound >> shift)
        }
        while columns.reduce(0, { $0 + coarse($1).count }) * coarse(rows).count > Self.cellsMax { shift += 1 }
        let codes = columns.flatMap(coarse).flatMap { column in
            coarse(rows).map { GeoPoint.code(column: column, row: $0) }
        }
        var ranges: [Range<UInt64>] = []
        for code in codes.sorted() {
            var start = code << (2 * shift)
            if let last = ranges.last, last.upperBound >= start { start = ranges.removeLast().lowerBound }
            ranges.append(start..<(code + 1) << (2 * shift))
        }
        return ranges
    }

    private static func cells(on axis: GeoAxis, around middle: Double, _ extent: Double) -> ClosedRange<UInt64> {
        axis.cell(of: middle - extent - margin)...axis.cell(of: middle + extent + margin)
    }

    /// The largest differences in longitude and latitude between the center and a point of the area, in degrees.
    private var extent: (east: Double, north: Double) {
        func degrees(_ meters: Double) -> Double { min(180, meters / GeoPoint.earthRadius / GeoPoint.radiansPerDegree) }
        func widened(_ arc: Double, at latitude: Double) -> Double {
            let sine = Trigonometry.sine(arc * GeoPoint.radiansPerDegree) / GeoPoint.scale(at: latitude)
            return Trigonometry.arcsine(sine) / GeoPoint.radiansPerDegree
        }
        switch shape {
        case .circle(let radius):
            let arc = degrees(radius)
            let containsPole = center.latitude.magnitude + arc >= 90
            return (containsPole ? 180 : widened(arc, at: center.latitude), arc)
        case .box(let width, let height):
            let north = degrees(height / 2)
            let widestAt = GeoAxis.latitude.clamp(center.latitude.magnitude + north)
            return (2 * widened(degrees(width / 2) / 2, at: widestAt), north)
        }
    }
}
