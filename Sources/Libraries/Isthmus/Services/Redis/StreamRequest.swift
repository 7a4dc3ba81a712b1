import FoundationEssentials
import TaskModel
import Wire

/// What a program asks of the `StreamLane` of a queue or a topic.
enum StreamRequest: Sendable {
    case put(StreamPut)
    case settle(StreamSettlement)
    case take(StreamTake)
    /// The take is to be answered after one try, with or without messages.
    case withdraw(StreamTake)
    case subscribe(number: UInt64, holdsBack: Bool, AttemptID?, Promise<[StreamValue]>)
    case unsubscribe(number: UInt64)
    /// Any other verb. It sees the effects of all earlier requests that do not wait for room.
    case call(verb: String, [String], hasEffect: Bool, Promise<[StreamValue]>)
    case ended(AttemptID)
    /// There may be new entries.
    case woken

    func fail(_ error: any Error) {
        switch self {
        case .put(let put): put.promise.resolve(.failure(error))
        case .settle(let settlement): settlement.promise.resolve(.failure(error))
        case .take(let take): take.promise.resolve(.failure(error))
        case .subscribe(_, _, _, let promise), .call(_, _, _, let promise): promise.resolve(.failure(error))
        case .withdraw, .unsubscribe, .ended, .woken: break
        }
    }
}

/// Messages that are stored together.
struct StreamPut: Sendable {
    let values: [EncodedValue]
    let bytes: Int
    let delay: Duration
    let waitsForRoom: Bool
    let promise = Promise<StreamValue>()
}

/// The end of at most `Limits.streamCallMessages` deliveries.
struct StreamSettlement: Sendable {
    let holds: [UInt64]
    /// Nil for an acknowledgement.
    let rejection: Rejection?
    let promise = Promise<Void>(logsFailure: true)
}

/// A wait for up to `count` messages.
struct StreamTake: Sendable {
    let count: Int
    /// 0 for a queue.
    let subscription: UInt64
    let attempt: AttemptID?
    let promise = Promise<(missed: Int, rows: [StreamRow], roundTrip: Interval)>()
}

/// A message as the scripts return it.
struct StreamRow: Sendable {
    let entry: String
    let id: String
    let deliveries: Int
    let reason: String?
    let field: String
    let data: [UInt8]
    /// Identifies this delivery within the process.
    var hold: UInt64 = 0

    static func all(in values: ArraySlice<StreamValue>) -> [StreamRow] {
        stride(from: values.startIndex, through: values.endIndex - 6, by: 6).map {
            StreamRow(
                entry: values[$0].text, id: values[$0 + 1].text, deliveries: values[$0 + 2].number,
                reason: values[$0 + 3].bytes.isEmpty ? nil : values[$0 + 3].text, field: values[$0 + 4].text,
                data: values[$0 + 5].bytes)
        }
    }

    /// Throws the reason if the entry has no value, or JSON that is not valid.
    func value() throws(NeutralError) -> EncodedValue {
        switch field {
        case "msgpack": return EncodedValue(.neutral, data)
        case "bytes": return EncodedValue(.raw, data)
        case "pickle": return EncodedValue(.pickle, data)
        case "json":
            do {
                return try MessageCoding().encode(JSONDecoder().decode(DynamicValue.self, from: Data(data)))
            } catch {
                throw NeutralError("it is not valid JSON: \(error)")
            }
        default: throw NeutralError(String(decoding: data, as: UTF8.self))
        }
    }

    func delivery(_ value: EncodedValue, isDead: Bool) -> Delivery {
        let milliseconds = Int64(id.prefix { $0 != "-" }) ?? 0
        return Delivery(
            id: .entry(id, hold: hold), value: value, microseconds: min(milliseconds, .max / 1_000) * 1_000,
            deliveries: deliveries, priority: 0, reason: isDead ? reason : nil)
    }
}

extension Duration {
    /// Rounded up, as an argument of a script.
    var streamMilliseconds: String {
        "\(Int((min(self, Limits.streamDelayMax) / .milliseconds(1)).rounded(.up)))"
    }
}
