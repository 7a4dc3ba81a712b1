import Services
import TaskModel
import TestTraits
import Testing
import Wire

private let hour: Int64 = 3_600_000_000

@Suite(.clockless) struct StoredCodeTests {
    private let rig = HostRig(now: 1_000 * hour, bytesMax: 1 << 20)

    @discardableResult
    private func put(_ name: String, _ bytes: [UInt8], at offset: Int64 = 0, of size: Int64 = 2) throws
        -> ServiceReply
    {
        let place: [String: NeutralValue] = ["offset": .int(offset), "size": .int(size)]
        return try rig.call("code", "put", name, place, values: [EncodedValue(.neutral, bytes)])
    }

    private func reference(_ name: String) -> EncodedValue { EncodedValue(.raw, Array(name.utf8)) }

    private func stored(_ name: String) -> [UInt8]? { try? rig.host.setup(of: reference(name)).bytes }

    private func schedule(with name: String) throws -> ServiceReply {
        let settings: [String: NeutralValue] = [
            "kind": .int(1), "digest": .bytes([UInt8](repeating: 0, count: 16)), "code": .bool(true),
            "every_us": .int(1_000 * hour),
        ]
        let values = [EncodedValue(.neutral, [0xa1, 0x66]), EncodedValue(.neutral, [0x90]), reference(name)]
        return try rig.call("schedules", "put", "tick", settings, values: values)
    }

    @Test(arguments: [false, true]) func `Pieces go on after a failover`(fromSnapshot: Bool) throws {
        try put("a", [1])
        #expect(try schedule(with: "a").isError)
        try rig.failOver(after: hour, fromSnapshot: fromSnapshot)
        rig.pass(hour)
        try put("a", [1])
        try put("a", [2], at: 1)
        #expect(stored("a") == [1, 2])
    }

    @Test func `Code stays while a session or a function has it`() throws {
        for name in ["unused", "used", "latest"] {
            try put(name, [1, 2])
            if name == "used" { #expect(try !schedule(with: name).isError) }
        }
        rig.pass(hour)
        #expect(["unused", "used", "latest"].map(stored) == [nil, [1, 2], [1, 2]])
        rig.host.left(SessionID(1))
        rig.pass(hour)
        #expect(["used", "latest"].map(stored) == [[1, 2], nil])
        _ = try rig.call("schedules", "remove", "tick")
        rig.pass(hour)
        #expect(stored("used") == nil)
    }

    @Test func `Code without room is refused, and so is its function`() throws {
        #expect(try put("large", [1], of: 2 << 20).isError)
        #expect(try put("large", [2], at: 1, of: 2 << 20).isError)
        #expect(try schedule(with: "large").value["message"]?.string?.contains("--broker-memory") == true)
    }
}
