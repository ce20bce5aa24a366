// swift-tools-version: 6.2
//
// A package whose module names are likely to collide with Flotilla's. scripts/check dependent builds it.

import PackageDescription

guard let url = Context.environment["FLOTILLA_URL"],
    let version = Version(Context.environment["FLOTILLA_VERSION"] ?? "")
else { fatalError("run scripts/check dependent") }

let package = Package(
    name: "Dependent",
    dependencies: [.package(url: url, exact: version)],
    targets: [
        .target(name: "Telemetry"),
        .target(name: "Client"),
        .target(
            name: "Server",
            dependencies: [
                .product(name: "FlotillaClient", package: "flotilla", moduleAliases: ["Client": "FlotillaKV"])
            ]),
        .executableTarget(name: "App", dependencies: ["Server", "Telemetry", "Client"]),
        // The check copies Examples/ReplicatedCounter here.
        .executableTarget(name: "ReplicatedCounter", dependencies: [.product(name: "RaftLog", package: "flotilla")]),
    ]
)
