internal import ArgumentParser
internal import FlotillaCProcess
internal import FlotillaSystem
internal import Foundation

processBegins()
StandardStreams.prepare()
// A reader of our output that goes away is no reason to die with a signal.
signal(SIGPIPE, SIG_IGN)
SimulatorCommand.main()
