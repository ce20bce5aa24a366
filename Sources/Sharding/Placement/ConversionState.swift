/// The directories of a replica whose engine is converted. They alone decide the next step, also after a crash.
///
///     step             original   copy       old
///                      active     absent
///     convert          active     inactive
///                      moved      inactive
///     (activateCopy)   moved      active
///     setAside         absent     active     exists
///     install          active     absent     exists
///     deleteOld        active     absent
package struct ConversionState: Sendable, Equatable {
    package enum Directory: Sendable, CaseIterable {
        case absent
        /// It has no identity file.
        case incomplete
        /// It is complete, but no node may run on it.
        case inactive
        case active
        /// It has passed its identity to its copy.
        case moved
    }

    package enum Step: Sendable {
        case deleteCopy, convert, activateCopy, setAside, install, deleteOld
        /// Neither directory holds the replica. Nothing is deleted.
        case fail
    }

    package var original: Directory
    package var copy: Directory
    package var hasOld: Bool

    package init(original: Directory = .active, copy: Directory = .absent, hasOld: Bool = false) {
        (self.original, self.copy, self.hasOld) = (original, copy, hasOld)
    }

    /// Returns `nil` once the replica may start.
    ///
    /// - Parameter converts: the original has another engine than the requested one.
    package func next(converts: Bool) -> Step? {
        switch (original, copy) {
        case (.active, .absent): hasOld ? .deleteOld : converts ? .convert : nil
        case (.active, _): .deleteCopy
        case (.moved, .inactive): .activateCopy
        case (.absent, .active): .install
        case (.moved, .active), (.incomplete, .active): .setAside
        default: .fail
        }
    }
}
