import ArgumentParser

/// Declares the flags for `--help`. `ServerConfig` applies the file before the command line is parsed.
struct ConfigOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Read flags from a YAML file. FLOTILLA_SERVER_<FLAG> variables override it, and flags override both.",
            valueName: "file"), completion: .file())
    var config: String?
    @Flag(help: "Run the checks of a start, and exit without starting or changing anything.")
    var checkConfig: Bool = false
}
