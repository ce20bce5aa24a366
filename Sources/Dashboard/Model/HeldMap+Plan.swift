public import FlotillaSharding
public import Keyspace

extension HeldMap {
    /// What groups that join and groups that leave would move, by the controller's own rules, as if moves weren't held.
    /// What waits for a hold to end is not in it.
    public func plan(
        joining: [GroupID: [String]], leaving: [GroupID]
    ) throws(ControllerRefusal) -> Answer.Plan {
        let plan = try PlacementPlan(map, PlacementChange(joining: joining, leaving: leaving))
        return Answer.Plan(
            moves: plan.moves.map { Answer.PlanMove(shardId: $0.shard, from: $0.from, to: $0.to) },
            before: Self.byName(plan.before), after: Self.byName(plan.after))
    }

    private static func byName(_ counts: [GroupID: Int]) -> [String: Int] {
        Dictionary(uniqueKeysWithValues: counts.map { ("\($0)", $1) })
    }
}
