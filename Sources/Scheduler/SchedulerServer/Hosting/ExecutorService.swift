// Has all workers replace their executors. It stores nothing.
//
// A worker is told how long ago the restart was asked for, and replaces the processes that are older. So one
// that was away meanwhile catches up when it joins, a new one replaces nothing, and no clocks are compared.

import Services
import TaskModel
import Wire

extension Limits {
    /// How long a restart waits for silent workers. It is less than `controlCallTimeout`.
    static let restartAnswerTimeout: Microseconds = 4_000_000
}

final class ExecutorService: UnstoredService {
    let name = "executors"
    private let inspector: Inspector

    /// The names of all workers at the latest restart.
    private var workers: [SessionID: String] = [:]
    private var latest: (id: Microseconds, at: Instant)?
    private var told: Set<SessionID> = []
    private var workerChanges: UInt64 = 0
    private var calls: [Call] = []
    private var silent: Set<SessionID> = []
    private var skipped: [SessionID] = []
    private var counts = (workers: 0, executors: 0, actors: 0)
    private(set) var wakeUp = Microseconds.max

    init(inspector: Inspector) { self.inspector = inspector }

    func call(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        guard call.verb == "restart" else { throw call.unknownVerb }
        _ = try call.arguments()
        let named = inspector.workerNodes().map { ($0.session, $0.name.isEmpty ? "\($0.session)" : $0.name) }
        workers = Dictionary(named) { first, _ in first }
        latest = (max(host.now, (latest?.id ?? 0) + 1), host.instant)
        (told, counts) = ([], (0, 0, 0))
        tellWorkers(host)
        silent = told
        skipped = workers.keys.filter { !told.contains($0) }
        calls.append(call)
        wakeUp = min(wakeUp, host.now + Limits.restartAnswerTimeout)
    }

    func take(_ message: [UInt8], from worker: SessionID, _ host: ServiceHost) {
        let answer = try? NeutralBuffer.array(message).withBytes { (bytes: RawSpan) throws(WireError) in
            var reader = ByteReader(bytes)
            return (try reader.uint64("restart"), try reader.uint32("executors"), try reader.uint32("actors"))
        }
        guard let (id, executors, actors) = answer, Int64(bitPattern: id) == latest?.id,
            silent.remove(worker) != nil
        else { return }
        counts = (counts.workers + 1, counts.executors + Int(executors), counts.actors + Int(actors))
    }

    func decide(_ host: ServiceHost) {
        if workerChanges != host.workerChanges { tellWorkers(host) }
        guard !calls.isEmpty, silent.isEmpty || host.now >= wakeUp else { return }
        let report = NeutralValue(pairs: [
            "workers": NeutralValue(counts.workers), "executors": NeutralValue(counts.executors),
            "actors": NeutralValue(counts.actors), "silent": names(silent), "skipped": names(skipped),
        ])
        for call in calls where call.isOpen { host.answer(call, report) }
        (calls, wakeUp) = ([], .max)
    }

    private func tellWorkers(_ host: ServiceHost) {
        workerChanges = host.workerChanges
        guard let latest else { return }
        var writer = ByteWriter()
        writer.uint64(UInt64(bitPattern: latest.id))
        writer.uint64(UInt64(clamping: (host.instant - latest.at).nanoseconds))
        let able = Set(host.workers.filter { $0.value.contains(name) }.keys)
        for worker in able.subtracting(told) { host.send(writer.bytes, of: self, to: worker) }
        told = able
        silent.formIntersection(able)
    }

    private func names(_ some: some Sequence<SessionID>) -> NeutralValue {
        .array(some.map { workers[$0] ?? "\($0)" }.sorted().map { .string($0) })
    }
}
