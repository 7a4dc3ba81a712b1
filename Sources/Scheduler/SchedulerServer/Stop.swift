// Stops the scheduler. A graceful stop refuses new sessions and tasks, finishes the accepted tasks if there
// are workers for them, delivers the outcomes, and says goodbye to all peers. Its duration is limited.
// It does not wait for durable sessions, and does not end them: the next scheduler takes them over.

import Logging
import SchedulerCore
import SessionTransport
import Synchronization
import TaskModel

/// Requests a stop. It can be used from any thread, and the loop reads it once per turn.
final class StopSignal: Sendable {
    private let level = Atomic<UInt8>(0)

    /// Finish the accepted tasks, then stop.
    func stopGracefully() { raise(to: 1) }
    /// Stop at the end of this turn.
    func stopAtOnce() { raise(to: 2) }

    var isRaised: Bool { level.load(ordering: .acquiring) >= 1 }
    var isUrgent: Bool { level.load(ordering: .acquiring) >= 2 }

    private func raise(to wanted: UInt8) {
        _ = level.max(wanted, ordering: .acquiringAndReleasing)
    }
}

/// The progress of a stop.
enum StopProgress: Equatable {
    case serving
    /// Accepted tasks are being finished.
    case finishing(until: Instant)
    /// The goodbyes are being sent.
    case closing(until: Instant)
    case done

    var isDone: Bool { self == .done }

    var wakeUp: Instant {
        switch self {
        case .serving: .distantFuture
        case .finishing(let until), .closing(let until): until
        case .done: .origin
        }
    }
}

extension SchedulerLoop {
    /// How long the goodbyes may take to be sent.
    private static var closingTime: Interval { .milliseconds(200) }

    mutating func proceedWithStop() {
        switch stop {
        case .serving:
            guard signal.isRaised else { return }
            logger.info(
                "scheduler stops",
                metadata: ["clients": "\(peers.presentCount)", "workers": "\(peers.workerCount)"])
            publish(.stopping)
            stop = .finishing(until: now + configuration.stopTimeout)
            finishOrClose(until: now + configuration.stopTimeout)
        case .finishing(let until):
            finishOrClose(until: until)
        case .closing(let until):
            if now >= until || signal.isUrgent { stop = .done }
        case .done:
            break
        }
    }

    private mutating func finishOrClose(until: Instant) {
        let (status, clients) = (core.status(), peers.allClients().filter { !$0.isDurable })
        var unfinished = clients.reduce(0) { $0 + Int(core.snapshot(of: $1.handle)?.unfinished ?? 0) }
        // A reader of a stored batch can attach again at the next scheduler.
        for (original, attached) in batches.attached where state.sessions.contains(tasks[original].id.session)
        {
            unfinished -= attached.count {
                core.awaitsOriginal($0) && peers.client(tasks[$0].client)?.isDurable == false
            }
        }
        let canFinish = unfinished > 0 && status.slots + status.held > 0
        let isDelivered =
            clients.allSatisfy { $0.link.isDrained && $0.deferred.isEmpty }
            && objects?.uses.isEmpty != false && objects?.receivers.isEmpty != false
        if !signal.isUrgent, now < until, canFinish || !isDelivered { return }
        if unfinished > 0 {
            logger.warning("scheduler ends with unfinished tasks", metadata: ["tasks": "\(unfinished)"])
        }
        for client in clients {
            if let transport = client.transport { acceptor.close(transport, now: now) }
        }
        if state.isDurable {
            confirmOutcomesAtStop()
            acceptor.standBy(now: now)
            stop = .done
            return
        }
        for worker in peers.allWorkers() { acceptor.close(worker.transport, now: now) }
        stop = signal.isUrgent ? .done : .closing(until: now + Self.closingTime)
    }
}
