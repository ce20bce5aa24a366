internal import Bytes
internal import GRPCCore
internal import SwiftProtobuf

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

/// Responds to the requests of `grpc.reflection.v1` and `v1alpha`, which have the same wire format.
package struct ReflectionIndex: Sendable {
    private enum RequestField: UInt64 {
        case host = 1
        case fileByName = 3
        case fileOfSymbol, fileOfExtension, extensionNumbers, listServices
    }

    private enum ResponseField {
        static let host: UInt64 = 1
        static let request: UInt64 = 2
        static let files: UInt64 = 4
        static let extensionNumbers: UInt64 = 5
        static let services: UInt64 = 6
        static let error: UInt64 = 7
    }

    package static let shared: ReflectionIndex = {
        do { return try ReflectionIndex() } catch { invariantFailure("invalid generated descriptors: \(error)") }
    }()

    private var files: [String: (encoded: [UInt8], imports: [String])] = [:]
    private var fileOfSymbol: [String: String] = [:]

    private init() throws {
        let bytes: [UInt8] = Array(Data(base64Encoded: encodedDescriptors, options: .ignoreUnknownCharacters) ?? Data())
        for file in try Google_Protobuf_FileDescriptorSet(serializedBytes: bytes).file {
            files[file.name] = (try file.serializedBytes(), file.dependency)
            var symbols: [String] = Self.symbols(file.messageType, file.enumType)
            for service in file.service {
                symbols += [service.name] + service.method.map { "\(service.name).\($0.name)" }
            }
            for symbol in symbols { fileOfSymbol["\(file.package).\(symbol)"] = file.name }
        }
    }

    private static func symbols(
        _ messages: [Google_Protobuf_DescriptorProto], _ enums: [Google_Protobuf_EnumDescriptorProto]
    ) -> [String] {
        var names: [String] = enums.flatMap { [$0.name] + $0.value.map(\.name) }
        for message in messages {
            let members: [String] = message.field.map(\.name) + symbols(message.nestedType, message.enumType)
            names += [message.name] + members.map { "\(message.name).\($0)" }
        }
        return names
    }

    package func response(to request: UnsafeRawBufferPointer, services: [String]) throws -> [UInt8] {
        var reader: ProtobufReader = ProtobufReader(request)
        var response: ByteWriter = ByteWriter()
        var (query, name): (RequestField?, String) = (nil, "")
        while let field = try reader.next() {
            guard field.type == .bytes, let known = RequestField(rawValue: field.number) else {
                try reader.skip(field)
                continue
            }
            let text: String = String(decoding: try reader.blob(), as: UTF8.self)
            if known == .host { response.field(ResponseField.host, text) } else { (query, name) = (known, text) }
        }
        response.optionalField(ResponseField.request, Array(request))
        switch query {
        case .listServices:
            response.field(ResponseField.services) { list in
                for service in services { list.field(1) { $0.field(1, service) } }
            }
        case .fileByName where files[name] != nil, .fileOfSymbol where fileOfSymbol[name] != nil:
            response.field(ResponseField.files) { append(file: fileOfSymbol[name] ?? name, to: &$0) }
        case .extensionNumbers where fileOfSymbol[name] != nil:
            response.field(ResponseField.extensionNumbers) { $0.field(1, name) }
        case nil: throw RPCError(code: .invalidArgument, message: "the reflection request has no query")
        default:
            response.field(ResponseField.error) { error in
                error.field(1, UInt64(RPCError.Code.notFound.rawValue))
                error.field(2, "no such file, symbol or extension")
            }
        }
        return response.bytes
    }

    /// The file, followed by everything that it imports.
    private func append(file name: String, to list: inout ByteWriter) {
        guard let file = files[name] else { return }
        list.field(1, file.encoded)
        for imported in file.imports { append(file: imported, to: &list) }
    }
}
