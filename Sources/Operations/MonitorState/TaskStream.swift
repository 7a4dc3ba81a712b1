// What ran when on each worker. Attempts are packed into lanes, which stand for slots. A lane keeps each
// attempt as a bar until it is full. Then neighbours are merged, the more the older they are, so counts and
// busy time stay exact at any rate, and a long task keeps a bar of its own among millions of short ones.

package import TaskModel

extension Limits {
    /// Bars of all lanes together, of 72 bytes each.
    package static let streamBarsMax = 100_000
    /// Fewer would not reach back far enough.
    static let laneBarsMin = 128
    package static let streamLanesMax = 2_048
    package static let streamSpan: Microseconds = 24 * .hour
}

/// One attempt, or several that followed each other in a lane.
package struct StreamBar: Hashable, Sendable {
    package var start: Microseconds
    package var end: Microseconds
    package var busy: Microseconds
    package var count = 1
    package var failed: Int
    /// The attempt that stands for all: a failed one if there is any, and else the longest.
    package var task: TaskID
    package var function: Int
    private var longest: Microseconds

    package init(_ task: TaskID, function: Int, end: Microseconds, ran: Microseconds, hasFailed: Bool) {
        (self.task, self.function, self.end, start) = (task, function, end, end - ran)
        (busy, longest, failed) = (ran, ran, hasFailed ? 1 : 0)
    }

    fileprivate func span(with next: StreamBar) -> Microseconds {
        max(end, next.end) - min(start, next.start)
    }

    fileprivate mutating func absorb(_ next: StreamBar) {
        if (min(next.failed, 1), next.longest) > (min(failed, 1), longest) {
            (task, function, longest) = (next.task, next.function, next.longest)
        }
        (start, end) = (min(start, next.start), max(end, next.end))
        (busy, count, failed) = (busy + next.busy, count + next.count, failed + next.failed)
    }
}

/// The lanes of one worker.
package final class WorkerLanes {
    package typealias ShownLane = (ended: [StreamBar], running: [StreamBar])

    /// Outcomes arrive in groups, so a bar may seem to begin so long before its slot was free.
    private static let delayMax: Microseconds = 100_000

    package var name = ""
    package var slots = 1
    fileprivate var lanes: [[StreamBar]] = []
    fileprivate var ends: [Microseconds] = []

    fileprivate init() {}

    /// The lane that became free last before the bar, which may be a new one, and when the bar starts there.
    fileprivate func place(_ start: Microseconds, after ends: [Microseconds], mayAdd: Bool) -> (
        Int, Microseconds
    ) {
        var (fitting, earliest) = (-1, 0)
        for lane in ends.indices {
            if ends[lane] <= start, fitting < 0 || ends[lane] > ends[fitting] { fitting = lane }
            if ends[lane] < ends[earliest] { earliest = lane }
        }
        if fitting >= 0 { return (fitting, start) }
        if ends.isEmpty || mayAdd && ends.count < slots { return (ends.count, start) }
        if ends[earliest] - start <= Self.delayMax { return (earliest, ends[earliest]) }
        // Tasks that wait for others lend their slots, so more run than there are slots.
        return (mayAdd && ends.count < 4 * slots ? ends.count : earliest, start)
    }

    /// The bars that overlap the window, merged until they are about as long as `resolution`.
    /// - Parameter running: bars that have not ended. Each is returned beside the bars of a lane.
    package func bars(
        in window: ClosedRange<Microseconds>, resolution: Microseconds, running: [StreamBar] = []
    ) -> [ShownLane] {
        let visible = lanes.map {
            $0.lazy.filter { $0.end >= window.lowerBound && $0.start <= window.upperBound }
        }
        let open = running.filter { $0.start <= window.upperBound }.map { ($0, isRunning: true) }
        let found = adding(open, to: visible.map { (merged($0) { _ in resolution }, []) }, after: ends)
        guard found.count > slots else { return found }
        // A bar is added when it ends, so a short one that seemed to begin early may have taken the lane of a
        // long one. That cannot happen in the order of their starts.
        let packed = adding(visible.joined().map { ($0, isRunning: false) } + open, to: [], after: [])
        return packed.count < found.count ? packed.map { (merged($0) { _ in resolution }, $1) } : found
    }

    private func adding(
        _ bars: [(StreamBar, isRunning: Bool)], to lanes: [ShownLane], after ends: [Microseconds]
    ) -> [ShownLane] {
        var (found, ends) = (lanes, ends)
        for (var bar, isRunning) in bars.sorted(by: { $0.0.start < $1.0.start }) {
            let (lane, start) = place(bar.start, after: ends, mayAdd: true)
            if lane == ends.count { (ends, found) = (ends + [0], found + [([], [])]) }
            (bar.start, bar.end) = (start, isRunning ? max(start, bar.end) : start + bar.end - bar.start)
            ends[lane] = isRunning ? .max : max(ends[lane], bar.end)
            if isRunning { found[lane].running.append(bar) } else { found[lane].ended.append(bar) }
        }
        while found.count > slots, let spare = found.lastIndex(where: { $0.isEmpty && $1.isEmpty }) {
            found.remove(at: spare)
        }
        return found
    }
}

