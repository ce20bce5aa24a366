extension CommandRefusal {
    /// - Parameter limit: a number with its unit.
    package static func scriptLimit(_ limit: String) -> CommandRefusal {
        CommandRefusal(message: "the script exceeded the limit of \(limit); split its work into several requests")
    }
}
