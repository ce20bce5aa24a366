// swift-tools-version: 6.2
//
// The rooms of the house, from the ground up. Arrows point down only; ARCHITECTURE.md draws them all, and
// scripts/arrows checks that manifest, page and code agree:
//
//   C libraries <- Engines <- RaftLog <- RaftHost; Bytes <- RaftLog
//   Identifiers <- Engines, RaftLog, Keyspace
//   Bytes, Telemetry <- Keyspace <- Wire <- Client <- Bench
//   Keyspace <- ClientCore <- Client, Server; Keyspace <- RESP <- Server; Client <- Server
//   Admission <- HTTPService <- Server
//   RaftLog, Keyspace <- Sharding; Sharding, RaftHost, Wire <- Server
//   Sharding <- DashboardModel; DashboardModel, Client <- Dashboard
//   Sharding <- Inspect <- InspectCommands, RestoreCommands
//   Server, Client, Dashboard, Bench, InspectCommands, RestoreCommands <- Verbs <- flotilla
//
// FLOTILLA_CORE=1 leaves out everything that needs gRPC: the engines, Raft, sharding and the
// simulator then build and test in about a minute.

import PackageDescription

let coreOnly = Context.environment["FLOTILLA_CORE"] == "1"

// Set by scripts/release. SwiftPM caches manifests by their environment, so a commit read from git here would go stale.
let commit: String = Context.environment["FLOTILLA_COMMIT"] ?? ""

let settings: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
]

// For tests on which the optimiser would work for longer than they run.
let tests = settings + [.unsafeFlags(["-Onone"])]

// Swift's libraries are part of the program: it runs where no Swift is installed, and starts a quarter sooner. The linker
// isn't told by itself what FoundationEssentials consists of.
let withinIt = [
    "-static-stdlib", "-Xlinker", "--start-group", "-lFoundationEssentials", "-l_FoundationCollections",
    "-l_FoundationCShims", "-Xlinker", "--end-group", "-Xlinker", "--no-export-dynamic",
]

// What Benchmarks/CRuntimeCounts stands before.
let counted = [
    "allocObject", "getGenericMetadata", "getCanonicalPrespecializedGenericMetadata", "getTupleTypeMetadata2",
    "getTupleTypeMetadata3", "getWitnessTable", "dynamicCast",
].flatMap { ["-Xlinker", "--wrap=swift_\($0)"] }

var products: [Product] = [
    .library(name: "Engines", targets: ["Engines"]),
    // For whoever writes another engine.
    .library(name: "EngineConformance", targets: ["EngineConformance"]),
    .library(name: "RaftLog", targets: ["RaftLog", "RaftHost"]),
    .executable(name: "flotilla-sim", targets: ["flotilla-sim"]),
    .executable(name: "replicated-counter", targets: ["replicated-counter"]),
    // Preloaded into the programs that the fault tests watch.
    .library(name: "WriteRecorder", type: .dynamic, targets: ["WriteRecorder"]),
]

var dependencies: [Package.Dependency] = [
    .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
    .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
    .package(url: "https://github.com/HdrHistogram/hdrhistogram-swift", from: "0.2.0"),
]

let argumentParser: Target.Dependency = .product(name: "ArgumentParser", package: "swift-argument-parser")
let deque: Target.Dependency = .product(name: "DequeModule", package: "swift-collections")
let histogram: Target.Dependency = .product(name: "Histogram", package: "hdrhistogram-swift")

