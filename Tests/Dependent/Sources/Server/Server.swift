import FlotillaKV

public func putAndGet(_ value: String, endpoint: String, certs: String) async throws -> String? {
    var options = FlotillaClient.Options()
    options.security = try ClientSecurity(certsDirectory: certs, user: "admin")
    let client = FlotillaClient(endpoints: [endpoint], options: options)
    try await client.put("city", value)
    let stored = try await client.getString("city")
    await client.shutdown()
    return stored
}
