// swift-tools-version: 6.2
//
// The modules, from the lowest layer to the highest. ARCHITECTURE.md describes them, and scripts/lint modules checks it
// against this manifest. Modules that are not public API have the prefix Flotilla, because module names must be unique
// across a dependent package's graph.
//
// FLOTILLA_CORE=1 leaves out everything that needs gRPC.

import PackageDescription

// Set by scripts/lib/swift-build. SwiftPM caches manifests by environment, so a commit read from git would go stale.
let commit: String = Context.environment["FLOTILLA_COMMIT"] ?? ""

let strict: [SwiftSetting] = ["ExistentialAny", "InternalImportsByDefault", "MemberImportVisibility"].map {
    .enableUpcomingFeature($0)
}
// For tests and rarely run code, which compile three times as fast without the optimizer.
let unoptimized: [SwiftSetting] = strict + [.unsafeFlags(["-Onone"])]

// Hosts need no Swift installation. The linker does not find the parts of FoundationEssentials by itself.
let staticRuntime: LinkerSetting = .unsafeFlags(
    [
        "-static-stdlib", "-Xlinker", "--start-group", "-lFoundationEssentials", "-l_FoundationCollections",
        "-l_FoundationCShims", "-Xlinker", "--end-group", "-Xlinker", "--no-export-dynamic",
    ], .when(platforms: [.linux], configuration: .release))

// The calls that Benchmarks/CRuntimeCounts counts.
let countedCalls: [String] = [
    "swift_allocObject", "swift_getGenericMetadata", "swift_getCanonicalPrespecializedGenericMetadata",
    "swift_getTupleTypeMetadata2", "swift_getTupleTypeMetadata3", "swift_getWitnessTable", "swift_dynamicCast",
    "rocksdb_get_pinned_cf", "rocksdb_batched_multi_get_cf", "rocksdb_iter_seek_to_first", "rocksdb_iter_seek_to_last",
]

var products: [Product] = [
    .library(name: "Engines", targets: ["Engines"]),
    .library(name: "EngineConformance", targets: ["EngineConformance"]),
    .library(name: "RaftLog", targets: ["RaftLog", "RaftHost"]),
    .library(name: "WriteRecorder", type: .dynamic, targets: ["WriteRecorder"]),
    .executable(name: "flotilla-sim", targets: ["flotilla-sim"]),
    .executable(name: "replicated-counter", targets: ["replicated-counter"]),
]
var packages: [Package.Dependency] = []
var targets: [Target] = []
/// The names that stand for a product of another package, or for a target that needs a trait.
var qualified: [String: Target.Dependency] = [:]
/// The direct and indirect dependencies of each module.
var uses: [String: Set<String>] = [:]

@MainActor func use(
    _ repository: String, from version: Version, _ names: String..., traits: Set<Package.Dependency.Trait> = [.defaults]
) {
    packages.append(.package(url: "https://github.com/\(repository)", from: version, traits: traits))
    for name in names { qualified[name] = .product(name: name, package: String(repository.split(separator: "/")[1])) }
}

/// Adds the indirect dependencies, because SwiftPM recompiles a module only after a direct one has changed.
@MainActor func dependencies(of name: String, _ direct: [String]) -> [Target.Dependency] {
    let all = direct.reduce(Set(direct)) { $0.union(uses[$1] ?? []) }
    uses[name] = all
    return all.sorted().map { qualified[$0] ?? .target(name: $0) }
}

@MainActor func module(
    _ name: String, _ path: String, _ direct: String..., exclude: [String] = [], settings: [SwiftSetting] = strict
) {
    let all = dependencies(of: name, direct)
    targets.append(.target(name: name, dependencies: all, path: path, exclude: exclude, swiftSettings: settings))
}

@MainActor func program(
    _ name: String, _ path: String, _ direct: String..., exclude: [String] = [], linking: [LinkerSetting] = []
) {
    targets.append(
        .executableTarget(
            name: name, dependencies: dependencies(of: name, direct), path: path, exclude: exclude,
            swiftSettings: strict, linkerSettings: linking))
}

@MainActor func cModule(_ name: String, _ path: String, libraries: [String] = [], exclude: [String] = []) {
    targets.append(
        .target(name: name, path: path, exclude: exclude, linkerSettings: libraries.map { .linkedLibrary($0) }))
}

