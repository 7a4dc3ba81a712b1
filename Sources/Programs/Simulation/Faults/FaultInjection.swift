// Injects faults into nodes and their connections.

import TaskModel
import WorkerServer

extension World {
    /// Whether this fault occurs now. If so, it is counted.
    func faultOccurs(_ fault: Fault) -> Bool {
        guard random.happens(faults.share(fault)) else { return false }
        coverage.count(fault)
        return true
    }

    func planWaveFaults() {
        guard options.faults != .none, !setting.waveFaults.isEmpty else { return }
        if options.faults == .heavy { aftershocks = random.below(4) }
        for _ in 0..<(options.faults == .light ? 1 : random.number(1...3 + workloads.count)) {
            plan(within: setting.waveLength) { [unowned self] in
                // Faults at random times seldom meet requests that are on their way.
                for workload in workloads { workload.addWork() }
                inject(random.element(of: setting.waveFaults), within: setting.roundTrip)
            }
        }
    }

    func inject(_ fault: Fault, within time: Interval) {
        plan(within: time) { [unowned self] in inject(fault) }
    }

    func inject(_ fault: Fault) {
        guard !faults.isOver else { return }
        let length = upTo(random.element(of: setting.disturbances))
        let client = clients.isEmpty ? nil : random.element(of: clients)
        switch fault {
        case .partition, .oneWayPartition:
            let (peer, isOneWay, isUp) = (random.element(of: peers), fault != .partition, random.happens(500))
            note("\(fault) of \(peer.name) for \(length.inMilliseconds) ms")
            if !isOneWay || isUp { peer.muteUntil = max(peer.muteUntil, now + length) }
            if !isOneWay || !isUp { peer.deafUntil = max(peer.deafUntil, now + length) }
        case .connectionCut:
            let peer = random.element(of: peers)
            note("the connection of \(peer.name) is cut")
            // Sometimes the peer is told, and sometimes it has to find out itself.
            peer.connection?.close(tellingAfter: random.happens(700) ? upTo(.seconds(1)) : nil)
        case .outage:
            let length = length * random.element(of: [1, 6])
            note("for \(length.inMilliseconds) ms nobody can connect")
            outageUntil = max(outageUntil, now + length)
            for peer in peers { peer.connection?.close() }
        case .clientCrash: client?.crash()
        case .clientCutOff: client?.cutOff(for: length)
        case .longPause: random.element(of: nodes).pause(for: length)
        case .pauseOfAll:
            for node in nodes { node.pause(for: length) }
            for executor in workers.flatMap(\.executors) { executor.pause(for: length) }
        case .slowNode:
            let node = random.element(of: nodes)
            node.slowness = random.element(of: [1, 10, 100])
            note("\(node.name) is \(node.slowness) times slower")
        case .leaderFailure: leader?.fail()
        case .standbyFailure: random.element(of: schedulers).fail()
        case .diskFailure:
            random.element(of: schedulers.compactMap(\.store) + workers.compactMap(\.store)).disk.fail()
        case _:
            // An embedded worker only fails with its scheduler.
            let worker = random.element(of: workers)
            guard worker.isRunning, !worker.offer.isEmbedded, inject(fault, at: worker, for: length) else {
                return
            }
        }
        coverage.count(fault)
    }

    /// Returns false if the worker is in no state for this fault.
    private func inject(_ fault: Fault, at worker: WorkerNode, for length: Interval) -> Bool {
        switch fault {
        case .workerCrash: worker.crash()
        case .workerCutOff:
            worker.cutOff(for: length)
            if setting.durability == .redis, random.happens(500) {
                inject(.leaderFailure, within: setting.waveLength)
            }
        case .workerPause: worker.pause(for: length)
        case .pauseWithExecutors:
            worker.pause(for: length)
            for executor in worker.executors { executor.pause(for: length) }
        case .sickWorker:
            guard worker.loop?.isServing == true, worker.offer.engine == 0 else { return false }
            note("for \(length.inMilliseconds) ms, \(worker.name) has no executors")
            worker.sickUntil = max(worker.sickUntil, now + length)
            for executor in worker.executors where executor.phase == .ready && !executor.exceedsMemory {
                executor.die()
            }
        case .executorPause, .executorBroken, .executorKill, .memoryExceeded:
            let busy = worker.executors.filter(\.isBusy)
            guard !busy.isEmpty else { return false }
            let executor = random.element(of: busy)
            note("\(fault) at \(executor.name)")
            switch fault {
            case .executorPause: executor.pause(for: length)
            case .executorBroken: executor.breakProtocol()
            case .executorKill: executor.die()
            case _: executor.exceedMemory()
            }
        case _: preconditionFailure("\(fault) is no fault of a node")
        }
        return true
    }

    /// A scheduler has got the lease.
    func tookOver() {
        guard redis.epoch > 1, !faults.isOver else { return }
        count(failover: .takeover)
        plan(within: setting.waveLength) { [unowned self] in
            for workload in workloads where !faults.isOver { workload.addWork() }
        }
        guard aftershocks > 0 else { return }
        aftershocks -= 1
        count(failover: .takeoverOfTakeover)
        inject(
            .leaderFailure, within: random.element(of: [.milliseconds(400), setting.waveLength, .seconds(6)]))
    }
}
