// swift-tools-version: 6.2

import PackageDescription

// Your package names Flotilla's git URL and a version. Without these variables, this one uses the enclosing checkout.
let flotilla: Package.Dependency =
    if let url = Context.environment["FLOTILLA_URL"],
        let version = Version(Context.environment["FLOTILLA_VERSION"] ?? "")
    {
        .package(url: url, exact: version)
    } else {
        .package(name: "flotilla", path: "../..")
    }

let package: Package = Package(
    name: "LevelDB",
    dependencies: [flotilla],
    targets: [
        .systemLibrary(name: "CLevelDB", providers: [.apt(["libleveldb-dev"])]),
        .target(name: "LevelDBEngine", dependencies: ["CLevelDB", .product(name: "Engines", package: "flotilla")]),
        .executableTarget(
            name: "flotilla-leveldb",
            dependencies: ["LevelDBEngine", .product(name: "FlotillaProgram", package: "flotilla")]),
        .executableTarget(
            name: "conformance",
            dependencies: [
                "LevelDBEngine", .product(name: "EngineConformance", package: "flotilla"),
                .product(name: "WriteRecorder", package: "flotilla"),
            ]),
    ]
)
