package import Client
package import FlotillaBackup
package import FlotillaPlacement
internal import FlotillaSystem
internal import FlotillaTransfer
internal import Keyspace

/// The backups at one location, as this machine and the hosts list them.
package struct BackupFinder {
    package struct Found {
        package var backup: StoredBackup
        /// The address of a host that can read it; `nil` for this machine.
        package var host: String?
    }

    /// With a location, the commands also work without a cluster.
    private static let optionalClusterTimeout: Duration = .seconds(2)

    package let location: BackupLocation
    /// Oldest first within each cluster.
    package private(set) var found: [Found] = []
    package private(set) var registry: HostRegistry?
    private let cluster: ClusterProbe
    private let isDefault: Bool

    package init(_ given: BackupLocation?, _ cluster: ClusterProbe) async throws {
        (self.cluster, isDefault) = (cluster, given == nil)
        var (problems, isListed, listing) = ([String](), false, HostListing?.none)
        if let given {
            location = given
            do {
                found = try given.store(BackupStaging()).list().map { Found(backup: $0) }
                isListed = true
            } catch { problems.append("this machine: \(error)") }
            let controller = ControllerClient(
                endpoints: cluster.addresses, deadline: Self.optionalClusterTimeout, security: cluster.security)
            listing = try? await controller.hosts()
        } else {
            listing = try await cluster.makeController().managedHosts()
            guard let target = listing?.registry.backup?.settings.target else {
                throw ClientError(
                    .failedPrecondition,
                    "there is no backup schedule; give a location, or run `flotilla backup schedule`")
            }
            location = target
        }
        registry = listing?.registry
        guard found.first?.backup.location != location else { return }
        var responses = await listing?.ask(BackupTask(.list, at: location), cluster) ?? []
        // Other clusters' directories may be unreadable, or too many to list.
        let listed = Set(responses.flatMap { $0.response.backups ?? [] }.map(\.location))
        if isDefault, let listing, !listed.isSuperset(of: scheduled.map(\.location)) {
            let own = try location.appending(listing.registry.backupDirectoryName)
            responses += await listing.ask(BackupTask(.list, at: own), cluster).filter { $0.response.problem == nil }
        }
        // Where a host has responded, this machine is not expected to have access.
        if !responses.isEmpty { problems = [] }
        for (host, response) in responses {
            if let problem = response.problem { problems.append("\(host): \(problem)") }
            isListed = isListed || response.backups != nil
            for backup in response.backups ?? [] { add(Found(backup: backup, host: host)) }
        }
        guard isListed else {
            throw BackupError(
                "cannot list \(location): \(problems.first ?? "no host responds; they need release 0.4.0 or later")")
        }
        for problem in problems { cluster.warn(TerminalText.line("warning: \(problem)")) }
        found.sort { Self.order(of: $0.backup.location) < Self.order(of: $1.backup.location) }
    }

    package static func order(of location: BackupLocation) -> (String, UInt64) {
        ((try? location.parent())?.description ?? "", BackupLayout.number(of: location.name) ?? 0)
    }

    private mutating func add(_ new: Found) {
        guard let index = found.firstIndex(where: { $0.backup.location == new.backup.location }) else {
            return found.append(new)
        }
        if !found[index].backup.hasFiles { found[index] = new }
    }

    /// The schedule's backups at or below the location.
    package var scheduled: [(location: BackupLocation, run: BackupSchedule.Run)] {
        (registry?.backup?.backups ?? []).compactMap { run in
            guard let place = try? registry?.location(of: run), "\(place)/".hasPrefix("\(location)/") else {
                return nil
            }
            return (place, run)
        }
    }

    /// The named backup, or the newest of this cluster. It never falls back to an older one.
    ///
    /// - Parameter mayBeMissing: takes the newest that has its files instead.
    package func newest(mayBeMissing: Bool = false) throws -> Found {
        let (found, scheduled) = mayBeMissing ? (found.filter(\.backup.hasFiles), []) : (found, scheduled)
        let own = found.filter { (try? $0.backup.location.parent())?.name == registry?.backupDirectoryName }
        if isDefault, own.isEmpty, scheduled.isEmpty,
            let others = BackupLayout.choices(among: found.map(\.backup.location))
        {
            throw BackupError(
                "this cluster has no backup at \(location); to use another cluster's, name one of these: \(others)")
        }
        let locations = (own.isEmpty && scheduled.isEmpty ? found : own).map(\.backup.location)
        let chosen: BackupLocation?
        do { chosen = try BackupLayout.choose(from: locations + scheduled.map(\.location)) } catch {
            throw BackupError(error.message)
        }
        guard let chosen else { throw BackupError("there is no backup at \(location)") }
        guard let newest = found.first(where: { $0.backup.location == chosen && $0.backup.hasFiles }) else {
            let damaged = Set(scheduled.filter { $0.run.damage != nil }.map(\.location))
            let present = found.filter(\.backup.hasFiles).map(\.backup.location)
            let choices = BackupLayout.choices(among: present.filter { !damaged.contains($0) })
            throw BackupError(
                "no running host finds the backup \(chosen) with its MANIFEST.json and SEAL"
                    + (choices.map { "; name one of these: \($0)" } ?? ""))
        }
        return newest
    }

    /// Reads the backup from its target, and records the result in the schedule.
    package func verify(_ found: Found) async throws -> BackupVerdict {
        let location = found.backup.location
        // A host takes its own lease. Without one, the worst outcome is a report of missing files.
        let lease = found.host == nil ? try? ReaderLease.take(on: location.description) : nil
        defer { lease?.end() }
        let result =
            if let host = found.host { try await self.run(.verify, on: host, at: location).verdict } else {
                try location.store(BackupStaging()).verify()
            }
        guard let verdict = result else { throw BackupError("the host has sent no result") }
        if let run = scheduled.first(where: { $0.location == location })?.run, run.damage != verdict.damage {
            do {
                try await cluster.makeController().change(
                    .backup(.readBack(number: run.number, id: nil, damage: verdict.damage)))
            } catch { cluster.warn("warning: the schedule has not recorded the result: \(error.message)") }
        }
        return verdict
    }

    /// The archived logs beside these backups, each read where its newest backup was found.
    package func logs(beside backups: [Found], verifies: Bool) async throws -> [LogReport] {
        let readers = try Dictionary(backups.map { (try $0.backup.location.parent(), $0.host) }) { $1 }
        var reports: [LogReport] = []
        for (directory, host) in readers.sorted(by: { $0.key.description < $1.key.description })
        where directory.name.hasPrefix(BackupLayout.clusterPrefix) {
            do {
                if let host {
                    reports += try await [run(.reportLog(verifies: verifies), on: host, at: directory).log].compactMap(
                        \.self)
                } else {
                    let log = try ArchivedLog(in: directory, BackupStaging())
                    reports.append(try verifies ? log.verify() : log.report)
                }
            } catch let error as ClientError where error.code == .invalidArgument {
                // The host runs a release without an archived log.
            } catch  where !verifies {
                cluster.warn(TerminalText.line("warning: cannot read the archived log in \(directory): \(error)"))
            }
        }
        return reports.filter { $0.segments > 0 }
    }

    /// Runs a task on one host.
    package func run(_ action: BackupTask.Action, on host: String, at location: BackupLocation) async throws
        -> BackupTask.Response
    {
        let response = try await BackupTask(action, at: location).send(to: host, by: cluster.makeStatusClient())
        if let problem = response.problem { throw BackupError(TerminalText.line("\(host): \(problem)")) }
        return response
    }
}

extension ControllerClient {
    package func managedHosts() async throws(ClientError) -> HostListing {
        if let listing = try await hosts() { return listing }
        throw ClientError(
            .failedPrecondition,
            "scheduled backups need hosts that run `flotilla start`; use `flotilla backup create --out DIR` instead")
    }
}

extension HostListing {
    package var runningHosts: [String] {
        overview.hosts.filter { $0.status != .down && $0.status != .dead }.map(\.address)
    }

    /// Sends a task to every running host, and leaves out those that do not respond.
    package func ask(_ task: BackupTask, _ cluster: ClusterProbe) async -> [(
        host: String, response: BackupTask.Response
    )] {
        let client = cluster.makeStatusClient()
        let responses = await runningHosts.concurrentMap { host -> (String, BackupTask.Response)? in
            do { return (host, try await task.send(to: host, by: client)) } catch let error as ClientError
                where error.code != .unavailable
            {
                return (host, BackupTask.Response(problem: error.message))
            } catch { return nil }
        }
        return responses.compactMap(\.self).sorted { $0.0 < $1.0 }
    }
}
