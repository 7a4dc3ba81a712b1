// Lets clients call the executors of actors, and ends that; see docs/internals/direct-calls.md.

import Logging
package import Posix
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

/// The scheduler's connection to the executor of an actor, which takes direct calls while it is open.
package protocol PermitSocket {
    func endOutput()
    func receive(into buffer: inout [UInt8]) -> Transferred
}

extension PacketSocket: PermitSocket {}

final class DirectOffers: Part {
    private struct Permit {
        let host: TaskHandle
        let attempt: AttemptID
        let socket: any PermitSocket
        var isRevoked = false
    }

    let tables: Tables
    private let assigner: AssignWriter

    private let machine = hostName()
    /// The executors on this machine, by the attempts of their actors.
    private var addresses: [AttemptID: (address: DirectAddress, hasPermit: Bool)] = [:]
    private var addressesAtLastSweep = 0
    private var permits: [Permit] = []
    /// When to look again whether an executor has closed its revoked permit.
    private(set) var reviewDue = Instant.distantFuture
    /// Opens a permit at an executor of this worker.
    private var connect: (DirectAddress, SessionID) throws -> any PermitSocket = { address, worker in
        try PacketSocket(abstractName: address.abstractName, hello: address.hello(worker, isPermit: true))
    }

    init(_ tables: Tables, assigner: AssignWriter) {
        self.tables = tables
        self.assigner = assigner
    }

    /// For the simulator, whose executors have no sockets.
    func openPermits(with connect: @escaping (DirectAddress, SessionID) throws -> any PermitSocket) {
        self.connect = connect
    }

    func take(report: [UInt8], from worker: WorkerPeer) throws(WireError) {
        let (host, address) = try DirectAddress.reported(in: report)
        guard worker.about.host == machine, let task = core.task(host.task),
            isCurrent(task, host.number, on: worker.handle), addresses[host] == nil
        else { return }
        addresses[host] = (address, false)
        guard addresses.count > 2 * addressesAtLastSweep else { return }
        addresses = addresses.filter { host, _ in
            core.task(host.task).map { core.isHeld(host: $0, attempt: host.number) } == true
        }
        addressesAtLastSweep = addresses.count
    }

    /// Call it for a committed outcome of a worker, while the task still has its submission.
    func offer(after ended: EndedAttempt) {
        let task = ended.report.task
        guard let submission = tasks[task].submission,
            submission.flags & (Submission.asksForDirect | Submission.isDirect) != 0,
            ended.head.status == .value, ended.stored == nil,
            let client = peers.client(tasks[task].client), !client.isLasting, client.about.host == machine,
            allowsDirectCalls(client.options.usable(tasks[task].options)), !leadership.isStopping,
            case .guest(let host) = core.sharingOrder(of: task),
            case let limits = submission.flags & Submission.isPoolBatch == 0 ? DirectLimits.call : .batch,
            fits(ended, limits),
            let worker = peers.worker(ended.report.worker)?.about.session,
            let address = permittedAddress(of: host, on: worker)
        else { return }
        let options = submission.withBody { (body, _) throws(WireError) in
            try Submission(decoding: &body, flags: submission.flags).options
        }
        let assignment = assigner.directAssignment(of: task, host: host, for: client)
        (client.hasDirectOffer, tables.hasDirectOffers) = (true, true)
        client.link.beginRecord(.directOffer)
        DirectOffer(
            options: options, worker: worker, address: address, assignment: assignment, limits: limits
        ).encode(into: &client.link.writer)
        client.link.endRecord()
    }

    private func fits(_ ended: EndedAttempt, _ limits: DirectLimits) -> Bool {
        let outcome = ended.outcome
        let bytes = (0..<Int(outcome.attachments)).reduce(outcome.whole.count) {
            $0 + outcome.frame.byteCount(of: 1 + Int(outcome.firstAttachment) + $1)
        }
        return (outcome.attachments == 0 || limits == .batch) && bytes <= limits.messageBytes
            && ended.head.ranMicroseconds < limits.time.wireMicroseconds
    }

    private func allowsDirectCalls(_ options: SubmitOptions) -> Bool {
        let tooShort = 1..<Limits.directTimeLimitMillisecondsMin
        return !options.quiet && !tooShort.contains(options.timeoutMilliseconds)
            && !tooShort.contains(options.deadlineMilliseconds)
    }

    /// Opens the permit if there is none yet.
    private func permittedAddress(of attempt: AttemptID, on worker: SessionID) -> DirectAddress? {
        guard let (address, hasPermit) = addresses[attempt], let host = core.task(attempt.task),
            core.takesCalls(host: host, attempt: attempt.number)
        else { return nil }
        if hasPermit { return address }
        guard permits.count < Limits.directConnectionsMax else { return nil }
        do {
            permits.append(Permit(host: host, attempt: attempt, socket: try connect(address, worker)))
        } catch {
            logger.info(
                "the executor of an actor cannot be reached directly, so its calls pass its worker",
                metadata: ["actor": "\(attempt.task)", "why": "\(error)"])
            addresses[attempt] = nil
            return nil
        }
        addresses[attempt]?.hasPermit = true
        absorb(.direct(.permit(host: host, attempt: attempt.number, isOpen: true)))
        return address
    }

    /// Revokes the permits of actors that take no more calls. Call it before the turn's frames are sent.
    func review() {
        reviewDue = .distantFuture
        for place in permits.indices.reversed() {
            let (host, attempt) = (permits[place].host, permits[place].attempt)
            if !permits[place].isRevoked {
                if !leadership.isStopping, core.takesCalls(host: host, attempt: attempt.number) { continue }
                permits[place].isRevoked = true
                permits[place].socket.endOutput()
                addresses[attempt] = nil
            }
            var byte: [UInt8] = [0]
            if core.isHeld(host: host, attempt: attempt.number),
                permits[place].socket.receive(into: &byte) == .wouldBlock
            {
                reviewDue = now + Limits.directReportDelay
                continue
            }
            permits.remove(at: place)
            absorb(.direct(.permit(host: host, attempt: attempt.number, isOpen: false)))
            tables.decideAgain()
        }
    }
}
