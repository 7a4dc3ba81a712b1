import TaskModel
import TestTraits
import Testing
import Wire

@Suite(.clockless) struct ServiceRecordTests {
    struct Head: Decodable, Sendable {
        let request: UInt64
        let received: UInt64?
        let limit: UInt64?
        let items: UInt64?
        let name: String?
    }

    @Test(arguments: [RecordType.call, .reply, .demand])
    func `The records of services are read, and written as the same bytes`(type: RecordType) throws {
        for vector in try Vector<Head>.all("\(type)") {
            let head = vector.value
            var writer = ByteWriter()
            let start = writer.beginRecord(type, flags: vector.flags ?? 0)
            try withSpan(vector.bytes) { bytes in
                var reader = ByteReader(bytes)
                let record = try reader.record(attachmentsBefore: 0)
                var body = ByteReader(body: record, of: bytes)
                if type == .call {
                    let call = try ServiceCall(decoding: &body, flags: record.flags)
                    #expect(
                        [call.request, call.received, call.limit] == [
                            head.request, head.received, head.limit,
                        ])
                    #expect(call.name == head.name)
                    try call.encode(into: &writer)
                } else if type == .reply {
                    let reply = try ServiceReply(decoding: &body, flags: record.flags)
                    #expect([reply.request, reply.items] == [head.request, head.items])
                    #expect(reply.flags == vector.flags)
                    try reply.encode(into: &writer)
                } else {
                    let demand = try ServiceDemand(decoding: &body)
                    #expect([demand.received, demand.limit] == [head.received, head.limit])
                    demand.encode(into: &writer)
                }
            }
            writer.endRecord(start)
            #expect(writer.bytes.hex == vector.hex, "\(type): \(vector.name)")
        }
    }
}