var targets: [Target] = [
    // The C libraries under the engines, and two checksums.
    .systemLibrary(name: "CRocksDB", pkgConfig: "rocksdb", providers: [.apt(["librocksdb-dev"])]),
    .systemLibrary(name: "CLMDB", pkgConfig: "lmdb", providers: [.apt(["liblmdb-dev"])]),
    .systemLibrary(name: "CSQLite", pkgConfig: "sqlite3", providers: [.apt(["libsqlite3-dev"])]),
    .target(name: "CChecksum"),
    // What RocksDB keeps its newest rows in.
    .target(
        name: "CMemtable", dependencies: ["CChecksum"],
        linkerSettings: [.linkedLibrary("rocksdb", .when(traits: ["RocksDB"]))]),
    // What the programs have before their first line: memory from jemalloc, and a stack if they crash.
    .target(
        name: "CProcess", cSettings: [.define("FLOTILLA_COMMIT", to: "\"\(commit)\"")],
        linkerSettings: [.linkedLibrary("jemalloc", .when(platforms: [.linux]))]),

    // Bytes as numbers and text, and as keys that sort.
    .target(name: "Bytes", swiftSettings: settings),

    // What both the storage and the clients call a group.
    .target(name: "Identifiers", swiftSettings: settings),

    // What clients and servers say to each other, as plain values: groups, shards, the shard map, requests, answers.
    .target(name: "Keyspace", dependencies: ["Bytes", "Identifiers", "Telemetry"], swiftSettings: settings),
    .testTarget(name: "KeyspaceTests", dependencies: ["Bytes", "Keyspace"], swiftSettings: tests),

    // What a client decides: whom to ask, how often, when to wait, and what can be said at the end. Pure.
    .target(name: "ClientCore", dependencies: ["Bytes", "Keyspace"], swiftSettings: settings),
    .testTarget(name: "ClientCoreTests", dependencies: ["ClientCore", "Keyspace"], swiftSettings: tests),

    // Durations and counts, and how Prometheus reads them.
    .target(name: "Telemetry", swiftSettings: settings),
    .testTarget(name: "TelemetryTests", dependencies: ["Telemetry"], swiftSettings: tests),

    // One protocol, four engines.
    .target(
        name: "Engines",
        dependencies: [
            "Bytes", "CChecksum", "Identifiers",
            .target(name: "CMemtable", condition: .when(traits: ["RocksDB"])),
            .target(name: "CRocksDB", condition: .when(traits: ["RocksDB"])),
            .target(name: "CLMDB", condition: .when(traits: ["LMDB"])),
            .target(name: "CSQLite", condition: .when(traits: ["SQLite"])),
        ],
        swiftSettings: settings),
    .target(name: "EngineConformance", dependencies: ["Engines"], swiftSettings: settings),
    .testTarget(
        name: "EnginesTests",
        dependencies: [
            "Engines", "EngineConformance", "EngineFaults", "engine-crash-writer",
            .target(name: "CLMDB", condition: .when(traits: ["LMDB"])),
        ],
        swiftSettings: tests),

    // `flotilla bench engines`: the engines beside each other, and beside their C libraries.
    .target(
        name: "EngineBench",
        dependencies: [
            "CommandSupport", "Engines", "Bytes", argumentParser, histogram,
            .target(name: "CRocksDB", condition: .when(traits: ["RocksDB"])),
            .target(name: "CLMDB", condition: .when(traits: ["LMDB"])),
            .target(name: "CSQLite", condition: .when(traits: ["SQLite"])),
        ],
        swiftSettings: settings),
    .testTarget(
        name: "EngineBenchTests", dependencies: ["EngineBench", "Engines", argumentParser], swiftSettings: tests),

    // What crashes, power cuts, full disks and damage leave: child programs, a recorder of writes that is
    // preloaded into them, and the long runs of scripts/durability.
    .target(name: "EngineFaults", dependencies: ["Engines"], path: "Tests/EngineFaults", swiftSettings: settings),
    .executableTarget(
        name: "engine-crash-writer", dependencies: ["Engines", "EngineFaults"], path: "Tests/EngineCrashWriter",
        swiftSettings: settings),
    .executableTarget(
        name: "engine-durability", dependencies: ["Engines", "EngineFaults"], path: "Tests/EngineDurability",
        swiftSettings: settings),
    .target(name: "WriteRecorder", path: "Tests/WriteRecorder", publicHeadersPath: "include"),

    // Raft: the pure core and replica driver, and the shell that runs them.
    .target(name: "RaftLog", dependencies: ["Bytes", "Engines", "Identifiers", deque], swiftSettings: settings),
    .target(name: "RaftHost", dependencies: ["Bytes", "RaftLog", "Engines"], swiftSettings: settings),
    .testTarget(
        name: "RaftLogTests", dependencies: ["Bytes", "RaftLog", "RaftHost", "Engines", "Simulator"],
        exclude: ["Transcripts"], swiftSettings: tests),

    // What Redis' clients say and hear. Pure.
    .target(name: "RESP", dependencies: ["Bytes", "Keyspace"], swiftSettings: settings),
    // What scripts/fuzz has libFuzzer call.
    .target(name: "RedisFuzz", dependencies: ["Keyspace", "RESP"], path: "Tests/Fuzz", swiftSettings: settings),
    .testTarget(name: "RESPTests", dependencies: ["Keyspace", "RESP", "RedisFuzz"], swiftSettings: tests),

    // The shard map, the group machine, sessions and migration, all pure.
    .target(
        name: "Sharding", dependencies: ["Bytes", "Keyspace", "RaftLog", "Engines", "Telemetry"],
        swiftSettings: settings),
    .testTarget(
        name: "ShardingTests", dependencies: ["Keyspace", "Bytes", "Sharding", "RaftLog", "Engines", "Telemetry"],
        swiftSettings: tests),

    // What the dashboard makes of what the cluster's nodes say, pure.
    .target(
        name: "DashboardModel", dependencies: ["Bytes", "Keyspace", "Sharding", "Telemetry"], swiftSettings: settings),
    .testTarget(
        name: "DashboardModelTests", dependencies: ["Keyspace", "DashboardModel", "Sharding", "Telemetry"],
        swiftSettings: tests),

    // A seeded group of replica drivers under virtual time, and a whole cluster.
    .target(
        name: "Simulator", dependencies: ["Bytes", "ClientCore", "Engines", "Keyspace", "RaftLog", "Sharding"],
        swiftSettings: settings),
    .executableTarget(
        name: "flotilla-sim", dependencies: ["CProcess", "Simulator", "CommandSupport", "Engines", argumentParser],
        swiftSettings: settings),
    .testTarget(name: "SimulatorTests", dependencies: ["Keyspace", "RaftLog", "Simulator"], swiftSettings: tests),

    // Offline tools: stopped directories, snapshots, backups.
    .target(
        name: "Inspect", dependencies: ["Bytes", "Engines", "Keyspace", "RaftLog", "Sharding"], swiftSettings: settings),
    // What all commands share: exit codes, notes, forms of output.
    .target(
        name: "CommandSupport", dependencies: ["Bytes", "Engines", "Keyspace", argumentParser],
        path: "Sources/Commands/Support", swiftSettings: settings),
    // `flotilla snapshot`: the commands on them, each of which reads in a child process.
    .target(
        name: "InspectCommands",
        dependencies: ["Sharding", "CommandSupport", "Inspect", "Keyspace", "Engines", argumentParser],
        path: "Sources/Commands/Inspect", swiftSettings: settings),
    // Small nodes on every engine, for tests and drills.
    .target(
        name: "InspectFixtures",
        dependencies: ["Inspect", "EngineFaults", "Engines", "Keyspace", "RaftLog", "Sharding"],
        path: "Tests/InspectFixtures", swiftSettings: settings),
    .executableTarget(
        name: "snapshot-tool",
        dependencies: ["CommandSupport", "Keyspace", "InspectCommands", "InspectFixtures", "Engines", argumentParser],
        path: "Tests/SnapshotTool",
        swiftSettings: settings),
    .executableTarget(
        name: "inspect-drills", dependencies: ["InspectFixtures", "EngineFaults"], path: "Tests/InspectDrills",
        swiftSettings: settings),
    .testTarget(
        name: "InspectTests",
        dependencies: [
            "Keyspace", "Bytes", "Inspect", "InspectFixtures", "snapshot-tool", "EngineFaults", "Engines",
            "RaftLog", "Sharding",
        ],
        exclude: ["Golden"], swiftSettings: tests),

    // `flotilla snapshot restore` and `flotilla group recover`.
    .target(
        name: "RestoreCommands",
        dependencies: ["Sharding", "CommandSupport", "Inspect", "Keyspace", "RaftLog", "Engines", argumentParser],
        path: "Sources/Commands/Restore", swiftSettings: settings),
    .testTarget(
        name: "DirectoryTests",
        dependencies: [
            "RestoreCommands", "Inspect", "Engines", "RaftLog", "RaftHost", "Sharding", "Keyspace", argumentParser,
        ],
        swiftSettings: tests),

    // What a put costs a replica, for scripts/accept, which counts, and for profilers.
    .executableTarget(
        name: "write-cost", dependencies: ["EngineBench", "Engines", "Keyspace", "RaftLog", "Sharding"],
        path: "Benchmarks/WriteCost", swiftSettings: settings),

    // How to embed Raft: knows nothing of keys or shards.
    .executableTarget(
        name: "replicated-counter", dependencies: ["Bytes", "RaftLog", "RaftHost", "Engines"],
        path: "Examples/ReplicatedCounter", exclude: ["README.md"], swiftSettings: settings),
]

