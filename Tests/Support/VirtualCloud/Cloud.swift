package import ScalingCore
import TaskModel

/// A provider and a scheduler around the real scaler, in virtual time.
package struct Cloud {
    package struct Machine {
        package var worker: NodeWorker
        package var joinsAt: Double
        package var leavesAt: Double
    }

    package private(set) var scaler: Scaler
    package private(set) var now = 0.0
    package private(set) var decisions: [Decision] = []
    package private(set) var starts = 0
    /// How many machines were stopped while their workers were connected.
    package private(set) var interruptions = 0
    package var machines: [Machine] = []
    /// By pool.
    package var startTimes: [Double]
    package var (drainTime, lifeTime) = (0.0, Double.infinity)
    package var ignoresStops = false
    private let settings: ScalingSettings
    private var hasChanged = true

    package init(_ settings: ScalingSettings) {
        self.settings = settings
        scaler = Scaler(settings, firstSerial: 0, now: .origin)
        startTimes = settings.pools.map(\.startTime)
    }

    private var instant: Instant { Instant(nanoseconds: Int64(now * 1e9)) }

    private func isConnected(_ machine: Machine) -> Bool { machine.joinsAt <= now && now < machine.leavesAt }

    package var serving: Int { machines.count { isConnected($0) && !$0.worker.isDraining } }

    package mutating func changeLeader() {
        (scaler, hasChanged) = (Scaler(settings, firstSerial: UInt32(starts), now: instant), true)
    }

    package mutating func step(_ seconds: Double, _ demands: [TaskDemand]) {
        now += seconds
        var actions: [ScalingAction] = []
        for pool in settings.pools.indices where hasChanged {
            let nodes = machines.map(\.worker.node).filter { $0.pool == pool }
            scaler.absorb(.listed(pool: pool, nodes, askedAt: instant), now: instant, into: &actions)
        }
        let workers = machines.filter(isConnected).map(\.worker)
        scaler.absorb(.observed(demands, workers), now: instant, into: &actions)
        scaler.decide(now: instant, into: &actions)
        hasChanged = !actions.isEmpty
        while !actions.isEmpty {
            if let answer = perform(actions.removeFirst()) {
                scaler.absorb(answer, now: instant, into: &actions)
            }
        }
    }

    private mutating func perform(_ action: ScalingAction) -> ScalingEvent? {
        switch action {
        case .start(let node):
            starts += 1
            let (worker, time) = (
                NodeWorker(node: node, session: SessionID(UInt64(starts))), now + startTimes[node.pool]
            )
            machines.append(Machine(worker: worker, joinsAt: time, leavesAt: time + lifeTime))
            return .startReturned(node, failure: nil)
        case .stop(let node):
            if ignoresStops { return .stopReturned(node, failure: "no answer") }
            interruptions += machines.count { $0.worker.node == node && isConnected($0) }
            machines.removeAll { $0.worker.node == node }
            return .stopReturned(node, failure: nil)
        case .drain(let session):
            for row in machines.indices where machines[row].worker.session == session {
                (machines[row].worker.isDraining, machines[row].leavesAt) = (true, now + drainTime)
            }
        case .pause(let session), .resume(let session):
            for row in machines.indices where machines[row].worker.session == session {
                machines[row].worker.isPaused = action == .pause(session)
            }
        case .report(let decision): decisions.append(decision)
        }
        return nil
    }
}
