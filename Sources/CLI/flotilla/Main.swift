import FlotillaProgram

@main
enum Main {
    static func main() async { await runFlotilla() }
}
