// What the fault tests do to engines in a process of its own, because it ends badly or may:
//
//   test-tool engine write  ENGINE DIRECTORY SEED            numbered batches until it is killed
//   test-tool engine record ENGINE DIRECTORY SEED BATCHES    as many, with everything else that writers do
//   test-tool engine reopen ENGINE DIRECTORY SEED            promises all that a killed writer's engine shows
//   test-tool engine check  ENGINE DIRECTORY SEED PROMISES   looks at what they left, and goes on
//   test-tool engine fill   ENGINE DIRECTORY SEED BALLAST    writes until the disk is full, makes room, goes on
//   test-tool engine tight  ENGINE DIRECTORY SEED            compacts with little free space
//   test-tool engine make   ENGINE DIRECTORY SEED clean|kill known content, closed or killed
//   test-tool engine read   ENGINE DIRECTORY SEED            reads known content out of damaged files
//
// Writers say on standard output what is durable from then on (`Promises`). The others answer with one line.

import EngineConformance
import Engines
import FlotillaEngineFixtures
import Foundation

func runEngineCommand(_ arguments: [String]) throws {
    guard arguments.count >= 4, let kind = EngineName(rawValue: arguments[1]), let seed = UInt64(arguments[3]) else {
        FileHandle.standardError.write(Data("usage: test-tool engine VERB ENGINE DIRECTORY SEED [MORE]\n".utf8))
        exit(64)
    }
    let directory = arguments[2]
    let argument = arguments.count > 4 ? arguments[4] : ""
    if try runCrashChild(arguments[0], kind, directory, seed: seed, argument) { return }

    switch (arguments[0], argument) {
    case ("fill", let ballast): say(fill(kind, directory, seed: seed, ballast: ballast))
    case ("tight", _):
        var test = try TightCompaction(kind, directory, seed: seed)
        try test.run()
    case ("make", let ending): try KnownContent(seed: seed).make(kind, directory, killed: ending == "kill")
    case ("read", _): say(readDamaged(kind, directory, seed: seed))
    default: exit(64)
    }
}
