package enum AuthLimits {
    /// Also the limit of a certificate's common name.
    package static let nameBytesMax: Int = 64
    package static let passwordBytesMax: Int = 512
    package static let prefixBytesMax: Int = 256
    package static let rolesPerUserMax: Int = 32
    package static let grantsPerRoleMax: Int = 128
    /// All users and roles are one row and one log entry.
    package static let policyBytesMax: Int = 256 << 10
    /// A connection that has not authenticated by then is closed.
    package static let loginSeconds: Int64 = 10
}
