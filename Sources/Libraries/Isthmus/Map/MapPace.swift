import FoundationEssentials
import TaskModel

/// Decides how many elements the next chunk of a `map` gets, and how many chunks may be in flight.
///
/// The run time per element is measured, and chunks are sized to run for a few milliseconds. That is long
/// enough to hide the overhead of a task, and short enough to spread the work over the slots and to get
/// results early.
struct MapPace {
    /// Calls that are sent one by one at first, while their run time is unknown.
    private static let probes = 64
    /// The run time of one chunk, in seconds.
    private static let target = 5e-3
    private static let elementsMax = 16_384
    private static let bytesMax = 1 << 20
    /// Bounds for elements that are submitted or received but not yet returned to the caller. They are
    /// large enough to keep a large cluster busy.
    private static let elementsAheadMax = 200_000
    private static let bytesAheadMax = 64 << 20
    private static let chunksAheadMax = 512

    /// For calls that share executors: how many executors the first calls can fill, and all calls in flight.
    private static let hosts = (first: 4, most: 64)

    private var fixed: Int?
    private let bufferSize: Int?
    private let slots = ProcessInfo.processInfo.activeProcessorCount
    /// Elements that are not submitted yet; nil if unknown.
    private var remaining: Int?
    private var length = 1
    private var chunks: Int
    private let chunksMax: Int
    private var elementSeconds = 0.0
    private var elementBytes = 0.0

    init(fixed: Int?, bufferSize: Int?, remaining: Int?, concurrency: Int = 1) {
        self.fixed = fixed
        self.bufferSize = bufferSize
        self.remaining = remaining
        chunks = max(Self.probes, 4 * slots, Self.hosts.first * concurrency)
        chunksMax = max(Self.chunksAheadMax, Self.hosts.most * concurrency)
    }

    /// The number of elements for the next chunk, given the chunks and elements in flight; 0 if none may be
    /// sent now.
    func nextLength(chunks pending: Int, elements: Int) -> Int {
        if let bufferSize, elements >= bufferSize { return 0 }
        guard bufferSize != nil || hasRoom(pending, elements) else { return 0 }
        var wanted = fixed ?? length
        if fixed == nil, let remaining {
            // Chunks get smaller towards the end, so that all slots finish at about the same time.
            wanted = min(wanted, max(1, remaining / (4 * slots)))
        }
        return bufferSize.map { min(wanted, $0 - elements) } ?? wanted
    }

    private func hasRoom(_ pending: Int, _ elements: Int) -> Bool {
        pending < chunks && elements < Self.elementsAheadMax
            && Double(elements) * elementBytes < Double(Self.bytesAheadMax)
    }

    mutating func submitted(_ elements: Int) { remaining = remaining.map { max(0, $0 - elements) } }

    /// Sends further elements one by one, unless the user has chosen the size of the chunks.
    mutating func stopChunking() { fixed = fixed ?? 1 }

    /// Adjusts the pace to a chunk that has ended.
    mutating func finished(elements: Int, bytes: Int, waited: Double, ran: Double) {
        let seconds = ran / Double(elements)
        elementSeconds = elementSeconds == 0 ? seconds : elementSeconds + (seconds - elementSeconds) / 4
        elementBytes = Double(bytes) / Double(elements)
        if waited < max(ran, Self.target) {
            // The chunk hardly waited, so the cluster has room for more chunks at once.
            chunks = min(chunks + 1, chunksMax)
        }
        let fitting = min(
            Self.target / max(elementSeconds, 1e-9), Double(Self.bytesMax) / max(elementBytes, 1))
        length = max(1, min(Int(fitting), 8 * length, Self.elementsMax))
    }
}