@MainActor func system(_ name: String, _ path: String, pkgConfig: String, apt: String) {
    targets.append(.systemLibrary(name: name, path: path, pkgConfig: pkgConfig, providers: [.apt([apt])]))
}

/// scripts/test --unit sets the variable. SwiftPM links all test targets into one program, so a filter builds them all.
@MainActor func tests(_ name: String, _ direct: String..., exclude: [String] = []) {
    guard Context.environment["FLOTILLA_TEST_TARGET"] ?? name == name else { return }
    let all = dependencies(of: name, direct)
    targets.append(.testTarget(name: name, dependencies: all, exclude: exclude, swiftSettings: unoptimized))
}

use("apple/swift-argument-parser", from: "1.8.2", "ArgumentParser")
use("apple/swift-collections", from: "1.6.0", "DequeModule")
use("apple/swift-log", from: "1.16.2", "Logging")

// MARK: - Support

module("Bytes", "Sources/Support/Bytes")
module("Identifiers", "Sources/Support/Identifiers")
module("FlotillaTelemetry", "Sources/Support/Telemetry")
module("FlotillaSystem", "Sources/Support/System")
targets.append(
    .target(
        name: "FlotillaCProcess", path: "Sources/Support/CProcess",
        cSettings: [.define("FLOTILLA_COMMIT", to: "\"\(commit)\"")],
        linkerSettings: [.linkedLibrary("jemalloc", .when(platforms: [.linux]))]))

// MARK: - Keyspace

module("Keyspace", "Sources/Keyspace", "Bytes", "Identifiers", "FlotillaTelemetry")
module("FlotillaAuth", "Sources/Auth", "Keyspace")
module("FlotillaClientCore", "Sources/Client/Core", "Keyspace")

// MARK: - Engines

system("FlotillaCRocksDB", "Sources/Engines/RocksDB/CRocksDB", pkgConfig: "rocksdb", apt: "librocksdb-dev")
system("FlotillaCLMDB", "Sources/Engines/LMDB/CLMDB", pkgConfig: "lmdb", apt: "liblmdb-dev")
system("FlotillaCSQLite", "Sources/Engines/SQLite/CSQLite", pkgConfig: "sqlite3", apt: "libsqlite3-dev")
system("FlotillaCZstd", "Sources/Engines/CZstd", pkgConfig: "libzstd", apt: "libzstd-dev")
cModule("FlotillaCChecksum", "Sources/Engines/CChecksum")
cModule("FlotillaCRocksDBExtensions", "Sources/Engines/RocksDB/CExtensions", libraries: ["rocksdb"])
for (name, trait) in [("RocksDB", "RocksDB"), ("RocksDBExtensions", "RocksDB"), ("LMDB", "LMDB"), ("SQLite", "SQLite")]
{
    qualified["FlotillaC\(name)"] = .target(name: "FlotillaC\(name)", condition: .when(traits: [trait]))
}
module(
    "Engines", "Sources/Engines", "Bytes", "Identifiers", "FlotillaSystem", "FlotillaCChecksum", "FlotillaCZstd",
    "FlotillaCRocksDB", "FlotillaCRocksDBExtensions", "FlotillaCLMDB", "FlotillaCSQLite",
    exclude: [
        "CChecksum", "CZstd", "Conformance", "LMDB/CLMDB", "RocksDB/CExtensions", "RocksDB/CRocksDB", "SQLite/CSQLite",
        "WriteRecorder",
    ])
module("EngineConformance", "Sources/Engines/Conformance", "Engines")
cModule("WriteRecorder", "Sources/Engines/WriteRecorder")

// MARK: - Raft

module("RaftLog", "Sources/RaftLog", "Engines", "DequeModule", exclude: ["Host"])
module("RaftHost", "Sources/RaftLog/Host", "RaftLog")

// MARK: - Data and sharding

module("FlotillaDataModel", "Sources/DataModel", "FlotillaAuth")
module("FlotillaRESP", "Sources/Network/RESP", "FlotillaDataModel")
module("FlotillaSharding", "Sources/Sharding", "FlotillaDataModel", "RaftLog", exclude: ["Placement"])
module("FlotillaPlacement", "Sources/Sharding/Placement", "FlotillaSharding")

// MARK: - Pipeline and transfer

