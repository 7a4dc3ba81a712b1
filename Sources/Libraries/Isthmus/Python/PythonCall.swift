import Synchronization
import TaskModel
import Wire

/// One call of an interpreter. It is one task, unless Python calls a closure: that ends the task, and the
/// closure's result is the argument of another, in which the call goes on. A coroutine also ends the
/// task if other requests wait, and its result is fetched by a later one.
struct PythonCall: Sendable {
    private let process: PythonProcess
    private let number: Int
    private let began = ContinuousClock.now
    private var wasSuspended = false
    /// The last callback that has arrived; 0 if there was none.
    private var callback = 0

    private init(_ process: PythonProcess) {
        self.process = process
        number = process.nextNumber()
    }

    nonisolated(nonsending) static func run(_ request: PythonRequest) async throws -> PythonReply {
        try Task.checkCancellation()
        var call = PythonCall(request.process)
        if !request.isUpkeep { call.process.calls.begin(call.number) }
        defer { if !request.isUpkeep { call.process.calls.end(call.number) } }
        do {
            var reply: PythonReply
            do {
                reply = try await call.converse(request)
            } catch is CancellationError where call.process.hasAwaited.load(ordering: .relaxed) {
                reply = try await call.recover(request)
            }
            // Python keeps the result of a coroutine until it is known to have arrived.
            if !request.isUpkeep, reply.reference?.number != call.number {
                call.process.release([call.number])
            }
            call.finish()
            return reply
        } catch {
            throw await call.fail(error, request)
        }
    }

    nonisolated(nonsending) private mutating func converse(
        _ request: PythonRequest
    ) async throws -> PythonReply {
        defer { withExtendedLifetime(request) {} }
        var reply = try await deliver(request)
        guard reply.kind == .callback || reply.kind == .suspended else { return reply }
        let started = ContinuousClock.now - .microseconds(Int64(reply.outcome.head.ranMicroseconds))
        while reply.kind == .callback || reply.kind == .suspended {
            let answer = try await reply.kind == .callback ? answer(reply) : resumption(of: request, started)
            if !request.isUpkeep { try checkTime(started, reply, isCleanup: request.isCleanup) }
            do {
                reply = try await deliver(answer)
            } catch let error as IsthmusError where error == process.end && error != .closed {
                // Another error than `end`, which says that a call has not begun.
                throw IsthmusError.lost(reply.outcome.failure(of: reply.entry, detail: "\(error)"))
            }
        }
        return reply
    }

    /// A coroutine may have ended before its cancellation, and taken a message. As in asyncio, its result
    /// stands.
    private func recover(_ first: PythonRequest) async throws -> PythonReply {
        let recovered = Promise<PythonReply?>()
        Task.detached {
            var request = PythonRequest(
                process, verb: "recover", first.flags.intersection(.wantsValue).union(.isUrgent))
            // A number always encodes. If the request fails, the caller gets its `CancellationError`.
            try? await request.add([number])
            let reply = try? await process.send(request, number: number)
            recovered.resolve(.success(reply))
        }
        // Most other calls have no coroutine, and their cancellation must not wait for a long call.
        let limit = wasSuspended ? nil : Limits.pythonUnwindWait
        await Task { await recovered.wait(within: limit) }.value
        recovered.resolve(.success(nil))
        guard let reply = try recovered.result?.get(), reply.hasResult
        else { throw CancellationError() }
        return reply
    }

    /// Waits until the coroutine has ended or the time is up. Returns the request for its result.
    nonisolated(nonsending) private mutating func resumption(
        of first: PythonRequest, _ started: ContinuousClock.Instant
    ) async throws -> PythonRequest {
        // The call has left Python's stack.
        finish()
        wasSuspended = true
        let (news, options) = (process.calls.beginWaiting(number), process.callOptions)
        process.runEventLoop()
        let deadline = first.isCleanup ? nil : options.deadline.map { $0 - (.now - began) }
        let left = [options.timeout.map { $0 - (.now - started) }, deadline].compactMap(\.self).min()
        if process.end == nil { await process.lease.session.lendingSlot { await news.wait(within: left) } }
        process.calls.endWaiting(number)
        if case .failure(let error)? = news.result,
            !first.isCleanup || error as? IsthmusError == PythonHolds.failure
        {
            throw error
        }
        var request = PythonRequest(
            process, verb: "resume", first.flags.intersection(.wantsValue).union(.isUrgent))
        request.isCleanup = first.isCleanup
        try await request.add([number])
        return request
    }

