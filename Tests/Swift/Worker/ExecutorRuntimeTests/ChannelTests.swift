import ExecutorRuntime
import Posix
import Synchronization
import TaskModel
import TestSupport
import TestTraits
import Testing
import Wire

@Suite(.exclusive) struct ChannelTests {
    @Test func attemptsComeInOrderWithTheirArguments() throws {
        let worker = try WorkerEnd.greeted()
        for sequence in 1...3 as ClosedRange<UInt64> { worker.assign(sequence, [UInt8(sequence), 9]) }
        for sequence in 1...3 as ClosedRange<UInt64> {
            let attempt = try worker.takeAttempt()
            #expect(attempt.attempt == WorkerEnd.attempt(sequence))
            #expect(attempt.record.bytes(of: attempt.arguments) == [UInt8(sequence), 9])
            worker.channel.finish(TaskOutcome(.value, parts: [.init(.value, .raw, [UInt8(sequence)])]))
        }
        worker.channel.flush()
        for sequence in 1...3 as ClosedRange<UInt64> {
            let outcome = try worker.outcome()
            #expect(outcome.head.attempt == WorkerEnd.attempt(sequence))
            #expect(outcome.head.status == .value)
            #expect(outcome.parts == [.value: [UInt8(sequence)]])
        }
    }

    /// A worker does not have to wait for `ready` before it sends work.
    @Test func workThatArrivesWithTheGreetingIsKept() throws {
        let worker = try WorkerEnd()
        worker.greet()
        worker.assign(1)
        _ = try worker.channel.greeting()
        #expect(try worker.takeAttempt().attempt == WorkerEnd.attempt(1))
        worker.channel.finish(TaskOutcome(.value))
    }

    /// Records and attachments arrive complete, no matter how the stream is split.
    @Test(arguments: [1, 3, 7, 4096, 70_000]) func aStreamMayBeSplitAnywhere(piece: Int) throws {
        let worker = try WorkerEnd.greeted()
        let small = (0..<300).map { UInt8(truncatingIfNeeded: $0) }
        let large = (0..<200_000).map { UInt8(truncatingIfNeeded: $0 / 7) }
        var stream: [UInt8] = []
        for sequence in stride(from: 1, to: 6, by: 2) as StrideTo<UInt64> {
            stream += WorkerEnd.assignment(sequence, small)
            stream += WorkerEnd.assignment(sequence + 1, piece < 100 ? small : large, attached: true)
        }
        let sent = stream
        let thread = try OSThread(name: "test-worker") {
            for start in Swift.stride(from: 0, to: sent.count, by: piece) {
                worker.write(Array(sent[start..<min(start + piece, sent.count)]))
            }
        }
        for sequence in 1...6 as ClosedRange<UInt64> {
            let attempt = try worker.takeAttempt()
            #expect(attempt.attempt == WorkerEnd.attempt(sequence))
            let expected = sequence % 2 == 0 && piece >= 100 ? large : small
            #expect(attempt.record.bytes(of: attempt.arguments) == expected)
            worker.channel.finish(TaskOutcome(.value))
        }
        thread.join()
    }

    @Test func largePartsAreSentAsAttachments() throws {
        let worker = try WorkerEnd.greeted()
        worker.assign(1)
        _ = try worker.takeAttempt()
        let large = (1..<Limits.sharedResultBytesMin).map { UInt8(truncatingIfNeeded: $0 / 3) }
        let channel = worker.channel
        let thread = try OSThread(name: "test-runner") {
            channel.finish(TaskOutcome(.value, parts: [.init(.value, .raw, large), .init(.log, .raw, [7])]))
        }
        let outcome = try worker.outcome()
        thread.join()
        #expect(outcome.parts == [.value: large, .log: [7]])
    }

    @Test func aResultThatIsTooLargeIsReportedAsSuch() throws {
        let worker = try WorkerEnd.greeted()
        worker.assign(1)
        _ = try worker.takeAttempt()
        // The parts share their memory.
        let part = TaskOutcome.Part(.log, .raw, [UInt8](repeating: 0, count: Limits.payloadBytesMax / 100))
        worker.channel.finish(TaskOutcome(.value, parts: Array(repeating: part, count: 101)))
        worker.channel.flush()
        let outcome = try worker.outcome()
        #expect(outcome.head.status == .exception)
        #expect(outcome.head.reason == .limitExceeded)
    }

    @Test func outcomesAreCollectedOnlyForAShortTime() throws {
        let worker = try WorkerEnd.greeted()
        for sequence in 1...2 as ClosedRange<UInt64> { worker.assign(sequence) }
        _ = try worker.takeAttempt()
        _ = worker.channel.append(TaskOutcome(.value))
        _ = try worker.takeAttempt()
        // The second attempt keeps running, so only the watcher can send the outcome of the first one.
        #expect(try worker.outcome().head.attempt == WorkerEnd.attempt(1))
    }