module("FlotillaPipeline", "Sources/Pipeline", "FlotillaSharding", "FlotillaRESP", "FlotillaClientCore")
module("FlotillaTransfer", "Sources/Transfer", "FlotillaSharding", "RaftHost", "Logging")

// MARK: - Backup and import

module("FlotillaInspect", "Sources/Inspect", "FlotillaSharding")
module("FlotillaBackup", "Sources/Backup", "FlotillaInspect", "FlotillaPlacement", "FlotillaTransfer")

// MARK: - Tools

module("FlotillaCommandSupport", "Sources/CLI/Support", "Engines", "Keyspace", "ArgumentParser")
module("FlotillaInspectCommands", "Sources/CLI/Inspect", "FlotillaBackup", "FlotillaCommandSupport")
module(
    "FlotillaSimulator", "Sources/Simulator", "FlotillaPipeline", "FlotillaPlacement", "FlotillaTransfer",
    exclude: ["flotilla-sim"])
program(
    "flotilla-sim", "Sources/Simulator/flotilla-sim", "FlotillaSimulator", "FlotillaCommandSupport", "FlotillaCProcess")
program("replicated-counter", "Examples/ReplicatedCounter", "RaftHost", exclude: ["README.md"])

// MARK: - Tests

module("FlotillaTestTraits", "Tests/TestTraits")
module("FlotillaEngineFixtures", "Tests/EngineFixtures", "EngineConformance", "FlotillaInspect")
module("FlotillaRedisFuzz", "Tests/Fuzz", "FlotillaRESP")
program("test-tool", "Tests/TestTool", "FlotillaEngineFixtures", "FlotillaInspectCommands")
tests("TelemetryTests", "FlotillaTelemetry")
tests("KeyspaceTests", "Keyspace")
tests("AuthTests", "FlotillaAuth")
tests("ClientCoreTests", "FlotillaClientCore")
tests("EnginesTests", "test-tool", "FlotillaTestTraits")
tests("RaftLogTests", "FlotillaSimulator", exclude: ["Transcripts"])
tests("RESPTests", "FlotillaRedisFuzz", "FlotillaTestTraits")
tests("ShardingTests", "FlotillaPipeline", "FlotillaTestTraits")
tests("PlacementTests", "FlotillaPlacement")
tests("PipelineTests", "FlotillaSimulator", "FlotillaTestTraits")
tests("TransferTests", "FlotillaTransfer")
tests("InspectTests", "test-tool", "FlotillaTestTraits", exclude: ["Golden"])
tests("DirectoryTests", "FlotillaInspectCommands")
tests("SimulatorTests", "FlotillaSimulator", "FlotillaTestTraits")

