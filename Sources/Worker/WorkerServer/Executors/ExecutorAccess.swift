import Posix
import SessionTransport
import TaskModel
import Wire
import WorkerCore

/// The worker's side of the access of tasks. Over tcp, the scheduler cannot tell a dead executor from a bad
/// link, so the worker says when one that has clients ends.
struct ExecutorAccess {
    /// Nil unless the scheduler is reached over tcp.
    private var file: TaskKeyFile?
    /// The generations of the executors that have had a client.
    private var connected: Set<UInt32> = []

    init(_ configuration: WorkerConfiguration) throws(WorkerError) {
        guard let path = configuration.keys else { return }
        do {
            file = try TaskKeyFile(try PeerKeys(reading: path))
        } catch {
            throw WorkerError("The worker cannot connect to \(configuration.scheduler): \(error)")
        }
    }

    var helloFields: [Field] { file.map { [$0.pass.field] } ?? [] }

    /// An inherited value belongs to another cluster, whose task has started this one.
    func adding(to environment: [String]) -> [String] {
        let start = TaskKeyFile.variable + "="
        let own: [String] = file.map { [start + $0.path] } ?? []
        return environment.filter { !$0.hasPrefix(start) } + own
    }

    /// - Returns: the executors whose sessions have ended while this worker was away. They may not have
    ///   noticed yet, and their next task would fail on the dead client.
    mutating func take(
        _ note: AccessNote, _ living: [ExecutorProcess], answeringOver link: OutgoingLink
    ) -> [ExecutorIndex] {
        let ended = Set(note.executors).subtracting(living.map(\.generation))
        if !ended.isEmpty { link.write(AccessNote(ended.sorted()).message) }
        let stale = note.isComplete ? connected.subtracting(note.executors) : []
        connected = connected.union(note.executors).subtracting(ended).subtracting(stale)
        return living.filter { stale.contains($0.generation) && !$0.isRetired }.map(\.index)
    }

    /// If the note is lost with its session, the scheduler names the executor again in the next one.
    mutating func ended(_ process: ExecutorProcess, tellingOver link: OutgoingLink) {
        if connected.remove(process.generation) != nil {
            link.write(AccessNote([process.generation]).message)
        }
    }
}
