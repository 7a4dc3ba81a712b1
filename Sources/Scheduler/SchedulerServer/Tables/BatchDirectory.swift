import SchedulerCore
import TaskModel

/// Finds the sessions of a batch. There may be one for each request of a web application, so nothing that
/// happens for each request may look at all of them.
struct BatchDirectory {
    private var sessions: [ExactName: Set<SessionHandle>] = [:]
    /// The number of sessions whose clients have left.
    private(set) var leftCount = 0
    /// The open sessions that have `JobTasks`. There is about one for each executor.
    var withJobTasks: Set<SessionHandle> = []
    /// For each unfinished plain task, the sequence numbers among which its nested tasks are.
    var nested: [TaskID: [SessionHandle: ClosedRange<UInt64>]] = [:]
    /// The number of tasks whose results each batch has dropped, without inner values of graphs.
    private(set) var droppedCounts: [ExactName: Int] = [:]
    /// The batches whose count the store does not have yet.
    var changedCounts: Set<ExactName> = []

    var nameCount: Int { sessions.count }

    func sessions(named name: String) -> Set<SessionHandle> { sessions[name] ?? [] }

    mutating func noteDropped(_ count: Int, of client: ClientPeer) {
        guard count > 0, let batch = client.batch, !batch.discardsResults, sessions[batch.name] != nil
        else { return }
        droppedCounts[batch.name, default: 0] += count
        changedCounts.insert(batch.name.exact)
    }

    mutating func restoreDropped(_ count: Int, of name: String) {
        droppedCounts[name] = count > 0 ? count : nil
    }

    /// Call it when a new leader has read the state. An earlier release has written no counts.
    /// - Parameter gaps: how many results each batch has dropped at least.
    mutating func reviewDropped(atLeast gaps: [ExactName: Int]) {
        for name in droppedCounts.keys where sessions[name] == nil { forgetDropped(of: name.text) }
        for (name, count) in gaps where count > droppedCounts[name, default: 0] {
            droppedCounts[name] = count
            changedCounts.insert(name)
        }
    }

    private mutating func forgetDropped(of name: String) {
        if droppedCounts.removeValue(forKey: name.exact) != nil { changedCounts.insert(name.exact) }
    }

    /// The client has been removed for good. If it was the last of its batch, the name begins anew.
    mutating func noteEnd(of client: ClientPeer) {
        if let name = client.batch?.name, sessions[name] == nil { forgetDropped(of: name) }
    }

    /// Call `remove` before the client's `batch` or `hasLeft` changes, and this afterwards.
    mutating func insert(_ client: ClientPeer) {
        guard let name = client.batch?.name else { return }
        sessions[name, default: []].insert(client.handle)
        if client.hasLeft { leftCount += 1 }
    }

    mutating func remove(_ client: ClientPeer) {
        guard let name = client.batch?.name, sessions[name]?.remove(client.handle) != nil else { return }
        if sessions[name]?.isEmpty == true { sessions[name] = nil }
        if client.hasLeft { leftCount -= 1 }
    }
}
