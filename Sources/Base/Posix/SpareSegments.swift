// A writer keeps a few segments and fills them again, because new pages cost several times as much as a copy.
//
// Such a segment is sealed against all writes but those through one mapping of its writer. Each value in it
// begins with a *claim*: the writer opens the file anew, and takes an exclusive lock (flock(2)) with that
// open file. Readers get only this open file, also those in the writer's own process. The kernel keeps the
// lock until the last descriptor and the last mapping of the open file have gone, whether they are in a
// socket, a forked child or a stopped process. So the next claim succeeds only if nobody can read the value.
//
// A segment serves values of exactly its size, and each overwrites all of it, so no earlier byte remains.
// `isthmus/_transport/spares.py` does the same in Python.

internal import CPosix
internal import Glibc
internal import Synchronization
internal import TaskModel

extension Limits {
    /// The segments that a process keeps, and the sizes that it remembers. Each takes a descriptor.
    static let spareSegmentsMax = 8
    /// A segment that was not filled for this time is given up.
    static let spareSegmentIdleMax = Interval.seconds(3)
    /// How often a process with spare segments looks at their age, and at the memory that is left.
    static let spareSegmentCheckMicroseconds: UInt32 = 250_000
}

/// The segments that a process may fill again. They count whether or not somebody holds them.
package final class SpareSegments: Sendable {
    package static let shared = SpareSegments()

    private struct State {
        /// The least recently filled one is first.
        var kept: [(segment: SpareSegment, filledAt: Instant)] = []
        /// A segment is only kept if its size has occurred before.
        var recentSizes: [Int] = []
        var limits: [ObjectIdentifier: Int] = [:]
        var isWatched = false

        var bytes: Int { kept.reduce(0) { $0 + $1.segment.count } }
        var bytesMax: Int { limits.values.min() ?? .max }

        mutating func shrink(to limit: Int) { while bytes > limit { kept.removeFirst() } }
    }

    private let state = Mutex(State())
    /// A forked child has none of the segments, and its copy of the lock may be taken.
    private let process = getpid()

    package init() {}

    /// The size of all kept segments.
    package var bytes: Int { state.withLock { $0.bytes } }

    /// Sets the limit of one party, or removes it. The smallest limit counts.
    package func limit(to bytes: Int?, by party: ObjectIdentifier) {
        guard getpid() == process else { return }
        state.withLock { state in
            state.limits[party] = bytes
            state.shrink(to: state.bytesMax)
        }
    }

    /// Rounds a limit down to its two highest bits, so that it seldom changes.
    package static func rounded(_ bytes: Int) -> Int {
        let dropped = max(0, Int.bitWidth - bytes.leadingZeroBitCount - 2)
        return (bytes >> dropped) << dropped
    }

    /// A segment of this size that nobody holds; nil if there is none.
    func claim(count: Int) -> SegmentRefill? {
        guard getpid() == process else { return nil }
        return state.withLock { state in
            // Taking the most recent one lets the others go if they are not needed.
            for index in state.kept.indices.reversed() where state.kept[index].segment.count == count {
                guard let claim = Self.claim(state.kept[index].segment.file.descriptor) else { continue }
                let segment = state.kept.remove(at: index).segment
                state.kept.append((segment, MonotonicClock.now))
                return SegmentRefill(segment, claim: FileDescriptor(owning: claim))
            }
            return nil
        }
    }

    /// Seals and keeps a new file that has been filled, and returns the descriptor of its first claim. If it
    /// returns nil, the file is unchanged.
    func keep(_ file: Int32, count: Int) -> Int32? {
        guard count >= Limits.sharedResultBytesMin, getpid() == process else { return nil }
        return state.withLock { state in
            let isRepeated = state.recentSizes.contains(count)
            let others = state.recentSizes.filter { $0 != count }
            state.recentSizes = others.suffix(Limits.spareSegmentsMax - 1) + [count]
            guard isRepeated, count <= state.bytesMax, cposix_spare_is_supported() else { return nil }
            // Segments of this size are all held, and replacing one would only delay its next use.
            while state.kept.count >= Limits.spareSegmentsMax || state.bytes > state.bytesMax - count {
                guard let other = state.kept.firstIndex(where: { $0.segment.count != count }) else {
                    return nil
                }
                state.kept.remove(at: other)
            }
            guard state.bytes + count <= Self.affordableBytes(MachineMeter()), watch(&state),
                let claim = Self.claim(file)
            else { return nil }
            guard let segment = SpareSegment(file, count: count) else {
                _ = close(claim)
                return nil
            }
            state.kept.append((segment, MonotonicClock.now))
            return claim
        }
    }

    private static func claim(_ file: Int32) -> Int32? {
        let claim = cposix_spare_claim(file)
        guard claim >= 0 else { return nil }
        if cposix_descriptor_is_spare(claim, Int32(Limits.segmentDescriptorShare)) { return claim }
        _ = close(claim)
        return nil
    }

    /// Half of the memory that the machine or the container has left; nothing if the mappings would take from
    /// a limited address space.
    private static func affordableBytes(_ meter: MachineMeter) -> Int {
        var limit = rlimit()
        let kind = __rlimit_resource_t(RLIMIT_AS.rawValue)
        guard unsafe getrlimit(kind, &limit) == 0, limit.rlim_cur == rlim_t.max else { return 0 }
        let memory = meter.memory
        return Int(clamping: (memory.totalBytes - memory.usedBytes) / 2)
    }

    /// Makes sure that a thread gives segments up. It runs for as long as there are any.
    private func watch(_ state: inout State) -> Bool {
        if state.isWatched { return true }
        do {
            try OSThread(name: "isthmus-spares") { self.giveUpSegments() }.detach()
        } catch {
            return false
        }
        state.isWatched = true
        return true
    }

    private func giveUpSegments() {
        // The signals of a program are for its own threads.
        var all = sigset_t()
        _ = unsafe sigfillset(&all)
        _ = unsafe pthread_sigmask(SIG_BLOCK, &all, nil)
        let meter = MachineMeter()
        var isWatched = true
        while isWatched {
            _ = usleep(Limits.spareSegmentCheckMicroseconds)
            let affordable = Self.affordableBytes(meter)
            let now = MonotonicClock.now
            isWatched = state.withLock { state in
                state.kept.removeAll { $0.filledAt + Limits.spareSegmentIdleMax <= now }
                state.shrink(to: affordable)
                state.isWatched = !state.kept.isEmpty
                return state.isWatched
            }
        }
    }
}

