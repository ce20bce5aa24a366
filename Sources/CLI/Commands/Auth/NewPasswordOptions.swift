import ArgumentParser
import FlotillaClientCommands
import FlotillaCommandSupport
internal import FlotillaSystem
import Glibc

/// The source of a new password. It is never an argument, which `ps` would show.
struct NewPasswordOptions: ParsableArguments {
    @Option(
        help: "Read the new password from this file's first line instead of prompting.", transform: ArgumentText.path)
    var newPasswordFile: String?
    @Flag(help: "Set no password: the user authenticates only by certificate.") var noPassword: Bool = false

    func validate() throws {
        if noPassword, newPasswordFile != nil {
            throw ValidationError("Give --new-password-file or --no-password, not both.")
        }
    }

    /// Returns no bytes for `--no-password`.
    func read() throws -> [UInt8] {
        if noPassword { return [] }
        if let newPasswordFile { return try PasswordFile.read(newPasswordFile) }
        guard isatty(STDIN_FILENO) == 1 else {
            throw ValidationError("There is no terminal to prompt on; give --new-password-file or --no-password.")
        }
        let password: [UInt8] = Self.prompt("New password: ")
        guard !password.isEmpty else {
            throw ValidationError("The password is empty; type one, or give --no-password.")
        }
        guard Self.prompt("Repeat the password: ") == password else { throw ValidationError("The passwords differ.") }
        return password
    }

    private static func prompt(_ text: String) -> [UInt8] {
        getpass(text).map { Array(UnsafeRawBufferPointer(start: $0, count: strlen($0))) } ?? []
    }
}
