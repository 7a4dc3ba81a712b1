internal import FoundationEssentials
internal import HTTPTypes
internal import Inspection
internal import NIOCore

/// A complete response. A refusal is thrown as one.
struct Reply: Error {
    private(set) var head: HTTPResponse
    let body: ByteBuffer

    private static let protections: HTTPFields = {
        // With trusted types, the browser refuses every attempt of the page to turn a string into markup.
        let policy =
            "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
            + "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
            + "require-trusted-types-for 'script'"
        var fields: HTTPFields = [
            .contentSecurityPolicy: policy, .xContentTypeOptions: "nosniff", .cacheControl: "no-store",
            .crossOriginResourcePolicy: "same-origin",
        ]
        // The second keeps nginx from holding events back.
        for (name, value) in [("Referrer-Policy", "strict-origin"), ("X-Accel-Buffering", "no")] {
            if let name = HTTPField.Name(name) { fields[name] = value }
        }
        return fields
    }()

    static func head(_ status: HTTPResponse.Status, type: String) -> HTTPResponse {
        var head = HTTPResponse(status: status, headerFields: protections)
        head.headerFields[.contentType] = type
        return head
    }

    init(_ status: HTTPResponse.Status = .ok, bytes: [UInt8], type: String = "application/json") {
        (head, body) = (Self.head(status, type: type), ByteBuffer(bytes: bytes))
        head.headerFields[.contentLength] = String(bytes.count)
    }

    init(_ status: HTTPResponse.Status = .ok, text: String, type: String = "text/plain; charset=utf-8") {
        self.init(status, bytes: Array(text.utf8), type: type)
    }

    init(_ status: HTTPResponse.Status, error: String, _ fields: HTTPFields = [:]) {
        // Strings can always be encoded.
        self.init(status, bytes: Array((try? JSONEncoder().encode(["error": error])) ?? Data()))
        head.headerFields.append(contentsOf: fields)
    }

    init(_ failure: ViewFailure) {
        switch failure.code {
        case .invalid: self.init(.badRequest, error: failure.message)
        case .notFound: self.init(.notFound, error: failure.message)
        case .unavailable: self.init(.serviceUnavailable, error: failure.message)
        }
    }

    init(of view: View, _ arguments: [String: String]) async {
        do throws(ViewFailure) {
            self = Reply(bytes: try await view.answer(arguments))
        } catch {
            self = Reply(error)
        }
    }
}
