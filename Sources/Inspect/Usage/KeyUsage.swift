/// A number of keys, and the bytes of their names, values and elements. A difference can be negative.
package struct KeyUsage: AdditiveArithmetic, Encodable, Sendable {
    package static var zero: KeyUsage { KeyUsage(keys: 0, bytes: 0) }

    package var keys: Int
    package var bytes: Int

    package init(keys: Int, bytes: Int) { (self.keys, self.bytes) = (keys, bytes) }

    package static func + (a: Self, b: Self) -> Self { Self(keys: a.keys + b.keys, bytes: a.bytes + b.bytes) }
    package static func - (a: Self, b: Self) -> Self { Self(keys: a.keys - b.keys, bytes: a.bytes - b.bytes) }
}
