// Reads a log from standard input and prints it with state hashes. `scripts/generate logs` builds it inside a release.

import Engines

let lines = Array(AnyIterator { readLine() })
for line in try LogReplay.run(lines, isController: CommandLine.arguments[1] == "controller", on: MemoryEngine()) {
    print(line)
}
