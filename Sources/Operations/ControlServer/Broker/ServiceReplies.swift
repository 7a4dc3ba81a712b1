internal import GRPCCore
internal import TaskModel
package import Wire

extension RPCError {
    /// The key of the trailing metadata that has a service's own error code.
    static let serviceCodeKey = "isthmus-code"
}

extension ServiceReply {
    var errorCode: String? { isError ? value["code"]?.string ?? "" : nil }

    /// The reply itself, unless it is an error.
    func checked() throws(RPCError) -> ServiceReply {
        guard let errorCode else { return self }
        let code: RPCError.Code =
            switch errorCode {
            case "invalid": .invalidArgument
            case "tooLarge", "full", "limit": .resourceExhausted
            case "lost": .failedPrecondition
            case "cancelled": .cancelled
            case "denied": .permissionDenied
            default: .unknown
            }
        let message = (value["message"]?.string ?? "").unicodeScalars.prefix(Limits.brokerErrorLengthMax)
        throw RPCError(
            code: code, message: String(message), metadata: [RPCError.serviceCodeKey: .string(errorCode)])
    }

    /// The value of a reply that is a count or an id.
    var number: UInt64 {
        switch value {
        case .int(let number): UInt64(clamping: number)
        case .unsigned(let number): number
        default: 0
        }
    }
}

/// What a queue says about a message that it delivers or shows.
package struct DeliveryHeader: Sendable {
    package let id: UInt64
    /// Of the put, in microseconds since 1970.
    package let time: Int64
    package let deliveries: UInt32
    package let priority: Int32
    /// Why it is a dead letter.
    package let reason: String?

    /// Reads the value of a reply to `consume` or `peek` (docs/internals/services.md).
    package static func all(in value: NeutralValue) throws(WireError) -> [DeliveryHeader] {
        guard case .array(let parts) = value, case .bytes(let packed)? = parts.first else { return [] }
        var reasons: [NeutralValue] = []
        if parts.count > 1, case .array(let given) = parts[1] { reasons = given }
        return try packed.withBytes { bytes throws(WireError) in
            var reader = ByteReader(bytes)
            var headers: [DeliveryHeader] = []
            while reader.remaining > 0 {
                headers.append(
                    DeliveryHeader(
                        id: try reader.uint64("id"), time: Int64(bitPattern: try reader.uint64("time")),
                        deliveries: try reader.uint32("deliveries"),
                        priority: Int32(bitPattern: try reader.uint32("priority")),
                        reason: headers.count < reasons.count ? reasons[headers.count].string : nil))
            }
            return headers
        }
    }
}

extension NeutralValue {
    /// The arguments of a call. Those that are nil keep their defaults.
    package static func named(_ arguments: KeyValuePairs<String, NeutralValue?>) -> NeutralValue {
        .map(arguments.compactMap { key, value in value.map { NeutralPair(.string(key), $0) } })
    }
}
