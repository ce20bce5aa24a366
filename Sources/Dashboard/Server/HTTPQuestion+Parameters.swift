internal import FlotillaListeners
internal import FoundationEssentials

extension HTTPQuestion {
    func number(_ name: String, _ range: ClosedRange<Int>, default: Int) throws(APIError) -> Int {
        guard let text = parameter(name) else { return `default` }
        guard let number = Int(text), range.contains(number) else {
            throw APIError(
                .badRequest, "\(name)=\(text): give a number from \(range.lowerBound) to \(range.upperBound)")
        }
        return number
    }

    /// Reads a parameter, or its variant that ends in `Base64`.
    func bytes(_ name: String) throws(APIError) -> [UInt8]? {
        guard let text = parameter("\(name)Base64") else { return parameter(name).map { Array($0.utf8) } }
        guard let data = Data(base64Encoded: text) else {
            throw APIError(.badRequest, "\(name)Base64=\(text) is not Base64")
        }
        return Array(data)
    }
}
