import Logging
import Metrics
import ObjectStore
import Posix
import SessionTransport
import TaskModel
import Wire
import WorkerCore

/// Handles the records that executors send, and the end of their processes.
extension WorkerLoop {
    /// The number of reads from one executor per turn. It prevents an executor with many results from
    /// delaying the others.
    private static let readsPerTurnMax = 8

    func absorbInput(of process: ExecutorProcess) {
        guard !process.isClosed else { return }
        for _ in 0..<Self.readsPerTurnMax {
            let transferred: Transferred
            do {
                transferred = try process.input.read(from: process.socket)
            } catch {
                // The socket of a process that dies with unread input is reset. The end of the process will
                // show why.
                close(process)
                return
            }
            switch transferred {
            case .bytes: break
            case .wouldBlock: return
            case .endOfFile:
                close(process)
                return
            }
            guard absorbRecords(of: process) else { return }
            if process.input.hasRoom { return }
        }
    }

    /// Returns false if the executor violated the protocol.
    private func absorbRecords(of process: ExecutorProcess) -> Bool {
        do {
            while let record = try process.input.next() { try absorb(record, of: process) }
            return true
        } catch {
            logger.error(
                "an executor violated the protocol; it is killed",
                metadata: ["executor": "\(process.index.rawValue)", "why": "\(error)"])
            process.kill(because: "it wrote bytes to its worker's socket that no executor writes: \(error)")
            absorb(.executorBroke(process.index))
            close(process)
            return false
        }
    }

    /// The executor has closed its socket. Usually the process is about to end; otherwise it is killed.
    private func close(_ process: ExecutorProcess) {
        guard !process.isClosed else { return }
        process.isClosed = true
        process.closeDeadline = now + Self.closeTimeout
        unwatch(process)
    }

    private static let closeTimeout = Interval.seconds(1)

    func killClosed() {
        for case let process? in processes where process.closeDeadline <= now {
            process.closeDeadline = .distantFuture
            process.kill(because: "it closed its worker's socket and did not end")
            absorb(.executorBroke(process.index))
        }
    }

    private func absorb(_ record: ExecutorRecord, of process: ExecutorProcess) throws(WireError) {
        guard let type = RecordType.OfExecutor(record.type) else {
            throw WireError("an executor does not send \(record.type)")
        }
        switch type {
        case .workerFinished:
            try finished(record, of: process)
        case .returned, .workerStarted:
            let attempts = try process.input.withBody(record) { (body) throws(WireError) in
                var reader = ByteReader(body)
                return try reader.attempts()
            }
            for attempt in attempts {
                guard let handle = core.find(attempt) else { continue }
                let event: Event =
                    type == .returned
                    ? .attemptReturned(handle, by: process.index) : .hostBegan(handle, in: process.index)
                absorb(event)
            }
        case .ready:
            process.fields = try fields(record, of: process)
            ready(process)
        case .report:
            if case .bytes(let report)? = try fields(record, of: process)["metrics"]?.value {
                forward(report)
            }
        case .failed:
            process.failure = try process.input.withBody(record) { (body) throws(WireError) in
                var reader = ByteReader(body)
                let count = Int(try reader.uint32("text length"))
                try reader.skip(4, "zero")
                return try reader.string(count, "text")
            }
            // The executor has served tasks until now and asks to be replaced. Attempts that it has not
            // begun run in another one.
            if !process.fields.isEmpty {
                process.killed = process.failure
                // Such as `max_tasks_per_child`, which is no reason for a warning.
                if process.failure?.hasPrefix("planned: ") == true { process.isRetired = true }
                absorb(.executorUnfit(process.index))
            }
        }
    }

    private func fields(_ record: ExecutorRecord, of process: ExecutorProcess) throws(WireError) -> [Field] {
        try process.input.withBody(record) { (body) throws(WireError) in
            var reader = ByteReader(body)
            let count = try reader.uint32("number of fields")
            try reader.skip(4, "zero")
            return try reader.fields(count: count)
        }
    }

    /// Passes users' metrics on. They are dropped while there is no scheduler, so that they cannot pile up.
    private func forward(_ metrics: [UInt8]) {
        guard link.isWelcome else { return }
        // An older scheduler reads the load from every report.
        let load = core.snapshot()
        link.report([
            Field("metrics", .bytes(metrics)), Field("running", .unsigned(UInt64(load.running.count))),
            Field("queued", .unsigned(UInt64(load.queued + load.waitingInPipelines + values.waitingCount))),
        ])
    }

    private func ready(_ process: ExecutorProcess) {
        guard process.fields["wire"]?.unsigned == UInt64(ProtocolVersion.highest) else {
            let spoken = process.fields["wire"]?.unsigned.map { "\($0)" } ?? "none"
            let failure =
                "\(commandLine(of: process)) speaks version \(spoken) of the executor protocol, this worker "
                + "\(ProtocolVersion.highest); install both from one release."
            process.failure = failure
            process.kill(because: failure)
            return
        }
        executorStart.recordNanoseconds((now - process.startedAt).nanoseconds)
        packages.executorReady(process)
        absorb(.executorReady(process.index))
    }

    // MARK: Results

