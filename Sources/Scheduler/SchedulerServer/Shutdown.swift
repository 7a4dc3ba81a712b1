// Stops the scheduler. A graceful stop refuses new sessions and tasks, finishes the accepted tasks if there
// are workers for them, delivers the outcomes, and says goodbye to all peers. Its duration is limited.
// It does not wait for durable sessions, and does not end them: the next scheduler takes them over.
// See `Handover.swift` of the core for what has to happen before that.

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

/// Whether this process is being stopped at once. Its worker then leaves first, perhaps before the scheduler
/// has read the goodbye of the client that owns the cluster, and that is no loss to warn of.
package enum ProcessStop {
    private static let announced = Atomic(false)

    package static func announce() { announced.store(true, ordering: .releasing) }
    static var isAnnounced: Bool { announced.load(ordering: .acquiring) }
}

/// The progress of a stop.
enum StopProgress: Equatable {
    case serving
    /// Accepted tasks are being finished.
    case finishing(until: Instant)
    /// Recorded attempts are on their way. Once all are sent, `frames` has what workers must acknowledge.
    case handingOver(until: Instant, frames: [WorkerHandle: UInt64]?)
    /// The goodbyes are being sent.
    case closing(until: Instant)
    case done

    var isDone: Bool { self == .done }

    var wakeUp: Instant {
        switch self {
        case .serving: .distantFuture
        case .finishing(let until), .handingOver(let until, _), .closing(let until): until
        case .done: .origin
        }
    }
}

final class Shutdown: Part {
    let tables: Tables
    private let acceptor: Acceptor
    private let telemetry: Telemetry
    private let results: Results
    private let sessions: Sessions
    private let signal: StopSignal

    private(set) var stop = StopProgress.serving

    init(_ basics: Basics, results: Results, sessions: Sessions, signal: StopSignal) {
        tables = basics.tables
        acceptor = basics.acceptor
        telemetry = basics.telemetry
        self.results = results
        self.sessions = sessions
        self.signal = signal
    }

    /// How long the goodbyes may take to be sent.
    private static var closingTime: Interval { .milliseconds(200) }

    /// Ends an embedded scheduler with a journal as soon as its process stops. Otherwise it might store that
    /// the worker has left, which counts against running jobs, and refuses the tasks of batches.
    func stopsWithProgram() -> Bool {
        guard configuration.isEmbedded, state.isDurable, ProcessStop.isAnnounced else { return false }
        signal.stopAtOnce()
        stop = .done
        return true
    }

    func proceedWithStop() {
        switch stop {
        case .serving:
            guard signal.isRaised else { return }
            guard leadership.isLeader else { return stop = .done }
            logger.info(
                "scheduler stops",
                metadata: ["clients": "\(peers.presentCount)", "workers": "\(peers.workerCount)"])
            telemetry.publish(.stopping)
            leadership.beginStop()
            stop = .finishing(until: now + configuration.stopTimeout)
            finishOrClose(until: now + configuration.stopTimeout)
        case .finishing(let until):
            finishOrClose(until: until)
        case .handingOver(let until, let frames):
            handOver(until: until, frames: frames)
        case .closing(let until):
            if now >= until || signal.isUrgent { stop = .done }
        case .done:
            break
        }
    }

    private func finishOrClose(until: Instant) {
        let (status, clients) = (core.status(), peers.allClients().filter { !$0.isDurable })
        var unfinished = clients.reduce(0) { $0 + Int(core.snapshot(of: $1.handle)?.unfinished ?? 0) }
        // A reader of a stored batch can attach again at the next scheduler.
        for (original, attached) in results.batches.attached
        where state.sessions.contains(tasks[original].id.session) {
            unfinished -= attached.count {
                core.awaitsOriginal($0) && peers.client(tasks[$0].client)?.isDurable == false
            }
        }
        let canFinish = unfinished > 0 && status.slots + status.held > 0
        if !signal.isUrgent, now < until, canFinish || !results.areDelivered(to: clients) { return }
        // Actors never finish.
        let actors = clients.flatMap { core.tasks(of: $0.handle) }.count { core.actor($0) != nil }
        if unfinished > (ProcessStop.isAnnounced ? actors : 0) {
            logger.warning("scheduler ends with unfinished tasks", metadata: ["tasks": "\(unfinished)"])
        }
        if state.isDurable { return handOver(until: now + configuration.stopTimeout, frames: nil) }
        closePassingClients()
        for worker in peers.allWorkers() { acceptor.close(worker.transport, now: now) }
        stop = signal.isUrgent ? .done : .closing(until: now + Self.closingTime)
    }

    private func closePassingClients() {
        for client in peers.allClients() where !client.isDurable {
            if let transport = client.transport { acceptor.close(transport, now: now) }
        }
    }

    private func handOver(until: Instant, frames: [WorkerHandle: UInt64]?) {
        var (frames, hasArrived) = (frames, false)
        if let receivers = core.handOver()?.compactMap({ peers.worker($0) }), actions.isEmpty {
            let sent =
                frames ?? Dictionary(uniqueKeysWithValues: receivers.map { ($0.handle, $0.link.lastWritten) })
            hasArrived = receivers.allSatisfy { $0.link.acknowledged >= sent[$0.handle] ?? 0 }
            frames = sent
        }
        stop = .handingOver(until: until, frames: frames)
        if !hasArrived {
            guard now >= until || signal.isUrgent else { return }
            logger.warning("scheduler ends before workers have all tasks that must not start twice")
        }
        recordUndispatched()
        closePassingClients()
        sessions.returning.confirmOutcomesAtStop()
        acceptor.standBy(now: now)
        stop = .done
    }

    /// Takes back the dispatches of attempts that workers have returned. The store writes this as it closes.
    private func recordUndispatched() {
        for client in peers.allClients() where state.sessions.contains(client.about.session) {
            for task in core.tasks(of: client.handle) {
                let attempt = core.facts(of: task).undispatched
                if attempt > 0 { state.writer.write(dispatchOf: core.id(of: task), attempt, isUndone: true) }
            }
        }
        state.commit()
    }
}
