// test-tool durability [--rounds N] [--engines a,b] [--seed S] [--only kill|power|damage|drop]
//
// The long runs behind scripts/check durability: N kills, about 4 N power cuts and 4 N damaged copies for each engine;
// then N / 2 cycles of filling and dropping a shard of 64 MiB.

import EngineConformance
import Engines
import FlotillaCommandSupport
import FlotillaEngineFixtures
import FlotillaSystem
import Foundation

func runDurability(_ arguments: [String]) throws {
    var rounds = 200
    var seed: UInt64 = 1
    var engines = EngineName.durable
    var only: String?
    var arguments = arguments
    while let option = arguments.first {
        let value = arguments.dropFirst().first ?? ""
        switch option {
        case "--rounds": rounds = Int(value) ?? 0
        case "--seed": seed = UInt64(value) ?? 1
        case "--engines": engines = value.split(separator: ",").compactMap { EngineName(rawValue: String($0)) }
        case "--only": only = value
        default: rounds = 0
        }
        arguments = Array(arguments.dropFirst(2))
    }
    guard rounds > 0, !engines.isEmpty, only.map({ ["kill", "power", "damage", "drop"].contains($0) }) ?? true else {
        FileHandle.standardError.write(
            Data(
                "usage: durability [--rounds N] [--engines rocksdb,lmdb,sqlite] [--seed S] [--only kill|power|damage|drop]\n"
                    .utf8))
        exit(64)
    }

    var isWell = true
    func fail(_ line: String) {
        isWell = false
        note(line)
    }
    for kind in engines {
        if only == nil || only == "kill" {
            ProcessKillCampaign(kind, in: .testTool).summarize(rounds: rounds, onFailure: fail)
        }
        if only == nil || only == "power" {
            try PowerCutCampaign(kind, in: .testTool).summarize(rounds: rounds, seed: seed, onFailure: fail)
        }
        if only == nil || only == "damage" {
            let report = try DamageCampaign(kind, seed: seed).run(flips: 2 * rounds)
            for one in report.cases where one.verdict > .refused { note(one.description) }
            isWell = isWell && report.cases.allSatisfy { $0.verdict <= .refused }
            for row in report.table { note(row) }
            say("\(kind) damage: \(report.summary)")
        }
        if only == nil || only == "drop" {
            let cycles = max(4, rounds / 2)
            let sizes = try DropCampaign(kind, shardBytes: 64 << 20).run(cycles: cycles)
            // RocksDB removes files in its own time: one size says less than the highest of a few.
            let (first, last) = (sizes.prefix(3).reduce(0, max) >> 20, sizes.suffix(3).reduce(0, max) >> 20)
            isWell = isWell && Double(last) <= 1.5 * Double(first)
            say(
                "\(kind) drop: \(cycles) cycles of 64 MiB, at most \(first) MiB after one of the first three, \(last) MiB after one of the last three"
            )
        }
    }
    exit(isWell ? 0 : 1)
}