    private func finished(_ record: ExecutorRecord, of process: ExecutorProcess) throws(WireError) {
        var outcome = try process.input.withBody(record) { (body) throws(WireError) in
            try ExecutorOutcome(body, attachments: record.attachments)
        }
        let head = outcome.head
        let ran: Interval? =
            switch head.status {
            case .value, .exception: .microseconds(Int64(head.ranMicroseconds))
            case .cancelled, .lost, .timedOut, .refused: nil
            }
        guard
            let (verdict, handle) = core.finish(
                head.attempt, status: head.status, ran: ran, by: process.index, now: now, into: &actions)
        else { return }
        let payload = release(handle)
        switch verdict {
        case .forward: break
        case .forwardAs(.lost, .limitExceeded):
            // The executor only says that the attempt was stopped.
            finishedCounter.increment()
            let detail = describe(.lost, .limitExceeded, head.attempt, process)
            return link.conclude(head.attempt, .lost, .limitExceeded, detail)
        case .forwardAs(let status, let reason): (outcome.head.status, outcome.head.reason) = (status, reason)
        case .discard, .stale: return
        }
        outcome.head.worker = link.session
        finishedCounter.increment()
        let object = process.input.withBody(record) {
            values.report(outcome, body: $0, of: payload, now: now)
        }
        guard let object, core.attemptCount * object.bytes > store.freeBytes else { return }
        // Their results would not fit. When they come back, they wait for room.
        for handle in values.attempts(underestimating: object.bytes, of: payload.function) {
            absorb(.retractRequested(handle))
        }
    }

    // MARK: End of executors

    /// Handles the end of a process, after reading everything that it wrote.
    func absorbEnd(of process: ExecutorProcess) {
        guard process.status == nil else { return }
        do {
            guard let status = try process.reap() else { return }
            readRest(of: process)
            process.status = status
        } catch {
            logger.error("an executor cannot be waited for", metadata: ["why": "\(error)"])
            process.status = .signal(9)
        }
        process.explainEnd()
        if !process.isClosed {
            process.isClosed = true
            unwatch(process)
        }
        process.closeDeadline = .distantFuture
        unwatchEnd(of: process)
        if isLeaving { return }
        access.ended(process, tellingOver: link.outgoing)
        if !process.isRetired { executorsLostCounter.increment() }
        var told: Logger.Metadata = [
            "executor": "\(process.index.rawValue)", "pid": "\(process.processID)",
        ]
        if let status = process.status { told["how"] = "\(status)" }
        if let why = process.killed ?? process.failure { told["why"] = "\(why)" }
        logger.log(level: process.isRetired ? .info : .warning, "an executor ended", metadata: told)
        if process.activity == .initializer {
            absorb(.initializerEnded(process.initializing, in: process.index))
        }
        absorb(.executorDied(process.index))
        endOrphans()
        if process.fields.isEmpty, process.environment != .own {
            packages.executorFailedToStart(
                in: process.environment, startFailure(of: process), poller, now: now)
            tendPackages()
        }
        failWhenColdStartFails(process)
    }

    private func readRest(of process: ExecutorProcess) {
        while !process.isClosed {
            guard let transferred = try? process.input.read(from: process.socket) else { break }
            guard case .bytes = transferred else { break }
            guard absorbRecords(of: process) else { return }
        }
        let unwritten = process.unwrittenResults()
        guard !unwritten.isEmpty else { return }
        process.input.restart(with: unwritten)
        _ = absorbRecords(of: process)
    }

    /// Before the worker has joined, an executor that reports a fatal error or fails repeatedly ends the
    /// worker. Whoever started the worker then sees the error.
    private func failWhenColdStartFails(_ process: ExecutorProcess) {
        guard case .warming = stage else { return }
        let isFinal =
            process.failure != nil || core.failures(of: process.index) >= Limits.executorStartFailuresMax
        guard isFinal else { return }
        failure = WorkerError(startFailure(of: process))
    }

    /// A message that says why this executor does not start.
    func startFailure(of process: ExecutorProcess) -> String {
        if let failure = process.failure { return failure }
        let how = process.killed ?? process.status.map { "it \($0)" } ?? "it cannot be started"
        let words = process.lastOutput()
        let output = words.isEmpty ? "" : " Its last output:\n\(words)"
        let isSwift = core.kind(of: process.index) == .swift
        let advice =
            isSwift && process.status == .code(0)
            ? " The main of an executable for --swift calls `TaskRegistry`, which serves tasks."
            : ""
        return "The executor \(commandLine(of: process)) does not start: \(how).\(advice)\(output)"
    }

    /// Nil if the executors of this kind can keep guests. A Swift executable may be of an earlier release.
    func whyNoHost(of kind: ExecutorKind) -> String? {
        for case let process? in processes where core.kind(of: process.index) == kind {
            guard !process.fields.isEmpty, process.fields["hosts"] == nil else { continue }
            return "\(commandLine(of: process)) on worker \(configuration.name) cannot run actors or several "
                + "tasks at once; build it with this release."
        }
        return nil
    }

    func commandLine(of process: ExecutorProcess) -> String {
        commandLines[core.kind(of: process.index)]?.arguments.joined(separator: " ") ?? "of no kind"
    }
}
