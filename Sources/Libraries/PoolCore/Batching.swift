// Forms batches. Four rules tune them; benchmarks/reports/serving.md has what each gains.

import TaskModel

extension Limits {
    /// A batch takes no further call beyond this, which is well below the limit of a task's arguments.
    fileprivate static let batchBytesMax = 64 << 20
    /// The waiting calls that are examined for one batch, in multiples of its size. Others may lie between.
    fileprivate static let batchSearch = 8
    /// Calls are expected for at most this share of the last batch's run time, and at most this long. Thirty
    /// requests over HTTP take about half of that on a slow machine.
    fileprivate static let expectationPercent: Int64 = 75
    fileprivate static let expectationMax = Interval.milliseconds(15)
    /// After a batch has waited for its actor, so many batches take turns. That spreads the programs that
    /// share a pool over its actors.
    fileprivate static let batchesInTurn = 8
    fileprivate static let timedBatchSizeMax = 4
    /// The last times that are kept for each size. Their median ignores a cold start and an unusual input.
    fileprivate static let batchTimesKept = 5
    /// One in so many small batches is formed the other way, so that both times stay known.
    fileprivate static let batchTrialInterval = 64
}

/// What a pool has learned from its batches.
struct Batching {
    /// The times of the smallest batches of one method, by their size, with the latest last.
    private struct Times {
        var bySize = [[Interval]](repeating: [], count: Limits.timedBatchSizeMax + 1)
        var count = 0

        /// Nil until most of the times are there.
        func median(of size: Int) -> Interval? {
            let known = bySize[size].sorted()
            return 2 * known.count > Limits.batchTimesKept ? known[known.count / 2] : nil
        }
    }

    private var times: [String: Times] = [:]
    private var expected = 0
    private(set) var expectsUntil = Instant.origin
    /// Since the last batch.
    private var unexpected = 0
    private var isWorthWaiting = false
    private var batchesInTurn = 0

    /// The model of the actor that had the last batch is still in the processor's caches.
    var prefersLast: Bool { batchesInTurn == 0 }

    /// Callers that call again as soon as they have an answer would just miss their actor's next batch. So
    /// after a batch, as many calls are expected for a moment, unless most calls have come unexpected.
    func expectedCalls(now: Instant) -> Int { isWorthWaiting && now < expectsUntil ? expected : 0 }

    /// Many models take longer for two rows than for one row twice, because libraries of linear algebra
    /// rearrange the weights for a product of matrices. A few callers would be served more slowly than one.
    func goesAlone(_ method: String, insteadOf size: Int) -> Bool {
        guard size > 1, size <= Limits.timedBatchSizeMax, let times = times[method],
            let together = times.median(of: size)
        else { return false }
        let isFaster = times.median(of: 1).map { $0 * Int64(size) < together } ?? false
        return isFaster != times.count.isMultiple(of: Limits.batchTrialInterval)
    }

    mutating func arrived(now: Instant) {
        if now < expectsUntil, expected > 0 { expected -= 1 } else { unexpected += 1 }
    }

    mutating func ended(
        _ flight: Flight, isAlone: Bool, ran: Interval, delay: Interval, roundTrip: Interval, now: Instant
    ) {
        let size = flight.calls.count
        let time = Interval(nanoseconds: ran.nanoseconds / 100 * Limits.expectationPercent)
        expected = (now < expectsUntil ? expected : 0) + size
        expectsUntil = max(expectsUntil, now + min(time, Limits.expectationMax))
        // A lone request waits for nothing.
        isWorthWaiting = expected > 1 && 2 * unexpected < expected
        unexpected = 0
        batchesInTurn = delay * 2 > ran + roundTrip * 2 ? Limits.batchesInTurn : max(batchesInTurn - 1, 0)
        guard isAlone, size <= Limits.timedBatchSizeMax, flight.calls.allSatisfy({ $0.rows == 1 }) else {
            return
        }
        var own = times[flight.calls[0].method] ?? Times()
        // The answer may be read much later, so the time is not measured from the outside.
        own.bySize[size] = own.bySize[size].suffix(Limits.batchTimesKept - 1) + [ran + roundTrip]
        own.count += 1
        times[flight.calls[0].method] = own
    }
}

extension CallQueue {
    /// The first calls that need not wait for others; none if all do.
    mutating func nextBatch(beginningWith head: QueuedCall, now: Instant) -> [QueuedCall] {
        let mayWait = limitedCount < settings.maximumWaiting
        if settings.batchWait == .zero, head.group >= 0 {
            var most = min(
                share(for: head, expected: mayWait ? batching.expectedCalls(now: now) : 0), head.batchSize)
            if head.rows == 1, batching.goesAlone(head.method, insteadOf: most) { most = 1 }
            if waitingCount >= most {
                return Self.batch(of: most == 1 ? [head] : front(Limits.batchSearch * most), most: most).calls
            }
            due = batching.expectsUntil
            return []
        }
        var calls = front(Limits.batchSearch * head.batchSize)
        while let first = calls.first {
            let (batch, isFull) = Self.batch(of: calls, most: .max)
            let latest = first.arrived + settings.batchWait
            if isFull || !mayWait || first.group < 0 || now >= latest { return batch }
            due = min(due, latest)
            calls.removeAll { $0.batchSize > 0 && $0.group == first.group }
        }
        return []
    }

    /// How many calls one actor takes. A model may need twice as long for twice as much, so they are spread
    /// evenly over the free actors, and those whose batches are smaller than a share.
    private func share(for head: QueuedCall, expected: Int) -> Int {
        let (calls, free) = (waitingCount + expected, members.count(where: isFree))
        var (total, actors) = (calls, free)
        for member in members where settings.places == 1 && member.state == .ready {
            guard let batch = member.flights.first?.calls, batch[0].group == head.group,
                batch[0].batchSize > 0, batch.count * free < calls
            else { continue }
            total += batch.count
            actors += 1
        }
        return min(calls, total.dividedRoundingUp(by: actors))
    }

    /// The first call with those that may join it, and whether no further one would fit.
    static func batch(of calls: [QueuedCall], most: Int) -> (calls: [QueuedCall], isFull: Bool) {
        let first = calls[0]
        var (batch, room, bytes) = ([first], first.batchSize - first.rows, first.bytes)
        for call in calls.dropFirst() where call.batchSize > 0 && call.group == first.group {
            bytes += call.bytes
            if call.rows > room || batch.count >= most || bytes > Limits.batchBytesMax {
                return (batch, true)
            }
            batch.append(call)
            room -= call.rows
        }
        return (batch, room <= 0)
    }
}