    @Test func aBatchHoldsValuesButNoFailure() throws {
        let worker = try WorkerEnd.greeted()
        worker.assignBatch(of: 3)
        _ = try worker.takeAttempt()
        #expect(!worker.channel.append(TaskOutcome(.value)))
        _ = try worker.takeAttempt()
        #expect(worker.channel.append(TaskOutcome(.exception)))
    }

    @Test func aBatchIsNotHeldForEverIfTheWorkerAsksNothing() throws {
        let worker = try WorkerEnd.greeted()
        worker.assignBatch(of: 3)
        _ = try worker.takeAttempt()
        for sequence in 1...2 as ClosedRange<UInt64> {
            _ = worker.channel.append(TaskOutcome(.value))
            _ = try worker.takeAttempt()
            #expect(try worker.outcome().head.attempt == WorkerEnd.attempt(sequence))
        }
    }

    @Test func aBatchEndsWithAnyQuestionOfTheWorker() throws {
        let worker = try WorkerEnd.greeted()
        worker.assignBatch(of: 3)
        _ = try worker.takeAttempt()
        _ = worker.channel.append(TaskOutcome(.value))
        #expect(try worker.takeAttempt().attempt == WorkerEnd.attempt(2))
        worker.attempts(.retract, [2, 3])
        #expect(try worker.outcome().head.attempt == WorkerEnd.attempt(1))
        let record = try #require(try worker.receive())
        var reader = unsafe ByteReader(record.body.span.bytes)
        #expect(try reader.attempts() == [WorkerEnd.attempt(3)])
    }

    @Test func unstartedAttemptsCanBeRetractedWhileATaskRuns() throws {
        let worker = try WorkerEnd.greeted()
        for sequence in 1...5 as ClosedRange<UInt64> { worker.assign(sequence) }
        #expect(try worker.takeAttempt().attempt == WorkerEnd.attempt(1))
        worker.attempts(.retract, [1, 3, 4, 99])
        let record = try #require(try worker.receive())
        #expect(record.type == .returned)
        var reader = unsafe ByteReader(record.body.span.bytes)
        #expect(try reader.attempts() == [WorkerEnd.attempt(3), WorkerEnd.attempt(4)])
        worker.channel.finish(TaskOutcome(.value))
        for sequence in [2, 5] as [UInt64] {
            #expect(try worker.takeAttempt().attempt == WorkerEnd.attempt(sequence))
            worker.channel.finish(TaskOutcome(.value))
        }
    }

