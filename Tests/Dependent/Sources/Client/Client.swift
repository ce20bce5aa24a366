public let city = "Lisbon"
