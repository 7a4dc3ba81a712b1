// Converts between the values of broker.proto and the payloads that services keep.

internal import ControlAPI
internal import FoundationEssentials
internal import GRPCCore
internal import SwiftProtobuf
internal import TaskModel
internal import Wire

typealias BrokerValue = Isthmus_Broker_V1_Value

/// How a reader wants its values.
enum ValueForm {
    case json, msgpack

    init(_ form: Isthmus_Broker_V1_Form) throws(RPCError) {
        switch form {
        case .json: self = .json
        case .msgpack: self = .msgpack
        case .UNRECOGNIZED(let number): throw .wrong("form", "\(number)", expected: "a Form of this version")
        }
    }

    /// The value in this form, or `unreadable` with the reason.
    func value(of payload: EncodedValue) -> BrokerValue {
        let payload = payload.withoutContext.withoutOrigins
        switch (payload.codec, self) {
        case (.raw, _): return .with { $0.raw = Data(payload.bytes) }
        case (.neutral, .msgpack): return .with { $0.msgpack = Data(payload.bytes) }
        case (.pickle, _): return unreadable(payload, "it is a pickle, which only Python clients can read")
        case (.neutral, .json):
            do throws(NeutralError) {
                let value = try NeutralValue(decoding: payload.bytes)
                // This is how clients send plain bytes.
                if case .bytes(let bytes) = value { return .with { $0.raw = Data(bytes.array) } }
                let text = try value.jsonText()
                return .with { $0.json = text }
            } catch {
                return unreadable(payload, "it cannot be given as JSON: \(error)")
            }
        }
    }

    private func unreadable(_ payload: EncodedValue, _ reason: String) -> BrokerValue {
        .with {
            $0.unreadable = .with {
                $0.reason = reason
                $0.sizeBytes = UInt64(payload.bytes.count)
                $0.pickled = payload.codec == .pickle
            }
        }
    }
}

extension BrokerValue {
    var whyUnreadable: String? {
        if case .unreadable(let unreadable)? = kind { unreadable.reason } else { nil }
    }

    /// Checks all values before any is sent, so that no consumer gets one that it cannot decode.
    static func payloads(of values: [BrokerValue]) throws(RPCError) -> [EncodedValue] {
        var payloads: [EncodedValue] = []
        for (index, value) in values.enumerated() {
            do throws(NeutralError) {
                payloads.append(try value.payload())
            } catch {
                let problem = error.description.prefix(Limits.brokerErrorLengthMax)
                throw RPCError(code: .invalidArgument, message: "`values[\(index)]` is wrong: \(problem)")
            }
        }
        return payloads
    }

    private func payload() throws(NeutralError) -> EncodedValue {
        switch kind {
        case .json(let text)?: return EncodedValue(.neutral, try NeutralValue(json: text).encoded())
        case .raw(let bytes)?: return EncodedValue(.raw, Array(bytes))
        case .msgpack(let data)?:
            let bytes = Array(data)
            do {
                _ = try NeutralValue(decoding: bytes)
            } catch {
                throw NeutralError("it is not one MessagePack value that clients can read: \(error)")
            }
            return EncodedValue(.neutral, bytes)
        case .unreadable?, nil: throw NeutralError("set one of `json`, `msgpack` and `raw`")
        }
    }
}
