// swift-tools-version: 6.2
//
// ARCHITECTURE.md describes the modules, and scripts/lint modules checks it against this manifest. Modules that are not
// public API have the prefix Flotilla, because module names must be unique across a dependent package's graph.
//
// FLOTILLA_CORE=1 leaves out everything that needs gRPC: the engines, Raft, sharding and the
// simulator then build and test in about a minute.

import PackageDescription

let coreOnly = Context.environment["FLOTILLA_CORE"] == "1"

// Set by scripts/lib/swift-build. SwiftPM caches manifests by environment, so a commit read from git would go stale.
let commit: String = Context.environment["FLOTILLA_COMMIT"] ?? ""

let settings: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
]

// For tests and rarely run code, which compile three times as fast without the optimizer. SwiftPM accepts unsafe
// flags in a dependency from tools version 6.2 on.
let unoptimized: [SwiftSetting] = settings + [.unsafeFlags(["-Onone"])]
let tests: [SwiftSetting] = unoptimized

// Swift's libraries are part of the program: it runs where no Swift is installed, and starts a quarter sooner. The linker
// isn't told by itself what FoundationEssentials consists of.
let withinIt = [
    "-static-stdlib", "-Xlinker", "--start-group", "-lFoundationEssentials", "-l_FoundationCollections",
    "-l_FoundationCShims", "-Xlinker", "--end-group", "-Xlinker", "--no-export-dynamic",
]

// What Benchmarks/CRuntimeCounts stands before.
let countedRuntimeCalls = [
    "allocObject", "getGenericMetadata", "getCanonicalPrespecializedGenericMetadata", "getTupleTypeMetadata2",
    "getTupleTypeMetadata3", "getWitnessTable", "dynamicCast",
].map { "swift_\($0)" }
let countedEngineReads = ["get_pinned_cf", "batched_multi_get_cf", "iter_seek_to_first", "iter_seek_to_last"]
    .map { "rocksdb_\($0)" }
let counted = (countedRuntimeCalls + countedEngineReads).flatMap { ["-Xlinker", "--wrap=\($0)"] }

var products: [Product] = [
    .library(name: "Engines", targets: ["Engines"]),
    // For whoever writes another engine.
    .library(name: "EngineConformance", targets: ["EngineConformance"]),
    .library(name: "RaftLog", targets: ["RaftLog", "RaftHost"]),
    .executable(name: "flotilla-sim", targets: ["flotilla-sim"]),
    .executable(name: "replicated-counter", targets: ["replicated-counter"]),
    // Preloaded into the writers of the power-cut tests.
    .library(name: "WriteRecorder", type: .dynamic, targets: ["WriteRecorder"]),
]

var dependencies: [Package.Dependency] = [
    .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
    .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
    .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
    .package(url: "https://github.com/HdrHistogram/hdrhistogram-swift", from: "0.2.0"),
]

let argumentParser: Target.Dependency = .product(name: "ArgumentParser", package: "swift-argument-parser")
let deque: Target.Dependency = .product(name: "DequeModule", package: "swift-collections")
let histogram: Target.Dependency = .product(name: "Histogram", package: "hdrhistogram-swift")
let logging: Target.Dependency = .product(name: "Logging", package: "swift-log")