/// A kept segment, with the only mapping that can change it.
///
/// Unchecked because it holds a pointer, which never changes. Only the owner of a claim writes through it.
@safe private final class SpareSegment: @unchecked Sendable {
    let file: SegmentFile
    let count: Int
    @unsafe let memory: UnsafeMutableRawPointer

    /// Seals the file, unless it fails.
    init?(_ filled: Int32, count: Int) {
        let descriptor = fcntl(filled, F_DUPFD_CLOEXEC, 3)
        guard descriptor >= 0 else { return nil }
        guard let start = unsafe cposix_spare_keep(descriptor, count) else {
            _ = close(descriptor)
            return nil
        }
        file = SegmentFile(descriptor: descriptor, count: count)
        self.count = count
        unsafe memory = start
    }

    deinit { unsafe cposix_spare_drop(file.descriptor, memory, count) }
}

/// Writes a new value into a claimed segment. What the value leaves out becomes zero, as in a new file.
final class SegmentRefill {
    /// The open file for the readers of this value.
    let claim: FileDescriptor
    private let segment: SpareSegment
    /// From here on, the segment has the bytes of an earlier value.
    private var written = 0
    private var isFinished = false

    fileprivate init(_ segment: SpareSegment, claim: consuming FileDescriptor) {
        self.segment = segment
        self.claim = claim
    }

    /// Mapped pages would count as resident memory, and therefore towards the memory limit of a task.
    deinit { unsafe cposix_spare_release(segment.memory, segment.count) }

    func write(_ bytes: RawSpan, at position: Int) {
        advance(over: position..<position + bytes.byteCount)
        unsafe bytes.withUnsafeBytes {
            unsafe cposix_spare_write(segment.memory, $0.baseAddress, $0.count, position)
        }
    }

    /// Memory that the caller has to overwrite completely.
    @unsafe func room(_ range: Range<Int>) -> UnsafeMutableRawBufferPointer {
        advance(over: range)
        return unsafe UnsafeMutableRawBufferPointer(
            start: segment.memory + range.lowerBound, count: range.count)
    }

    /// The whole segment, in which all that was not written is zero.
    @unsafe func cleared() -> UnsafeMutableRawBufferPointer {
        advance(over: segment.count..<segment.count)
        return unsafe room(0..<segment.count)
    }

    func finish() {
        advance(over: segment.count..<segment.count)
        isFinished = true
    }

    private func advance(over range: Range<Int>) {
        precondition(!isFinished, "a segment does not change once it has readers")
        precondition(range.lowerBound >= 0 && range.upperBound <= segment.count, "beyond the segment")
        if range.lowerBound > written {
            _ = unsafe memset(segment.memory + written, 0, range.lowerBound - written)
        }
        written = max(written, range.upperBound)
    }
}
