// The input and output of `Store`.

package import TaskModel

/// Identifies a claim. The owner of the store chooses the numbers.
package struct ClaimID: Hashable, Sendable, BitwiseCopyable {
    package let rawValue: UInt64

    package init(_ rawValue: UInt64) { self.rawValue = rawValue }
}

/// The bounds of a store, in bytes.
package struct StoreBounds: Hashable, Sendable, BitwiseCopyable {
    package var memoryMax: Int
    package var spillMax: Int
    /// Whether copies that others keep stay in memory after their use, while there is room.
    package var cachesCopies: Bool

    package init(memoryMax: Int, spillMax: Int, cachesCopies: Bool = true) {
        self.memoryMax = memoryMax
        self.spillMax = spillMax
        self.cachesCopies = cachesCopies
    }
}

/// What has happened to a store.
package enum StoreEvent: Sendable {
    /// The object was made here and is in memory. It is kept, whether or not there is room.
    case added(SizedObject)
    /// The owner needs these objects in memory, and room for a result. The answer is `ready` or `fail`.
    /// A claim that `mayWait` never fails for lack of room.
    case claimed(ClaimID, [SizedObject], resultBytes: Int, mayWait: Bool)
    /// The owner is done with a claim, or does not wait for it any more.
    case released(ClaimID)
    case commanded(StoreCommand)
    /// A requested object has arrived, or there was no memory for it.
    case received(ObjectID)
    case receiveFailed(ObjectID)
    /// The answers to `write`.
    case written(ObjectID)
    case writeFailed(ObjectID)
    /// The answers to `read`: the object is in memory, the system had no memory for it, or it is damaged.
    case read(ObjectID)
    case readPostponed(ObjectID)
    case readFailed(ObjectID)
    /// The directory has forgotten this store, so all objects are free.
    case expelled
    /// A new directory knows nothing of this store. Transfers end, and each complete copy is announced.
    case directoryReplaced
}

/// What the owner of a store has to do, in order.
package enum StoreAction: Hashable, Sendable, BitwiseCopyable {
    case notify(StoreNotice)
    /// All objects of the claim are in memory, and stay there until it is released.
    case ready(ClaimID)
    /// The claim is over, and need not be released.
    case fail(ClaimID, ClaimFailure)
    /// Offer the object, which is in memory, to the receiver.
    case offer(Transfer)
    /// Stop serving the transfer.
    case withdraw(transfer: UInt64)
    /// Copy the object to the disk or from it.
    case write(ObjectID)
    case read(ObjectID)
    /// Drop the object from memory, or what has arrived of it.
    case unload(ObjectID)
    /// Drop the object from the disk.
    case erase(ObjectID)
}

package enum ClaimFailure: Hashable, Sendable, BitwiseCopyable {
    /// No store has one of the objects any more.
    case unavailable
    /// The store is full, and cannot make room now.
    case noRoom
    /// The objects together are larger than the store.
    case tooLarge(bytes: Int)
    /// The system refused the memory for an object of this size.
    case noMemory(bytes: Int)
}

/// Why a store cannot move objects to the disk.
package enum SpillTrouble: Hashable, Sendable, BitwiseCopyable {
    /// It would exceed `spillMax`.
    case limitReached
    case writeFailed
}
