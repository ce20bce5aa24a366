extension StringProtocol {
    /// Without blanks and ends of lines at both ends.
    public var trimmed: String { trimmed(of: \.isWhitespace) }

    /// Without blanks at both ends. An end of a line isn't what somebody types by habit.
    public var withoutBlanks: String { trimmed(of: { $0.isWhitespace && !$0.isNewline }) }

    private func trimmed(of isBlank: (Character) -> Bool) -> String {
        let start = drop(while: isBlank)
        return String(start.prefix(upTo: start.lastIndex { !isBlank($0) }.map(start.index(after:)) ?? start.startIndex))
    }
}
