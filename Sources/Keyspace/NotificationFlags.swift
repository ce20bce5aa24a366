/// Redis's `notify-keyspace-events`: classes of events, and the kinds of channel that carry them.
public struct NotificationFlags: OptionSet, Sendable, CustomStringConvertible {
    package static let settingName: String = "notify-keyspace-events"
    /// By bit, in the order in which Redis prints them. The shard map stores the bits.
    private static let letters: [UInt8] = Array("g$lshzxetdnKEm".utf8)

    package static var generic: Self { Self(rawValue: 1 << 0) }
    package static var string: Self { Self(rawValue: 1 << 1) }
    package static var list: Self { Self(rawValue: 1 << 2) }
    package static var set: Self { Self(rawValue: 1 << 3) }
    package static var hash: Self { Self(rawValue: 1 << 4) }
    package static var sortedSet: Self { Self(rawValue: 1 << 5) }
    package static var expired: Self { Self(rawValue: 1 << 6) }
    package static var stream: Self { Self(rawValue: 1 << 8) }
    package static var newKey: Self { Self(rawValue: 1 << 10) }
    package static var keyspace: Self { Self(rawValue: 1 << 11) }
    package static var keyevent: Self { Self(rawValue: 1 << 12) }
    package static var channels: Self { keyspace.union(keyevent) }
    /// The alias `A`.
    private static var all: Self { Self(rawValue: 1 << 10 - 1) }

    public let rawValue: UInt32

    public init(rawValue: UInt32) { self.rawValue = rawValue }

    /// Returns `nil` for an unknown letter.
    package init?(letters: some Sequence<UInt8>) {
        var bits: UInt32 = 0
        for letter in letters {
            if let bit = Self.letters.firstIndex(of: letter) {
                bits |= 1 << UInt32(bit)
            } else if letter == UInt8(ascii: "A") {
                bits |= Self.all.rawValue
            } else {
                return nil
            }
        }
        rawValue = bits
    }

    /// Empty unless both a class and a kind of channel are set.
    package var effective: Self { isDisjoint(with: .channels) || isSubset(of: .channels) ? [] : self }

    public var description: String {
        let rest = contains(.all) ? subtracting(.all) : self
        let letters = Self.letters.enumerated().filter { rest.rawValue >> UInt32($0.offset) & 1 == 1 }
        return (contains(.all) ? "A" : "") + String(decoding: letters.map { $0.element }, as: UTF8.self)
    }
}

/// A change of a key, under the name that Redis gives it.
package struct KeyspaceEvent: Sendable, Equatable {
    package let name: String
    /// As stored, with its database prefix.
    package let key: [UInt8]
    /// Its class. Apply adds the enabled kinds of channel.
    package var flags: NotificationFlags

    package init(_ name: String, _ flags: NotificationFlags, key: [UInt8]) {
        (self.name, self.flags, self.key) = (name, flags, key)
    }

    /// An estimate of its size in a queue.
    package var bytes: Int { key.count + 96 }
}