    /// Sends a request until the interpreter takes it.
    nonisolated(nonsending) private func deliver(_ request: PythonRequest) async throws -> PythonReply {
        try Task.checkCancellation()
        var change = process.holds.nextChange
        var reply = try await process.send(request, number: number)
        guard reply.kind == .later else { return reply }
        // The calls in the queue may wait for the block or the call that this request ends.
        let turns = request.isCleanup || request.flags.contains(.isAnswer) ? PythonTurns() : request.turns
        let turn = turns.join()
        defer { turns.leave(turn) }
        let mark = turns.patience.mark
        // Python's stack cannot go on without an answer.
        let isLimited = !request.flags.contains(.isAnswer)
        let deadline = isLimited ? process.callOptions.deadline.map { began + $0 } : nil
        await turn.wait(within: deadline.map { $0 - .now })
        while reply.kind == .later {
            try Task.checkCancellation()
            guard turn.isDone, change.isDone else {
                let isLate = deadline.map { $0 <= .now }
                if isLimited, isLate ?? turns.patience.isExhausted(since: mark, by: process.holds) {
                    throw PythonHolds.failure
                }
                await change.wait(within: Limits.pythonHoldWaitStep)
                // The upkeep interrupts a coroutine of the holder, and notices a lock that was released.
                process.release([])
                continue
            }
            change = process.holds.nextChange
            // A coroutine makes way only for another request, and the rest of the queue sends none.
            process.release([])
            reply = try await process.send(request, number: number)
        }
        process.holds.noteAdmission()
        return reply
    }

    /// Runs the closure that Python has called.
    nonisolated(nonsending) private mutating func answer(_ reply: PythonReply) async throws -> PythonRequest {
        let parts = reply.content.listed
        guard parts.count == 6, let body = process.closure(try parts[1].decoded(as: Int.self)) else {
            throw process.end ?? reply.outcome.unreadable("Python calls an unknown closure", nil, reply.entry)
        }
        callback = try parts[0].decoded(as: Int.self)
        let objects = zip(try parts[2].decoded(as: [Int].self), parts[3].listed).map { [process] in
            PythonReference(process, $0, form: $1).object
        }
        let names = parts[4].listed.compactMap(\.string)
        let keywords = Dictionary(zip(names, objects.suffix(names.count))) { $1 }
        let block = PythonBlock(
            try parts[5].decoded(as: Int.self), of: process, isOwned: false, isExclusive: true)
        defer { block.close() }
        process.calls.noteCallback(in: number)
        do {
            var answer = PythonRequest(process, verb: "returned", .isAnswer)
            try await PythonBlock.$current.withValue(block) {
                try await answer.add([try await body(objects.dropLast(names.count), keywords)])
            }
            return answer
        } catch {
            process.calls.keep(error, ofCallback: callback)
            var answer = PythonRequest(process, verb: "threw", .isAnswer)
            try await answer.add(PythonFunction.told(error, number: callback))
            return answer
        }
    }

    /// The cluster limits each task, but the limits are meant for the whole call.
    private func checkTime(_ started: ContinuousClock.Instant, _ reply: PythonReply, isCleanup: Bool)
        throws(IsthmusError)
    {
        func failure(_ limit: Duration) -> TaskFailure {
            reply.outcome.failure(
                of: reply.entry, detail: "with all its waiting, it took over \(limit.shown)")
        }
        if let limit = process.callOptions.timeout, .now - started > limit { throw .timedOut(failure(limit)) }
        if !isCleanup, let limit = process.callOptions.deadline, .now - began > limit {
            throw .deadlineExceeded(failure(limit))
        }
    }

    /// A call that has waited for a closure has kept others out.
    private func finish() { if callback != 0 { process.holds.change() } }

    /// Cleans up, and returns the error for the caller.
    private func fail(_ error: any Error, _ request: PythonRequest) async -> any Error {
        if process.hasClosures {
            process.release([number])
            let unwound = Promise<Void>()
            Task.detached {
                await self.abandon()
                withExtendedLifetime(request) { unwound.resolve(.success(())) }
            }
            // The caller's next call should not find the locks of this one still taken.
            if !request.closures.isEmpty || callback != 0 {
                await Task { await unwound.wait(within: Limits.pythonUnwindWait) }.value
            }
        } else {
            // A call that was stopped too late has stored its result. This also cancels a coroutine.
            process.release([number])
        }
        guard case IsthmusError.python(let exception) = error,
            let callback = exception.attributes["swift_callback"]?.int
        else { return error }
        return process.calls.error(ofCallback: callback) ?? error
    }

    /// Python may wait for a closure of this call, even if no callback has arrived here. This ends the wait.
    private func abandon() async {
        var request = PythonRequest(process, verb: "abandoned", .isAnswer)
        request.isCleanup = true
        try? await request.add([callback])
        while true {
            do {
                _ = try await deliver(request)
            } catch IsthmusError.cancelled {
                // `cancelAll` has caught the request. Repeating it does no harm.
                continue
            } catch {}
            break
        }
        process.release([number])
        process.holds.change()
    }
}
