import TaskModel

/// The connections between the scheduler and its workers, and among the workers.
///
/// Objects go from worker to worker. Smaller values are sent to the scheduler, and from there to the workers
/// that need them, as in production. Each machine has one connection with `bytesPerSecond` in each direction.
/// Large messages use it one after the other. Small ones overtake them, unless both have the same sender and
/// receiver. Objects are sent in chunks, so they only hold up other objects.
package struct VirtualNetwork {
    /// Messages take no time.
    package static var instant: Self { Self(bytesPerSecond: .infinity, latency: .zero) }
    package static var tenGigabit: Self { Self(bytesPerSecond: 1.25e9, latency: .microseconds(50)) }

    /// Smaller messages do not wait for others.
    private static let smallBytes: UInt64 = 64 << 10
    private static let headBytes: UInt64 = 100

    let bytesPerSecond: Double
    let latency: Interval
    package private(set) var bytesToWorkers: UInt64 = 0
    private var schedulerOut = Instant.origin
    private var schedulerIn = Instant.origin
    private var workerOut: [Instant] = []
    private var workerIn: [Instant] = []
    private var storeOut: [Instant] = []
    private var storeIn: [Instant] = []
    /// When the last message between two machines arrives. A connection preserves the order of messages.
    private var lastToWorker: [Instant] = []
    private var lastToScheduler: [Instant] = []

    private init(bytesPerSecond: Double, latency: Interval) {
        self.bytesPerSecond = bytesPerSecond
        self.latency = latency
    }

    /// A worker joins.
    mutating func join() {
        workerOut.append(.origin)
        workerIn.append(.origin)
        storeOut.append(.origin)
        storeIn.append(.origin)
        lastToWorker.append(.origin)
        lastToScheduler.append(.origin)
    }

    /// Returns when the message arrives.
    mutating func send(_ bytes: UInt64, toWorker worker: Int, at now: Instant) -> Instant {
        bytesToWorkers += bytes
        let end = Self.transfer(
            bytes + Self.headBytes, bytesPerSecond, now, &schedulerOut, &workerIn[worker])
        lastToWorker[worker] = max(lastToWorker[worker], end + latency)
        return lastToWorker[worker]
    }

    /// Returns when the message arrives.
    mutating func send(_ bytes: UInt64, fromWorker worker: Int, at now: Instant) -> Instant {
        let end = Self.transfer(
            bytes + Self.headBytes, bytesPerSecond, now, &workerOut[worker], &schedulerIn)
        lastToScheduler[worker] = max(lastToScheduler[worker], end + latency)
        return lastToScheduler[worker]
    }

    /// Returns when an object has arrived whose transfer the scheduler orders now.
    mutating func copy(_ bytes: UInt64, from holder: Int, to receiver: Int, at now: Instant) -> Instant {
        bytesToWorkers += bytes
        // The order, the offer by way of the scheduler, and the first read.
        let start = now + latency * 4
        let takes = Interval(nanoseconds: Int64(Double(bytes) / bytesPerSecond * 1e9))
        // An end that waits for the other one uses the time for its other transfers.
        storeOut[holder] = max(start, storeOut[holder]) + takes
        storeIn[receiver] = max(start, storeIn[receiver]) + takes
        return max(storeOut[holder], storeIn[receiver]) + latency
    }

    private static func transfer(
        _ bytes: UInt64, _ bytesPerSecond: Double, _ now: Instant, _ out: inout Instant,
        _ into: inout Instant
    ) -> Instant {
        let takes = Interval(nanoseconds: Int64(Double(bytes) / bytesPerSecond * 1e9))
        if bytes < smallBytes { return now + takes }
        let end = max(now, max(out, into)) + takes
        out = end
        into = end
        return end
    }
}