if !coreOnly {
    products += [
        .executable(name: "flotilla", targets: ["flotilla"]),
        .library(name: "FlotillaClient", targets: ["Client", "Keyspace"]),
    ]
    dependencies += [
        .package(url: "https://github.com/grpc/grpc-swift-2", from: "2.4.3"),
        .package(url: "https://github.com/grpc/grpc-swift-protobuf", from: "2.4.1"),
        .package(url: "https://github.com/apple/swift-protobuf", from: "1.39.0", traits: []),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.0"),
        .package(url: "https://github.com/apple/swift-nio-http2", from: "1.46.0"),
    ]
    let grpcCore: Target.Dependency = .product(name: "GRPCCore", package: "grpc-swift-2")
    let grpcProtobuf: Target.Dependency = .product(name: "GRPCProtobuf", package: "grpc-swift-protobuf")
    let protobuf: Target.Dependency = .product(name: "SwiftProtobuf", package: "swift-protobuf")
    let logging: Target.Dependency = .product(name: "Logging", package: "swift-log")

    targets += [
        // Generated protobuf and gRPC code (scripts/generate-protos), committed.
        .target(
            name: "Wire",
            dependencies: [
                "Bytes", "Keyspace", "Telemetry", grpcCore, grpcProtobuf, protobuf,
                .product(name: "NIOCore", package: "swift-nio"), .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "NIOHTTP2", package: "swift-nio-http2"),
                .product(name: "NIOHPACK", package: "swift-nio-http2"),
            ],
            swiftSettings: [.swiftLanguageMode(.v6)]),
        .target(
            name: "Client", dependencies: ["Bytes", "ClientCore", "Keyspace", "Wire", grpcCore],
            swiftSettings: settings),
        .testTarget(
            name: "ClientTests", dependencies: ["Bytes", "Client", "Wire", "Keyspace", protobuf],
            swiftSettings: tests),
        // Who is let in, and how much is held for whom.
        .target(
            name: "Admission",
            dependencies: [
                .product(name: "NIOCore", package: "swift-nio"), .product(name: "NIOPosix", package: "swift-nio"),
            ],
            swiftSettings: settings),
        // HTTP for people, browsers and Prometheus.
        .target(
            name: "HTTPService",
            dependencies: [
                "Admission", "Keyspace", .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOHTTP1", package: "swift-nio"), .product(name: "NIOPosix", package: "swift-nio"),
            ],
            swiftSettings: settings),
        .target(
            name: "Server",
            dependencies: [
                "Admission", "Bytes", "Client", "ClientCore", "Keyspace", "Wire", "Sharding", "RaftHost", "RaftLog",
                "Engines",
                "HTTPService", "RESP", "Telemetry", grpcCore, logging, deque,
                .product(name: "NIOCore", package: "swift-nio"), .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "NIOHPACK", package: "swift-nio-http2"),
            ],
            swiftSettings: settings),
        .testTarget(
            name: "ServerTests",
            dependencies: [
                grpcCore, "Admission", "Keyspace", "Bytes", "Server", "HTTPService", "RaftLog", "Telemetry", "Wire",
                "Sharding", "Engines", .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOHPACK", package: "swift-nio-http2"),
                .product(name: "NIOEmbedded", package: "swift-nio"), .product(name: "NIOHTTP1", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
            ],
            swiftSettings: tests),
        // The pages, as bytes of the program.
        .target(name: "CDashboardPages", exclude: ["pages"]),
        // The dashboard: a client that watches, and serves what it sees to browsers.
        .target(
            name: "Dashboard",
            dependencies: [
                "Admission", "Bytes", "CDashboardPages", "Client", "DashboardModel", "HTTPService", "Keyspace",
                "Sharding",
                logging,
            ],
            swiftSettings: settings),
        .testTarget(
            name: "DashboardTests", dependencies: ["Dashboard", "HTTPService"],
            swiftSettings: tests),
        .target(
            name: "Bench", dependencies: ["Client", "Keyspace", histogram], swiftSettings: settings),
        .target(
            name: "Verbs",
            dependencies: [
                "HTTPService", "Bytes", "Bench", "Client", "CommandSupport", "Dashboard", "EngineBench", "Inspect",
                "InspectCommands",
                "RestoreCommands",
                "Server", "Sharding", "RaftLog", "Engines", "Keyspace", argumentParser, logging,
            ],
            path: "Sources/Commands/Verbs", swiftSettings: settings),
        .executableTarget(
            name: "flotilla", dependencies: ["CProcess", "Verbs"], swiftSettings: settings,
            linkerSettings: [.unsafeFlags(withinIt, .when(platforms: [.linux], configuration: .release))]),
        // The same, and counts what it asks of Swift's runtime, for scripts/accept.
        .target(name: "CRuntimeCounts", path: "Benchmarks/CRuntimeCounts"),
        .executableTarget(
            name: "flotilla-counted", dependencies: ["CProcess", "CRuntimeCounts", "Verbs"],
            path: "Benchmarks/CountedNode", swiftSettings: settings,
            linkerSettings: [
                .unsafeFlags(withinIt, .when(platforms: [.linux], configuration: .release)), .unsafeFlags(counted),
            ]),
        .testTarget(
            name: "CommandTests", dependencies: ["Bench", "CommandSupport", "Keyspace", "Verbs", argumentParser],
            swiftSettings: tests),
    ]
}

let package = Package(
    name: "flotilla",
    platforms: [.macOS(.v15)],
    products: products,
    traits: [
        .trait(name: "RocksDB", description: "The RocksDB engine (librocksdb)"),
        .trait(name: "LMDB", description: "The LMDB engine (liblmdb)"),
        .trait(name: "SQLite", description: "The SQLite engine (libsqlite3)"),
        .default(enabledTraits: ["RocksDB", "LMDB", "SQLite"]),
    ],
    dependencies: dependencies,
    targets: targets,
    cxxLanguageStandard: .cxx17
)
