internal import FoundationEssentials
internal import MetricStore
internal import Posix
package import StateStore
internal import Synchronization
internal import TaskModel

/// Measures the store of the state from outside, so that the journal and Redis are judged alike.
package final class StateMeter: Sendable {
    fileprivate struct Readings {
        var latency = Histogram(bounds: Histogram.secondsBounds)
        /// When the commits that are not stored yet were appended.
        var pending: ArraySlice<Instant> = []
        var written: UInt64 = 0
        /// The longest wait between each two readings. The last one is still growing.
        var worst = [Double](repeating: 0, count: 10)
    }

    private let journal: String?
    fileprivate let readings = Mutex(Readings())

    /// - Parameter journal: its folder, if the store is one.
    package init(journal: String?) { self.journal = journal }

    package func wrap(_ store: any CommitStore) -> any CommitStore {
        store.durability == .none ? store : MeteredStore(store, self)
    }

    /// Call it once a second.
    func metrics(storedBytes: Int?) -> [Metric] {
        var metrics = readings.withLock { state in
            let waiting = state.pending.first.map { (MonotonicClock.now - $0).seconds } ?? 0
            defer { state.worst = state.worst.dropFirst() + [0] }
            return [
                Metric("isthmus_state_commit_seconds", [:], .histogram(state.latency)),
                .gauge("isthmus_state_delay_seconds", state.worst.reduce(waiting, max)),
            ]
        }
        if let bytes = storedBytes ?? journal.flatMap(Self.size) {
            metrics.append(.gauge("isthmus_state_bytes", bytes))
        }
        if let disk = journal.flatMap(DiskUse.init) {
            metrics.append(.gauge("isthmus_disk_used_ratio", disk.usedShare, ["node": "(journal)"]))
        }
        return metrics
    }

    /// All files count, also those that a snapshot should have replaced.
    private static func size(of folder: String) -> Int? {
        let files = FileManager.default
        return try? files.contentsOfDirectory(atPath: folder).reduce(0) { sum, name in
            // A file may be removed meanwhile.
            sum + Int((try? files.attributesOfItem(atPath: "\(folder)/\(name)")[.size] as? UInt) ?? 0)
        }
    }
}

private final class MeteredStore: CommitStore {
    private let store: any CommitStore
    private let meter: StateMeter

    init(_ store: any CommitStore, _ meter: StateMeter) { (self.store, self.meter) = (store, meter) }

    var durability: Durability { store.durability }
    var lease: Interval? { store.lease }
    var pollDescriptor: Int32? { store.pollDescriptor }
    var wantsSnapshot: Bool { store.wantsSnapshot }
    var storedBytes: Int? { store.storedBytes }
    var isLeasedToOther: Bool { store.isLeasedToOther }

    func replace(with snapshot: [[UInt8]]) { store.replace(with: snapshot) }
    func note(_ audience: Audience) { store.note(audience) }
    func close() { store.close() }

    func append(_ commit: [UInt8]) {
        meter.readings.withLock { $0.pending.append(MonotonicClock.now) }
        store.append(commit)
    }

    func next(now: Instant) -> StateEvent? {
        let event = store.next(now: now)
        switch event {
        case .written(let count):
            meter.readings.withLock { state in
                while state.written < count, let appended = state.pending.popFirst() {
                    let seconds = (MonotonicClock.now - appended).seconds
                    state.written += 1
                    state.latency.record(seconds)
                    state.worst.append(max(state.worst.removeLast(), seconds))
                }
            }
        case .leads, .deposed, .failed: meter.readings.withLock { ($0.pending, $0.written) = ([], 0) }
        case .read, .reset, .troubled, nil: break
        }
        return event
    }
}
