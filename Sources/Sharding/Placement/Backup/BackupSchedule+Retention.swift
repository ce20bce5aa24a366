extension BackupSchedule.Settings {
    private static let dayMilliseconds: UInt64 = 86_400_000

    /// The newest backups, and the last one of each of the newest days and weeks that have any.
    /// Days are in UTC, and weeks begin on Monday.
    fileprivate func retained(among runs: [BackupSchedule.Run]) -> Set<UInt64> {
        var numbers = Set(runs.suffix(keep).map(\.number))
        // Day 0 was a Thursday.
        for (count, days, offset) in [(keepDaily, 1, 0), (keepWeekly, 7, 3)] as [(Int?, UInt64, UInt64)] {
            var periods: Set<UInt64> = []
            for run in runs.reversed() where periods.count < count ?? 0 {
                if periods.insert((run.startedAt / Self.dayMilliseconds + offset) / days).inserted {
                    numbers.insert(run.number)
                }
            }
        }
        return numbers
    }
}

extension BackupSchedule {
    /// A missing or damaged backup takes the place of no other.
    package var kept: [Run] {
        let numbers = settings.retained(among: usable)
        return backups.filter { numbers.contains($0.number) }
    }

    /// A missing or damaged backup stays listed for as long as it would have been kept, because it may come back.
    package var expiring: [Run] {
        let (kept, listed) = (settings.retained(among: usable), settings.retained(among: backups))
        guard !kept.isEmpty else { return [] }
        return backups.filter { !kept.contains($0.number) && ($0.isUsable || !listed.contains($0.number)) }
    }

    /// The only place where backups expire. Call it after a verification.
    mutating func expire() {
        guard kept.allSatisfy({ $0.readBackID == nil }) else { return }
        let expired = expiring
        let numbers = Set(expired.map(\.number))
        obsolete += expired
        backups.removeAll { numbers.contains($0.number) }
    }
}
