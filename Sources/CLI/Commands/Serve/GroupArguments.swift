import ArgumentParser
import FlotillaCommandSupport
internal import Keyspace

/// Reads GID=HOST:PORT,…, as often as it is given.
func groupAddresses(_ texts: [String]) throws -> [GroupID: [String]] {
    var groups: [GroupID: [String]] = [:]
    for text in texts {
        let parts = text.split(separator: "=", maxSplits: 1)
        guard parts.count == 2, let gid = GroupID(argument: String(parts[0])), gid != .none else {
            throw ValidationError("\"\(text)\" is not GID=HOST:PORT,HOST:PORT,… with a GID above 0.")
        }
        if groups[gid] != nil { throw ValidationError("Group \(gid) is named twice.") }
        groups[gid] = try addressList(parts[1], "group \(gid)")
    }
    return groups
}

/// Reads GID=WEIGHT, as often as it is given.
func groupWeights(_ texts: [String]) throws(ValidationError) -> [GroupID: GroupWeight] {
    var weights: [GroupID: GroupWeight] = [:]
    for text in texts {
        let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2, let gid = GroupID(argument: String(parts[0])), gid != .none else {
            throw ValidationError("\"\(text)\" is not GID=WEIGHT with a GID above 0.")
        }
        guard let weight = GroupWeight(parts[1]) else {
            throw ValidationError(
                "A weight is 0 to \(GroupWeight.max), with at most three decimal places, not \"\(parts[1])\".")
        }
        if weights.updateValue(weight, forKey: gid) != nil { throw ValidationError("Group \(gid) is named twice.") }
    }
    return weights
}
