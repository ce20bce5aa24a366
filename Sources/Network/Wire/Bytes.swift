#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

extension Data {
    /// The bytes as an array: what everything but generated code works with.
    public var array: [UInt8] { [UInt8](self) }
}