var targets: [Target] = [
    // The C libraries under the engines, and two checksums.
    .systemLibrary(
        name: "FlotillaCRocksDB", path: "Sources/Engines/RocksDB/CRocksDB", pkgConfig: "rocksdb",
        providers: [.apt(["librocksdb-dev"])]),
    .systemLibrary(
        name: "FlotillaCLMDB", path: "Sources/Engines/LMDB/CLMDB", pkgConfig: "lmdb", providers: [.apt(["liblmdb-dev"])]
    ),
    .systemLibrary(
        name: "FlotillaCSQLite", path: "Sources/Engines/SQLite/CSQLite", pkgConfig: "sqlite3",
        providers: [.apt(["libsqlite3-dev"])]),
    .systemLibrary(
        name: "FlotillaCZstd", path: "Sources/Engines/CZstd", pkgConfig: "libzstd", providers: [.apt(["libzstd-dev"])]),
    .target(name: "FlotillaCChecksum", path: "Sources/Engines/CChecksum"),
    // What RocksDB keeps its newest rows in.
    .target(
        name: "FlotillaCMemtable", path: "Sources/Engines/RocksDB/CMemtable",
        linkerSettings: [.linkedLibrary("rocksdb", .when(traits: ["RocksDB"]))]),
    // What the programs have before their first line: memory from jemalloc, and a stack if they crash.
    .target(
        name: "FlotillaCProcess", path: "Sources/CLI/CProcess",
        cSettings: [.define("FLOTILLA_COMMIT", to: "\"\(commit)\"")],
        linkerSettings: [.linkedLibrary("jemalloc", .when(platforms: [.linux]))]),

    // Bytes as numbers and text, and as keys that sort.
    .target(name: "Bytes", path: "Sources/Support/Bytes", swiftSettings: settings),

    // What both the storage and the clients call a group.
    .target(name: "Identifiers", path: "Sources/Support/Identifiers", swiftSettings: settings),

    // What clients and servers say to each other, as plain values: groups, shards, the shard map, requests, answers.
    .target(name: "Keyspace", dependencies: ["Bytes", "Identifiers", "FlotillaTelemetry"], swiftSettings: settings),
    .testTarget(name: "KeyspaceTests", dependencies: ["Bytes", "Keyspace"], swiftSettings: tests),

    // Key semantics: commands, their log encoding and their execution on rows. Pure.
    .target(
        name: "FlotillaDataModel", dependencies: ["Bytes", "FlotillaAuth", "Keyspace"], path: "Sources/DataModel",
        swiftSettings: settings),

    // Users, roles and permission checks. Pure.
    .target(
        name: "FlotillaAuth", dependencies: ["Bytes", "Keyspace"], path: "Sources/Auth",
        swiftSettings: settings),
    .testTarget(name: "AuthTests", dependencies: ["Bytes", "FlotillaAuth", "Keyspace"], swiftSettings: tests),

    // What a client decides: whom to ask, how often, when to wait, and what can be said at the end. Pure.
    .target(
        name: "FlotillaClientCore", dependencies: ["Bytes", "Keyspace"], path: "Sources/Client/Core",
        swiftSettings: settings),
    .testTarget(name: "ClientCoreTests", dependencies: ["FlotillaClientCore", "Keyspace"], swiftSettings: tests),

    // Durations and counts, and how Prometheus reads them.
    .target(name: "FlotillaTelemetry", path: "Sources/Support/Telemetry", swiftSettings: settings),
    .testTarget(name: "TelemetryTests", dependencies: ["FlotillaTelemetry"], swiftSettings: tests),

    // One protocol, four engines.
    .target(
        name: "Engines",
        dependencies: [
            "Bytes", "FlotillaCChecksum", "FlotillaCZstd", "Identifiers",
            .target(name: "FlotillaCMemtable", condition: .when(traits: ["RocksDB"])),
            .target(name: "FlotillaCRocksDB", condition: .when(traits: ["RocksDB"])),
            .target(name: "FlotillaCLMDB", condition: .when(traits: ["LMDB"])),
            .target(name: "FlotillaCSQLite", condition: .when(traits: ["SQLite"])),
        ],
        exclude: [
            "CChecksum", "CZstd", "Conformance", "LMDB/CLMDB", "RocksDB/CMemtable", "RocksDB/CRocksDB",
            "SQLite/CSQLite", "WriteRecorder",
        ],
        swiftSettings: settings),
    .target(
        name: "EngineConformance", dependencies: ["Engines"], path: "Sources/Engines/Conformance",
        swiftSettings: settings),
    .target(name: "WriteRecorder", path: "Sources/Engines/WriteRecorder"),
    .testTarget(
        name: "EnginesTests",
        dependencies: [
            "FlotillaTestTraits", "Engines", "EngineConformance", "FlotillaEngineFaults", "test-tool",
            .target(name: "FlotillaCLMDB", condition: .when(traits: ["LMDB"])),
        ],
        swiftSettings: tests),

    // Operation mixes and key distributions, shared by the cluster and engine benchmarks. Pure.
    .target(name: "FlotillaWorkloads", path: "Sources/Bench/Workloads", swiftSettings: settings),
    // `flotilla bench engines`: the engines beside each other, and beside their C libraries.
    .target(
        name: "FlotillaEngineBench",
        dependencies: [
            "FlotillaCommandSupport", "FlotillaInspect", "FlotillaWorkloads", "Engines", "Bytes", argumentParser,
            histogram,
            .target(name: "FlotillaCRocksDB", condition: .when(traits: ["RocksDB"])),
            .target(name: "FlotillaCLMDB", condition: .when(traits: ["LMDB"])),
            .target(name: "FlotillaCSQLite", condition: .when(traits: ["SQLite"])),
        ], path: "Sources/Bench/Engines",
        swiftSettings: settings),
    .testTarget(
        name: "EngineBenchTests", dependencies: ["FlotillaEngineBench", "Engines", argumentParser], swiftSettings: tests
    ),

    // Damaged files and dropped shards, for the built-in engines.
    .target(
        name: "FlotillaEngineFaults", dependencies: ["EngineConformance", "Engines"], path: "Tests/EngineFaults",
        swiftSettings: settings),

    // Raft: the pure core and replica driver, and the shell that runs them.
    .target(
        name: "RaftLog", dependencies: ["Bytes", "Engines", "Identifiers", deque], exclude: ["Host"],
        swiftSettings: settings),
    .target(
        name: "RaftHost", dependencies: ["Bytes", "RaftLog", "Engines"], path: "Sources/RaftLog/Host",
        swiftSettings: settings),
    .testTarget(
        name: "RaftLogTests", dependencies: ["Bytes", "RaftLog", "RaftHost", "Engines", "FlotillaSimulator"],
        exclude: ["Transcripts"], swiftSettings: tests),

    // What Redis' clients say and hear. Pure.
    .target(
        name: "FlotillaRESP", dependencies: ["FlotillaAuth", "FlotillaDataModel", "Bytes", "Keyspace"],
        path: "Sources/Network/RESP",
        swiftSettings: settings
    ),
    // What scripts/check fuzz has libFuzzer call.
    .target(
        name: "FlotillaRedisFuzz", dependencies: ["FlotillaDataModel", "Keyspace", "FlotillaRESP"], path: "Tests/Fuzz",
        swiftSettings: settings),
    .testTarget(
        name: "RESPTests",
        dependencies: [
            "FlotillaTestTraits", "FlotillaAuth", "FlotillaDataModel", "Keyspace", "FlotillaRESP", "FlotillaRedisFuzz",
        ],
        swiftSettings: tests),

    // The shard map, the group machine, sessions and migration, all pure.
    .target(
        name: "FlotillaSharding",
        dependencies: [
            "FlotillaAuth", "FlotillaDataModel", "Bytes", "Keyspace", "RaftLog", "Engines", "FlotillaTelemetry",
        ],
        path: "Sources/Sharding", exclude: ["Placement"],
        swiftSettings: settings),
    // Managed hosts: the registry, the replica planner and the backup schedule, all pure.
    .target(
        name: "FlotillaPlacement", dependencies: ["FlotillaSharding", "Keyspace"], path: "Sources/Sharding/Placement",
        swiftSettings: settings),
    // The cluster's problems and their remedies. Pure.
    .target(
        name: "FlotillaHealth", dependencies: ["FlotillaPlacement", "FlotillaSharding", "Keyspace"],
        path: "Sources/Health", swiftSettings: settings),
    .testTarget(
        name: "PlacementTests",
        dependencies: ["FlotillaHealth", "FlotillaPlacement", "FlotillaSharding", "Keyspace", "RaftLog"],
        swiftSettings: tests),
    .testTarget(
        name: "ShardingTests",
        dependencies: [
            "FlotillaTestTraits", "FlotillaAuth", "FlotillaRESP", "FlotillaDataModel", "Keyspace", "Bytes",
            "FlotillaPipeline",
            "FlotillaSharding", "RaftLog",
            "Engines",
            "FlotillaTelemetry",
        ],
        swiftSettings: tests),

    // The request path and the state of Redis connections, without I/O.
    .target(
        name: "FlotillaPipeline",
        dependencies: [
            "Bytes", "Engines", "FlotillaAuth", "FlotillaClientCore", "FlotillaDataModel", "FlotillaRESP",
            "FlotillaSharding", "Keyspace", "RaftLog", deque,
        ],
        path: "Sources/Pipeline", swiftSettings: settings),
    .testTarget(
        name: "PipelineTests",
        dependencies: [
            "FlotillaTestTraits", "Bytes", "Engines", "FlotillaAuth", "FlotillaClientCore", "FlotillaDataModel",
            "FlotillaPipeline",
            "FlotillaRESP", "FlotillaSharding", "FlotillaSimulator", "Keyspace", "RaftLog",
        ],
        swiftSettings: tests),

    // Migration, snapshots, repair and exports, without I/O.
    .target(
        name: "FlotillaTransfer",
        dependencies: [
            "Bytes", "Engines", "FlotillaSharding", "FlotillaTelemetry", "Keyspace", "RaftHost", "RaftLog", logging,
        ],
        path: "Sources/Transfer", swiftSettings: settings),
    .testTarget(
        name: "TransferTests",
        dependencies: [
            "Engines", "FlotillaSharding", "FlotillaTelemetry", "FlotillaTransfer", "Keyspace", "RaftLog", logging,
        ],
        swiftSettings: tests),

    // Continuous backups: the archiver, restore windows and replay, without I/O.
    .target(
        name: "FlotillaLogArchive",
        dependencies: ["Bytes", "Engines", "FlotillaSharding", "FlotillaTransfer", "Keyspace", "RaftHost", "RaftLog"],
        path: "Sources/LogArchive", swiftSettings: settings),

    // What the dashboard makes of what the cluster's nodes say, pure.
    .target(
        name: "FlotillaDashboardModel",
        dependencies: [
            "Bytes", "Keyspace", "FlotillaHealth", "FlotillaPlacement", "FlotillaSharding", "FlotillaTelemetry",
        ],
        path: "Sources/Dashboard/Model", swiftSettings: unoptimized),
    .testTarget(
        name: "DashboardModelTests",
        dependencies: [
            "Keyspace", "FlotillaDashboardModel", "FlotillaSharding", "FlotillaTelemetry",
        ],
        swiftSettings: tests),

    // A seeded group of replica drivers under virtual time, and a whole cluster.
    .target(
        name: "FlotillaSimulator",
        dependencies: [
            "FlotillaDataModel", "Bytes", "FlotillaClientCore", "Engines", "Keyspace", "RaftLog", "FlotillaSharding",
            "FlotillaAuth", "FlotillaPipeline", "FlotillaRESP", "FlotillaPlacement", "FlotillaHealth",
            "FlotillaLogArchive", "FlotillaTelemetry", "FlotillaTransfer", "RaftHost", logging,
        ],
        path: "Sources/Simulator", exclude: ["flotilla-sim"],
        swiftSettings: settings),
    .executableTarget(
        name: "flotilla-sim",
        dependencies: ["FlotillaCProcess", "FlotillaSimulator", "FlotillaCommandSupport", "Engines", argumentParser],
        path: "Sources/Simulator/flotilla-sim",
        swiftSettings: settings),
    .testTarget(
        name: "SimulatorTests", dependencies: ["FlotillaTestTraits", "Keyspace", "RaftLog", "FlotillaSimulator"],
        swiftSettings: tests),

    // Offline tools: stopped directories, snapshots, backups.
    .target(
        name: "FlotillaInspect",
        dependencies: [
            "FlotillaAuth", "FlotillaDataModel", "Bytes", "Engines", "Keyspace", "RaftLog", "FlotillaSharding",
        ],
        path: "Sources/Inspect", swiftSettings: settings),
    // What all commands share: exit codes, notes, forms of output.
    .target(
        name: "FlotillaCommandSupport", dependencies: ["Bytes", "Engines", "Keyspace", argumentParser],
        path: "Sources/CLI/Support", swiftSettings: settings),
    // Backups in directories and S3.
    .target(
        name: "FlotillaBackup",
        dependencies: [
            "Engines", "FlotillaCommandSupport", "FlotillaInspect", "FlotillaLogArchive", "FlotillaPlacement",
            "FlotillaSharding", "FlotillaTransfer", "Keyspace", "RaftLog", argumentParser,
        ],
        path: "Sources/Backup", swiftSettings: unoptimized),
    // `flotilla snapshot`: the commands on them, each of which reads in a child process.
    .target(
        name: "FlotillaInspectCommands",
        dependencies: [
            "FlotillaBackup", "FlotillaDataModel", "FlotillaLogArchive", "RaftLog",
            "FlotillaCommandSupport", "FlotillaInspect", "Keyspace", "Engines", argumentParser,
        ],
        path: "Sources/CLI/Inspect", swiftSettings: settings),
    // Small nodes on every engine, for tests and drills.
    .target(
        name: "FlotillaInspectFixtures",
        dependencies: [
            "FlotillaDataModel", "FlotillaInspect", "FlotillaEngineFaults", "Engines", "Keyspace", "RaftLog",
            "EngineConformance", "FlotillaSharding",
        ],
        path: "Tests/InspectFixtures", swiftSettings: settings),
    .testTarget(
        name: "InspectTests",
        dependencies: [
            "FlotillaTestTraits", "FlotillaDataModel", "Keyspace", "Bytes", "FlotillaInspect",
            "FlotillaInspectFixtures", "test-tool",
            "EngineConformance", "FlotillaInspectCommands", "FlotillaBackup", "FlotillaLogArchive",
            "Engines",
            "RaftLog", "FlotillaSharding",
        ],
        exclude: ["Golden"], swiftSettings: tests),

    // `flotilla snapshot restore` and `flotilla group recover`.
    .target(
        name: "FlotillaRestoreCommands",
        dependencies: [
            "FlotillaBackup", "FlotillaDataModel", "FlotillaInspectCommands", "FlotillaLogArchive",
            "FlotillaSharding", "FlotillaCommandSupport", "FlotillaInspect", "Keyspace", "RaftLog", "Engines",
            argumentParser,
        ],
        path: "Sources/CLI/Restore", swiftSettings: settings),
    .testTarget(
        name: "DirectoryTests",
        dependencies: [
            "FlotillaDataModel", "FlotillaRestoreCommands", "FlotillaInspect", "Engines", "RaftLog", "RaftHost",
            "FlotillaSharding",
            "Keyspace", argumentParser,
        ],
        swiftSettings: tests),

    .target(name: "FlotillaTestTraits", path: "Tests/TestTraits", swiftSettings: settings),
    // The child processes of the tests, and the long runs of scripts/check.
    .executableTarget(
        name: "test-tool",
        dependencies: [
            "EngineConformance", "Engines", "FlotillaCommandSupport", "FlotillaEngineBench", "FlotillaEngineFaults",
            "FlotillaInspectCommands", "FlotillaInspectFixtures", "FlotillaSharding", "Keyspace", "RaftLog",
            argumentParser,
        ],
        path: "Tests/TestTool", swiftSettings: settings),

    // How to embed Raft: knows nothing of keys or shards.
    .executableTarget(
        name: "replicated-counter", dependencies: ["Bytes", "RaftLog", "RaftHost", "Engines"],
        path: "Examples/ReplicatedCounter", exclude: ["README.md"], swiftSettings: settings),
]

