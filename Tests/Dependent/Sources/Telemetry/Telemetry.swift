public func report(_ value: String?) { print("read: \(value ?? "nothing")") }
