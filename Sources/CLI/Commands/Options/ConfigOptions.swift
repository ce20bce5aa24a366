import ArgumentParser

/// Declares the flags for `--help`. `ServerConfig` applies the file before the command line is parsed.
struct ConfigOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Read flags from a YAML file. FLOTILLA_SERVER_<FLAG> variables override it, and flags override both.",
            valueName: "file"), completion: .file())
    var config: String?
    @Flag(help: "Validate the configuration and certificates, then exit without starting.")
    var checkConfig: Bool = false
}
