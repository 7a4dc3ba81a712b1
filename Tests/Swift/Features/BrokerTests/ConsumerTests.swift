import Services
import TaskModel
import TestTraits
import Testing
import Wire

@Suite(.clockless) struct ConsumerTests {
    @Test func creditThatIsCancelledInTheSameTurnStillGetsWhatIsReady() throws {
        let (rig, session) = (HostRig(now: 1), SessionID(2))
        rig.host.leads(isOpen: { _ in true }, isAwaited: { _ in true })
        _ = try rig.call("queues", "put", "jobs", values: [1, 2].map { EncodedValue(.raw, [$0]) })
        var consume = ServiceCall(request: 1, service: "queues", verb: "consume", name: "jobs")
        consume.limit = 1
        try rig.host.take(consume, from: session) { Caller(session, .client) }
        rig.host.take(ServiceDemand(request: 1, received: 1, limit: 2), from: session)
        rig.host.take(ServiceDemand(request: 1, received: 1, limit: 0), from: session)
        rig.host.stored = rig.host.written
        var delivered: [[UInt8]] = []
        while case .reply(let reply, _)? = rig.host.nextEffect() { delivered += reply.values.map(\.bytes) }
        #expect(delivered == [[1], [2]])
    }
}
