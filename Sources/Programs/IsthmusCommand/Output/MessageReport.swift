internal import ControlAPI
internal import ControlServer
internal import FoundationEssentials
internal import Inspection
internal import Isthmus
internal import Wire

/// A message that `isthmus queues NAME --peek` shows. A pickle is never opened, because that runs code.
struct MessageReport {
    /// The number of characters of a value in the table.
    private static let valueWidth = 100

    let header: DeliveryHeader
    private var value: DynamicValue?
    private var sizeBytes: Int
    private var pickledBytes: Int?
    private var error: String?

    init(_ header: DeliveryHeader, _ given: Isthmus_Broker_V1_Value) {
        self.header = header
        switch given.kind {
        case .raw(let bytes)?: (value, sizeBytes) = (.bytes(Array(bytes)), bytes.count)
        case .msgpack(let bytes)?:
            sizeBytes = bytes.count
            do {
                value = try DynamicValue(try NeutralValue(decoding: Array(bytes)))
            } catch {
                self.error = "it cannot be decoded: \(error)"
            }
        case .unreadable?, .json?, nil:
            sizeBytes = Int(clamping: given.unreadable.sizeBytes)
            if given.unreadable.pickled { pickledBytes = sizeBytes } else { error = given.unreadable.reason }
        }
    }

    /// The value in one short line.
    var summary: String {
        if let pickledBytes { return "(a pickle of \(Pretty.bytes(UInt64(pickledBytes))))" }
        let text = (value?.description ?? "(\(error ?? ""))").unicodeScalars
        let start = Pretty.escaped(String(text.prefix(Self.valueWidth)))
        return text.dropFirst(Self.valueWidth).isEmpty ? start : start + "…"
    }

    var json: JSONObject {
        [
            "id": header.id, "time_us": header.time, "deliveries": header.deliveries,
            "priority": header.priority, "reason": header.reason, "value": value, "size_bytes": sizeBytes,
            "pickled_bytes": pickledBytes, "error": error,
        ]
    }
}