    /// Only the watcher can answer a request while an attempt runs, so each of these is a long one.
    @Test(arguments: [false, true]) func theWatcherServesEachOfASeriesOfLongTasks(isQueued: Bool) throws {
        let worker = try WorkerEnd.greeted()
        worker.assign(1)
        for sequence in 1...20 as ClosedRange<UInt64> {
            #expect(try worker.takeAttempt().attempt == WorkerEnd.attempt(sequence))
            if sequence > 1 { #expect(try worker.outcome().head.attempt == WorkerEnd.attempt(sequence - 1)) }
            let long = MonotonicClock.now + .milliseconds(2)
            if isQueued { worker.assign(sequence + 1) }
            worker.assign(100 + sequence)
            worker.attempts(.retract, [100 + sequence])
            #expect(try worker.receive()?.type == .returned)
            // The run time is the input here: from 1 ms on, the watcher stays. Nothing is awaited.
            while MonotonicClock.now < long {}
            _ = worker.channel.append(TaskOutcome(.value))
            if isQueued { continue }
            // The runner finds nothing, and reads the next attempt itself.
            if worker.channel.nextWaiting() != nil { Issue.record("work from nobody") }
            let sender = try OSThread(name: "test-worker") { worker.assign(sequence + 1) }
            worker.channel.waitForWork()
            sender.join()
        }
    }

    @Test(arguments: [(UInt8(0), StopReason.cancelled), (Record.stopIsTimeout, .timedOut)])
    func aRunningAttemptIsToldToStopOnce(flags: UInt8, reason: StopReason) async throws {
        let worker = try WorkerEnd.greeted()
        let stopped = StopReasons()
        worker.channel.onStop { attempt, reason in
            if attempt == WorkerEnd.attempt(1) { stopped.reasons.withLock { $0.append(reason) } }
        }
        for sequence in 1...2 as ClosedRange<UInt64> { worker.assign(sequence) }
        _ = try worker.takeAttempt()
        #expect(worker.channel.takeStop() == nil)
        worker.attempts(.stop, [1, 2, 99], flags: flags)
        try await eventually("the handler is called") { stopped.reasons.withLock { $0 } == [reason] }
        #expect(worker.channel.takeStop() == reason)
        #expect(worker.channel.takeStop() == nil)
        let waiting = try worker.outcome()
        #expect(waiting.head.attempt == WorkerEnd.attempt(2))
        #expect(waiting.head.status == reason.outcome.status)
        worker.channel.finish(reason.outcome)
        worker.channel.flush()
        #expect(try worker.outcome().head.reason == reason.outcome.reason)
    }

    final class StopReasons: Sendable {
        let reasons = Mutex<[StopReason]>([])
    }

    @Test func aLostWorkerIsNoticedWhileATaskRuns() async throws {
        let worker = try WorkerEnd.greeted()
        worker.assign(1)
        _ = try worker.takeAttempt()
        worker.close()
        try await eventually("the loss is noticed") { worker.isAbandoned }
    }

    @Test func aLostWorkerIsNoticedWhileNothingRuns() throws {
        let worker = try WorkerEnd.greeted()
        worker.close()
        guard case .shutdown = worker.channel.next() else {
            Issue.record("work from nobody")
            return
        }
        #expect(worker.isAbandoned)
    }

    @Test func shutdownFollowsWaitingAttemptsAndSendsAllOutcomes() throws {
        let worker = try WorkerEnd.greeted()
        worker.assign(1)
        worker.send(.shutdown)
        _ = try worker.takeAttempt()
        worker.channel.finish(TaskOutcome(.value))
        guard case .shutdown = worker.channel.next() else {
            Issue.record("work after shutdown")
            return
        }
        #expect(try worker.outcome().head.attempt == WorkerEnd.attempt(1))
    }

    /// Work beyond what a worker normally sends waits in the socket, not in memory.
    @Test func excessWorkWaitsInTheSocket() throws {
        let worker = try WorkerEnd.greeted()
        let count = UInt64(30_000)
        let thread = try OSThread(name: "test-worker") {
            for sequence in 1...count { worker.assign(sequence) }
        }
        let reader = try OSThread(name: "test-reader") {
            for _ in 1...count { _ = try? worker.outcome() }
        }
        _ = try worker.takeAttempt()
        // This is long enough for the watcher to take over and to read as much as it may.
        let deadline = MonotonicClock.now + .milliseconds(50)
        while MonotonicClock.now < deadline {}
        worker.channel.finish(TaskOutcome(.value))
        for sequence in 2...count {
            #expect(try worker.takeAttempt().attempt == WorkerEnd.attempt(sequence))
            worker.channel.finish(TaskOutcome(.value))
        }
        worker.channel.flush()
        thread.join()
        reader.join()
        #expect(!worker.isAbandoned)
    }
}

@Suite(.exclusive) struct RefusalTests {
    @Test func anotherWireVersionIsNamed() throws {
        let worker = try WorkerEnd()
        worker.greet(wire: 9)
        let error = #expect(throws: ExecutorError.self) { try worker.channel.greeting() }
        #expect(error?.description.contains("the worker speaks protocol 9") == true)
    }

    @Test func anotherRecordInsteadOfAGreetingIsNamed() throws {
        let worker = try WorkerEnd()
        worker.assign(1)
        let error = #expect(throws: ExecutorError.self) { try worker.channel.greeting() }
        #expect(error?.description.contains("assign") == true)
    }

    @Test func aDescriptorThatIsNoSocketIsNamed() throws {
        let error = #expect(throws: ExecutorError.self) { try ExecutorChannel(socket: 4_000) }
        #expect(error?.description.contains("descriptor 4000") == true)
    }

    @Test(
        arguments: [
            [0xFF, 0, 0, 0, 0, 0, 0, 0], [50, 0, 0, 0, 4, 0, 0, 0, 1, 2, 3, 4],
            [50, 0, 0, 0, 255, 255, 255, 255],
            [4, 0, 0, 0, 0, 0, 0, 0], [51, 0, 0, 0, 8, 0, 0, 0, 255, 255, 255, 255, 0, 0, 0, 0],
        ] as [[UInt8]]) func invalidBytesEndTheExecutorWithTheReason(bytes: [UInt8]) throws
    {
        let worker = try WorkerEnd.greeted()
        worker.write(bytes)
        guard case .shutdown = worker.channel.next() else {
            Issue.record("work out of nonsense")
            return
        }
        let record = try #require(try worker.receive())
        #expect(record.type == .failed)
        #expect(worker.isAbandoned)
    }
}

extension WorkerEnd {
    /// Returns the result of `next`, which must be an attempt.
    func takeAttempt() throws -> ReceivedAttempt {
        guard case .attempt(let attempt) = channel.next() else {
            throw ExecutorError("something else than an attempt")
        }
        return attempt
    }
}
