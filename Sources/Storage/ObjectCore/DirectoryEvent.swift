// The input and output of `Directory`.

package import TaskModel

/// Where a store is, as seen from the scheduler.
package enum StoreSite: Hashable, Sendable, BitwiseCopyable {
    /// The scheduler's own store.
    case scheduler
    /// A worker in the scheduler's process.
    case embedded
    /// A worker that is connected by a Unix socket.
    case local
    case remote

    /// Whether it only ends together with the scheduler, and so with every task that could need its objects.
    var isSafe: Bool { self == .scheduler || self == .embedded }
}

/// How well an object is protected against the loss of a store.
package struct Protection: Hashable, Sendable, BitwiseCopyable {
    /// The number of stores that keep it, if there are so many.
    package var replicas: Int
    /// If not, a single copy is only enough in the scheduler's process.
    package var isRecomputable: Bool

    package init(replicas: Int, isRecomputable: Bool) {
        self.replicas = replicas
        self.isRecomputable = isRecomputable
    }
}

/// What has happened to the objects or the stores of a cluster.
package enum DirectoryEvent: Hashable, Sendable, BitwiseCopyable {
    case joined(SessionID, StoreSite, memoryMax: Int)
    /// The store wants to leave, and does so when it keeps nothing.
    case draining(SessionID)
    case left(SessionID)
    /// A new object is kept by this store.
    case added(SizedObject, by: SessionID, Protection)
    /// The object gets no lineage after all, so only copies protect it.
    case lineageDenied(ObjectID)
    /// Nobody needs the object any more.
    case removed(ObjectID)
    case noticed(StoreNotice, by: SessionID)
}

/// What the scheduler has to do, in order.
package enum DirectoryAction: Hashable, Sendable, BitwiseCopyable {
    case command(StoreCommand, to: SessionID)
    /// Tell the placement of tasks that a store has a copy now, or no longer.
    case addHolder(ObjectID, SessionID)
    case removeHolder(ObjectID, SessionID)
    /// Treat the object as lost. Its last copy is gone, and it has been removed.
    case reportLoss(ObjectID)
}
