import Client
import Server
import Telemetry

report(try await putAndGet(city, endpoint: CommandLine.arguments[1], certs: CommandLine.arguments[2]))