package struct TaskStream {
    package private(set) var workers: [SessionID: WorkerLanes] = [:]
    private var laneCount = 0

    package init() {}

    package var barCount: Int { workers.values.reduce(0) { $1.lanes.reduce($0) { $0 + $1.count } } }

    private var laneCapacity: Int { max(Limits.laneBarsMin, Limits.streamBarsMax / max(1, laneCount)) }

    package mutating func lanes(of worker: SessionID) -> WorkerLanes {
        if let known = workers[worker] { return known }
        let new = WorkerLanes()
        workers[worker] = new
        return new
    }

    package mutating func add(_ bar: StreamBar, to worker: WorkerLanes) {
        let (lane, start) = worker.place(
            bar.start, after: worker.ends, mayAdd: laneCount < Limits.streamLanesMax)
        if lane == worker.ends.count {
            worker.lanes.append([])
            worker.ends.append(start)
            laneCount += 1
        }
        var bar = bar
        (bar.start, bar.end) = (start, start + bar.busy)
        worker.lanes[lane].append(bar)
        worker.ends[lane] = max(worker.ends[lane], bar.end)
        if worker.lanes[lane].count > laneCapacity { compact(&worker.lanes[lane], now: bar.end) }
    }

    /// Gives the bars of some functions to another, so that their numbers can be used again.
    package func move(_ functions: [Int], to other: Int) {
        guard let highest = functions.max() else { return }
        var isMoved = [Bool](repeating: false, count: highest + 1)
        for function in functions { isMoved[function] = true }
        func move(in lane: inout [StreamBar]) {
            for bar in lane.indices where lane[bar].function <= highest && isMoved[lane[bar].function] {
                lane[bar].function = other
            }
        }
        for worker in workers.values {
            for lane in worker.lanes.indices { move(in: &worker.lanes[lane]) }
        }
    }

    /// Drops what is too old, and the workers that left first if their lanes are needed.
    package mutating func tidy(connected: Set<SessionID>, now: Microseconds) {
        let gone = workers.filter { !connected.contains($0.key) }.map { ($0.key, $0.value.ends.max() ?? 0) }
        for (worker, end) in gone.sorted(by: { $0.1 < $1.1 })
        where now - end > Limits.streamSpan || laneCount > Limits.streamLanesMax / 2 {
            laneCount -= workers.removeValue(forKey: worker)?.lanes.count ?? 0
        }
        for worker in workers.values {
            for lane in worker.lanes.indices where worker.lanes[lane].count > laneCapacity {
                compact(&worker.lanes[lane], now: now)
            }
        }
    }

    /// A bar grows to a fixed share of its age, so the number of bars is logarithmic in the time.
    private func compact(_ lane: inout [StreamBar], now: Microseconds) {
        lane.removeFirst(lane.prefix { now - $0.end > Limits.streamSpan }.count)
        var divisor = Int64(laneCapacity / 16)
        while lane.count > laneCapacity / 2, divisor > 0 {
            merge(&lane) { (now - $0.end + .second) / divisor }
            divisor /= 2
        }
        // Only bars that overlap each other can be left in such numbers.
        lane.removeFirst(max(0, lane.count - laneCapacity / 2))
        // Other lanes have been added since it was so long.
        if lane.capacity > 2 * laneCapacity { lane = lane.map { $0 } }
    }
}

/// In place: a lane that grew anew after each merge would leave megabytes in the heap of each thread.
private func merge(_ lane: inout [StreamBar], upTo length: (StreamBar) -> Microseconds) {
    var kept = 0
    for index in lane.indices {
        let bar = lane[index]
        if kept > 0, lane[kept - 1].span(with: bar) < length(bar) {
            lane[kept - 1].absorb(bar)
        } else {
            lane[kept] = bar
            kept += 1
        }
    }
    lane.removeLast(lane.count - kept)
}

private func merged(_ bars: some Sequence<StreamBar>, upTo length: (StreamBar) -> Microseconds) -> [StreamBar]
{
    var result: [StreamBar] = []
    for bar in bars {
        if let last = result.last, last.span(with: bar) < length(bar) {
            result[result.count - 1].absorb(bar)
        } else {
            result.append(bar)
        }
    }
    return result
}
