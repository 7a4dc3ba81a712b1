import SessionCore
import TaskModel
import TestTraits
import Testing

/// When silent peers are given up, with the default times.
@Suite(.clockless) struct OutageWatchTests {
    private struct Peer {
        var machine: Int?
        var isWorker = true
        /// In seconds. It sends a heartbeat in each other second.
        var silent = 0..<0
        var closedAt: Int?
    }

    /// Last heard in second 10.
    private let forEver = 11..<1_000

    /// The second in which each peer is lost.
    private func losses(_ peers: Peer..., bound: Interval = Limits.outageMax) -> [Int?] {
        let watch = OutageWatch(heartbeat: .seconds(1), workerLease: .seconds(5), bound: bound)
        var hearings = peers.map { Hearing(isWorker: $0.isWorker, machine: $0.machine) }
        var lost = [Int?](repeating: nil, count: peers.count)
        for second in 1...400 {
            let now = Instant.origin + .seconds(Int64(second))
            for (index, peer) in peers.enumerated() where lost[index] == nil {
                hearings[index].lease = .seconds(peer.isWorker ? 5 : 60)
                if !peer.silent.contains(second) { hearings[index].lastHeard = now }
                if peer.closedAt == second { hearings[index].interruptedAt = now }
            }
            watch.review(&hearings, now: now)
            for (index, peer) in hearings.enumerated() where lost[index] == nil {
                if now >= max(peer.lastHeard + peer.lease, peer.sparedUntil) { lost[index] = second }
            }
        }
        return lost
    }

    @Test func beforeAWitnessTheLeaseCounts() {
        let client = Peer(machine: 3, isWorker: false, silent: forEver)
        #expect(losses(Peer(machine: 1, silent: forEver), Peer(machine: 2), client) == [15, nil, 70])
    }

    @Test(arguments: [14, 19, 100, 180]) func nobodyIsLostInAnOutage(end: Int) {
        let client = Peer(machine: 3, isWorker: false, silent: 11..<end + 2)
        let workers = (Peer(machine: 1, silent: 11..<end), Peer(machine: 2, silent: 12..<end + 6))
        #expect(losses(workers.0, workers.1, client, Peer()) == [nil, nil, nil, nil])
    }

    @Test func eachReturnGivesTheOthersTime() {
        let (first, second) = (Peer(machine: 1, silent: 11..<20), Peer(machine: 2, silent: 11..<45))
        #expect(losses(first, second, Peer(machine: 3, silent: forEver)) == [nil, nil, 75])
    }

    @Test func theOnlyWorkerIsSparedWithTheClientsOfItsTasks() {
        let (worker, laptop) = (Peer(machine: 1, silent: forEver), Peer(machine: 2, isWorker: false))
        #expect(
            losses(worker, Peer(machine: 1, isWorker: false, silent: forEver), laptop) == [190, 190, nil])
        #expect(losses(worker, laptop, Peer()) == [15, nil, nil])
        #expect(losses(worker, bound: .zero) == [15])
    }

    @Test func theNetworkDoesNotExplainEverySilence() {
        #expect(losses(Peer(silent: forEver)) == [15])
        #expect(losses(Peer(machine: 1, silent: forEver, closedAt: 11)) == [15])
        #expect(losses(Peer(machine: 1, silent: forEver, closedAt: 30)) == [190])
    }
}