if Context.environment["FLOTILLA_CORE"] != "1" {
    products += [
        .executable(name: "flotilla", targets: ["flotilla"]),
        .library(name: "FlotillaProgram", targets: ["FlotillaProgram"]),
        .library(name: "FlotillaClient", targets: ["Client", "Keyspace"]),
        .library(name: "FlotillaOpenSSL", targets: ["FlotillaOpenSSL"]),
    ]
    use("grpc/grpc-swift-2", from: "2.4.3", "GRPCCore")
    use("grpc/grpc-swift-protobuf", from: "2.4.1", "GRPCProtobuf")
    use("apple/swift-protobuf", from: "1.39.0", "SwiftProtobuf", traits: [])
    use("apple/swift-nio", from: "2.101.0", "NIOCore", "NIOEmbedded", "NIOHTTP1", "NIOPosix", "NIOTLS")
    use("apple/swift-nio-http2", from: "1.46.0", "NIOHPACK", "NIOHTTP2")
    use("apple/swift-nio-ssl", from: "2.37.6", "NIOSSL")
    use("apple/swift-asn1", from: "1.7.0", "SwiftASN1")
    use("HdrHistogram/hdrhistogram-swift", from: "0.2.0", "Histogram")

    // MARK: - Network and client

    module("FlotillaTLS", "Sources/Network/TLS", "Keyspace", "NIOCore", "NIOEmbedded", "NIOSSL", "NIOTLS", "SwiftASN1")
    cModule("FlotillaCCrypto", "Sources/Crypto/CCrypto", libraries: ["crypto"])
    module("FlotillaHashing", "Sources/Crypto/Hashing", "Bytes", "FlotillaCCrypto")
    module("FlotillaOpenSSL", "Sources/Crypto/OpenSSL", "FlotillaCCrypto", "FlotillaTLS")
    module("FlotillaListeners", "Sources/Network/Listeners", "FlotillaAuth", "FlotillaTLS", "NIOHTTP1", "NIOPosix")
    module(
        "FlotillaProtos", "Sources/Network/Wire/Generated", "GRPCCore", "GRPCProtobuf", "SwiftProtobuf", settings: [])
    module(
        "Wire", "Sources/Network/Wire", "FlotillaAuth", "FlotillaProtos", "FlotillaTLS", "NIOHPACK", "NIOHTTP2",
        "NIOPosix", exclude: ["Generated"], settings: [])
    module("Client", "Sources/Client", "Wire", "FlotillaClientCore", exclude: ["Core"])

    // MARK: - Backup and import

    module("FlotillaOperations", "Sources/Operations", "Client", "FlotillaBackup")

    // MARK: - Server and host

    cModule("FlotillaCLua", "Sources/Scripting/CLua", libraries: ["lua5.1", "lua5.1-cjson", "lua5.1-bitop"])
    module(
        "FlotillaScripting", "Sources/Scripting", "FlotillaCLua", "FlotillaHashing", "FlotillaRESP", exclude: ["CLua"])
    module(
        "FlotillaServer", "Sources/Server", "Client", "FlotillaListeners", "FlotillaPipeline", "FlotillaScripting",
        "FlotillaTransfer", exclude: ["Host"])
    module("FlotillaHost", "Sources/Server/Host", "FlotillaServer", "FlotillaBackup", settings: unoptimized)

    // MARK: - Tools

    cModule("FlotillaCDashboardPages", "Sources/Dashboard/CPages", exclude: ["pages"])
    module(
        "FlotillaDashboard", "Sources/Dashboard", "FlotillaCDashboardPages", "FlotillaListeners", "FlotillaOperations",
        exclude: ["CPages"], settings: unoptimized)
    module("FlotillaBench", "Sources/Bench", "Client", "FlotillaCommandSupport", "FlotillaInspect", "Histogram")
    module(
        "FlotillaClientCommands", "Sources/CLI/Client", "FlotillaHost", "FlotillaInspectCommands", "FlotillaOpenSSL",
        "FlotillaOperations")
    system("FlotillaCYAML", "Sources/CLI/CYAML", pkgConfig: "yaml-0.1", apt: "libyaml-dev")
    module(
        "FlotillaCommands", "Sources/CLI/Commands", "FlotillaBench", "FlotillaClientCommands", "FlotillaCYAML",
        "FlotillaDashboard", settings: unoptimized)
    module("FlotillaProgram", "Sources/CLI/Program", "FlotillaCommands", "FlotillaCProcess")
    program("flotilla", "Sources/CLI/flotilla", "FlotillaProgram", linking: [staticRuntime])

    // MARK: - Tests

    cModule("FlotillaCRuntimeCounts", "Benchmarks/CRuntimeCounts")
    program(
        "flotilla-counted", "Benchmarks/CountedNode", "FlotillaProgram", "FlotillaCRuntimeCounts",
        linking: [staticRuntime, .unsafeFlags(countedCalls.flatMap { ["-Xlinker", "--wrap=\($0)"] })])
    program("lock-holder", "Tests/LockHolder", "Client")
    tests("TLSTests", "FlotillaHashing", "FlotillaOpenSSL")
    tests("ClientTests", "FlotillaOperations")
    tests("ScriptingTests", "FlotillaScripting", "FlotillaTestTraits")
    tests("ServerTests", "FlotillaServer", "FlotillaTestTraits")
    tests("DashboardTests", "FlotillaDashboard")
    tests("BenchTests", "FlotillaBench")
    tests("CommandTests", "FlotillaCommands")
}

let package = Package(
    name: "flotilla", platforms: [.macOS(.v15)], products: products,
    traits: [
        .trait(name: "RocksDB", description: "The RocksDB engine (librocksdb)"),
        .trait(name: "LMDB", description: "The LMDB engine (liblmdb)"),
        .trait(name: "SQLite", description: "The SQLite engine (libsqlite3)"),
        .default(enabledTraits: ["RocksDB", "LMDB", "SQLite"]),
    ],
    dependencies: packages, targets: targets, swiftLanguageModes: [.v6], cxxLanguageStandard: .cxx20
)