if !coreOnly {
    products += [
        .executable(name: "flotilla", targets: ["flotilla"]),
        .library(name: "FlotillaProgram", targets: ["FlotillaProgram"]),
        .library(name: "FlotillaClient", targets: ["Client", "Keyspace"]),
        .library(name: "FlotillaOpenSSL", targets: ["FlotillaOpenSSL"]),
    ]
    dependencies += [
        .package(url: "https://github.com/grpc/grpc-swift-2", from: "2.4.3"),
        .package(url: "https://github.com/grpc/grpc-swift-protobuf", from: "2.4.1"),
        .package(url: "https://github.com/apple/swift-protobuf", from: "1.39.0", traits: []),
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.0"),
        .package(url: "https://github.com/apple/swift-nio-http2", from: "1.46.0"),
        .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.6"),
        .package(url: "https://github.com/apple/swift-asn1", from: "1.7.0"),
    ]
    let grpcCore: Target.Dependency = .product(name: "GRPCCore", package: "grpc-swift-2")
    let grpcProtobuf: Target.Dependency = .product(name: "GRPCProtobuf", package: "grpc-swift-protobuf")
    let protobuf: Target.Dependency = .product(name: "SwiftProtobuf", package: "swift-protobuf")

    targets += [
        // Certificates, and TLS for listeners and outgoing connections.
        .target(
            name: "FlotillaTLS",
            dependencies: [
                "Keyspace", .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOEmbedded", package: "swift-nio"), .product(name: "NIOTLS", package: "swift-nio"),
                .product(name: "NIOSSL", package: "swift-nio-ssl"),
                .product(name: "SwiftASN1", package: "swift-asn1"),
            ], path: "Sources/Network/TLS",
            swiftSettings: settings),
        // The system's libcrypto: hashes, chain verification and certificate issuance. The client does not link it.
        .target(name: "FlotillaCCrypto", path: "Sources/Crypto/CCrypto", linkerSettings: [.linkedLibrary("crypto")]),
        .target(
            name: "FlotillaHashing", dependencies: ["Bytes", "FlotillaCCrypto"], path: "Sources/Crypto/Hashing",
            swiftSettings: settings),
        .target(
            name: "FlotillaOpenSSL", dependencies: ["FlotillaCCrypto", "FlotillaTLS", "Keyspace"],
            path: "Sources/Crypto/OpenSSL", swiftSettings: settings),
        .testTarget(
            name: "TLSTests",
            dependencies: [
                "Bytes", "FlotillaHashing", "FlotillaOpenSSL",
                "FlotillaTLS", "Keyspace", .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOEmbedded", package: "swift-nio"),
            ], swiftSettings: tests),
        // Generated protobuf and gRPC code (scripts/generate protos), committed.
        .target(
            name: "FlotillaProtos", dependencies: [grpcCore, grpcProtobuf, protobuf],
            path: "Sources/Network/Wire/Generated", swiftSettings: [.swiftLanguageMode(.v6)]),
        // gRPC over HTTP/2, and the translation between protobuf and Keyspace.
        .target(
            name: "Wire",
            dependencies: [
                "FlotillaAuth", "FlotillaProtos", "FlotillaTLS",
                "Bytes", "Keyspace", "FlotillaTelemetry", grpcCore, grpcProtobuf, protobuf,
                .product(name: "NIOCore", package: "swift-nio"), .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "NIOHTTP2", package: "swift-nio-http2"),
                .product(name: "NIOHPACK", package: "swift-nio-http2"),
            ], path: "Sources/Network/Wire", exclude: ["Generated"],
            swiftSettings: [.swiftLanguageMode(.v6)]),
        .target(
            name: "Client",
            dependencies: ["FlotillaAuth", "Bytes", "FlotillaTLS", "FlotillaClientCore", "Keyspace", "Wire", grpcCore],
            exclude: ["Core", "Data"], swiftSettings: settings),
        // Sends the server's own commands through the client, for the CLI and the dashboard.
        .target(
            name: "FlotillaDataClient",
            dependencies: ["Bytes", "Client", "FlotillaClientCore", "FlotillaDataModel", "Keyspace"],
            path: "Sources/Client/Data", swiftSettings: settings),
        .testTarget(
            name: "ClientTests",
            dependencies: [
                "Bytes", "Client", "FlotillaDataClient", "FlotillaDataModel", "Wire", "Keyspace", protobuf,
            ],
            swiftSettings: tests),
        // Who is let in, and how much is held for whom.
        .target(
            name: "FlotillaAdmission",
            dependencies: [
                .product(name: "NIOCore", package: "swift-nio"), .product(name: "NIOPosix", package: "swift-nio"),
            ], path: "Sources/Network/Admission",
            swiftSettings: settings),
        // HTTP for people, browsers and Prometheus.
        .target(
            name: "FlotillaHTTPService",
            dependencies: [
                "FlotillaAuth", "FlotillaTLS",
                "FlotillaAdmission", "Keyspace", .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOHTTP1", package: "swift-nio"), .product(name: "NIOPosix", package: "swift-nio"),
            ], path: "Sources/Network/HTTP",
            swiftSettings: settings),
        // Lua scripts: the sandbox and its resource limits.
        .target(
            name: "FlotillaCLua", path: "Sources/Scripting/CLua",
            linkerSettings: ["lua5.1", "lua5.1-cjson", "lua5.1-bitop"].map { .linkedLibrary($0) }),
        .target(
            name: "FlotillaScripting",
            dependencies: [
                "Bytes", "FlotillaCLua", "FlotillaDataModel", "FlotillaRESP", "Keyspace",
                "FlotillaHashing",
            ],
            path: "Sources/Scripting", exclude: ["CLua"], swiftSettings: settings),
        .testTarget(
            name: "ScriptingTests",
            dependencies: [
                "FlotillaTestTraits", "FlotillaAuth", "FlotillaDataModel", "FlotillaRESP", "FlotillaScripting",
            ],
            swiftSettings: tests),
        .target(
            name: "FlotillaServer",
            dependencies: [
                "FlotillaLogArchive", "FlotillaPipeline", "FlotillaScripting", "FlotillaTransfer",
                "FlotillaAuth", protobuf, "FlotillaHashing",
                "FlotillaDataModel",
                "FlotillaTLS",
                "FlotillaAdmission", "Bytes", "Client", "FlotillaClientCore", "Keyspace", "Wire", "FlotillaSharding",
                "RaftHost", "RaftLog",
                "Engines",
                "FlotillaHTTPService", "FlotillaRESP", "FlotillaTelemetry", grpcCore, grpcProtobuf, logging, deque,
                .product(name: "NIOCore", package: "swift-nio"), .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "NIOHPACK", package: "swift-nio-http2"),
            ], path: "Sources/Server", exclude: ["Host"],
            swiftSettings: settings),
        // Managed hosts: the supervisor, and the I/O of placement and scheduled backups.
        .target(
            name: "FlotillaHost",
            dependencies: [
                "Client", "Engines", "FlotillaCommandSupport", "FlotillaInspect", "FlotillaPlacement",
                "FlotillaBackup", "FlotillaLogArchive", "FlotillaTransfer", protobuf,
                "FlotillaServer", "FlotillaSharding", "Keyspace", "RaftLog", "Wire", grpcCore, grpcProtobuf, logging,
            ], path: "Sources/Server/Host", swiftSettings: unoptimized),
        .testTarget(
            name: "ServerTests",
            dependencies: [
                "FlotillaTestTraits", logging, "FlotillaAuth", "FlotillaDataModel", grpcCore, "FlotillaAdmission",
                "Keyspace", "Bytes",
                "Client", "FlotillaPipeline", "FlotillaServer", "FlotillaTransfer",
                "FlotillaHTTPService", "RaftLog",
                "FlotillaTelemetry", "Wire",
                "FlotillaSharding", "Engines", .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOHPACK", package: "swift-nio-http2"),
                .product(name: "NIOEmbedded", package: "swift-nio"), .product(name: "NIOHTTP1", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
            ],
            swiftSettings: tests),
        // The pages, as bytes of the program.
        .target(name: "FlotillaCDashboardPages", path: "Sources/Dashboard/CPages", exclude: ["pages"]),
        // The dashboard: a client that watches, and serves what it sees to browsers.
        .target(
            name: "FlotillaDashboard",
            dependencies: [
                "FlotillaDataClient", "FlotillaDataModel", "FlotillaAuth", "FlotillaTLS",
                "FlotillaAdmission", "Bytes", "FlotillaCDashboardPages", "Client", "FlotillaDashboardModel",
                "FlotillaHTTPService", "Keyspace",
                "FlotillaHealth", "FlotillaPlacement", "FlotillaSharding",
                logging,
            ], path: "Sources/Dashboard/Server",
            swiftSettings: unoptimized),
        .testTarget(
            name: "DashboardTests", dependencies: ["FlotillaDashboard", "FlotillaHTTPService"],
            swiftSettings: tests),
        .target(
            name: "FlotillaBench",
            dependencies: ["Bytes", "Client", "FlotillaCommandSupport", "FlotillaWorkloads", "Keyspace", histogram],
            path: "Sources/Bench/Cluster",
            swiftSettings: settings),
        .systemLibrary(
            name: "FlotillaCYAML", path: "Sources/CLI/CYAML", pkgConfig: "yaml-0.1", providers: [.apt(["libyaml-dev"])]),
        // `flotilla kv` and the options of all client commands. Optimized for import, export and batch loops.
        .target(
            name: "FlotillaClientCommands",
            dependencies: [
                "Bytes", "Client", "Engines", "FlotillaCommandSupport", "FlotillaDataModel", "FlotillaInspect",
                "FlotillaHost", "FlotillaInspectCommands", "FlotillaOpenSSL", "FlotillaPlacement", "FlotillaTLS",
                "FlotillaDataClient", "Keyspace", argumentParser,
                .product(name: "NIOCore", package: "swift-nio"), .product(name: "NIOPosix", package: "swift-nio"),
            ],
            path: "Sources/CLI/Client", swiftSettings: settings),
        .target(
            name: "FlotillaCommands",
            dependencies: [
                "FlotillaClientCommands", "FlotillaOpenSSL", "FlotillaHost", "FlotillaPlacement", "FlotillaTelemetry",
                "FlotillaBackup", "FlotillaDataClient", "FlotillaDataModel",
                "FlotillaCYAML", "FlotillaHealth", "FlotillaLogArchive", "FlotillaTransfer",
                "FlotillaAuth", "FlotillaTLS",
                "FlotillaHTTPService", "Bytes", "FlotillaBench", "Client", "FlotillaCommandSupport",
                "FlotillaDashboard", "FlotillaEngineBench", "FlotillaInspect", "FlotillaWorkloads",
                "FlotillaInspectCommands",
                "FlotillaRestoreCommands",
                "FlotillaServer", "FlotillaSharding", "RaftLog", "Engines", "Keyspace", argumentParser, logging,
            ],
            path: "Sources/CLI/Commands", swiftSettings: unoptimized),
        .target(
            name: "FlotillaProgram", dependencies: ["Engines", "FlotillaCProcess", "FlotillaCommands"],
            path: "Sources/CLI/Program", swiftSettings: settings),
        .executableTarget(
            name: "flotilla", dependencies: ["FlotillaProgram"], path: "Sources/CLI/flotilla",
            swiftSettings: settings,
            linkerSettings: [.unsafeFlags(withinIt, .when(platforms: [.linux], configuration: .release))]),
        // The same, and counts what it asks of Swift's runtime, for scripts/accept.
        .target(name: "FlotillaCRuntimeCounts", path: "Benchmarks/CRuntimeCounts"),
        .executableTarget(
            name: "flotilla-counted", dependencies: ["FlotillaCRuntimeCounts", "FlotillaProgram"],
            path: "Benchmarks/CountedNode", swiftSettings: settings,
            linkerSettings: [
                .unsafeFlags(withinIt, .when(platforms: [.linux], configuration: .release)), .unsafeFlags(counted),
            ]),
        .executableTarget(
            name: "lock-holder", dependencies: ["Client"], path: "Tests/LockHolder", swiftSettings: tests),
        .testTarget(
            name: "CommandTests",
            dependencies: [
                "FlotillaBench", "FlotillaClientCommands", "FlotillaCommandSupport", "Keyspace", "FlotillaCommands",
                "FlotillaDataModel", "FlotillaInspectCommands", "FlotillaWorkloads", argumentParser,
            ],
            swiftSettings: tests),
    ]
}

// Set by scripts/test --unit. SwiftPM links all test targets into one program, so a filter alone builds them all.
if let only = Context.environment["FLOTILLA_TEST_TARGET"] { targets.removeAll { $0.isTest && $0.name != only } }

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
    cxxLanguageStandard: .cxx20
)
