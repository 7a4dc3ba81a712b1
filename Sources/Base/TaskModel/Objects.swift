/// Identifies an object: a large payload that stays in object stores, and that records only refer to.
///
/// The bytes of an object never change. A value that is computed again is a new object.
package struct ObjectID: Hashable, Sendable, BitwiseCopyable, CustomStringConvertible {
    package let task: TaskID
    /// Tells the objects of one task apart; 0 for what a client has submitted. The number of an attempt would
    /// not do: a new leader may use it again, while a worker still has the object of the earlier one.
    package let number: UInt32

    package init(task: TaskID, number: UInt32) {
        self.task = task
        self.number = number
    }

    package var description: String { "\(task)/\(number)" }
}

/// An object and its size in bytes.
package struct SizedObject: Hashable, Sendable, BitwiseCopyable {
    package let id: ObjectID
    package let bytes: Int

    package init(_ id: ObjectID, bytes: Int) {
        self.id = id
        self.bytes = bytes
    }
}

extension SessionID {
    /// Stands for the scheduler's own store where others are named by the session of their worker.
    package static let scheduler = SessionID(0)
}

/// The copying of one object from one store to another.
package struct Transfer: Hashable, Sendable, BitwiseCopyable {
    package let number: UInt64
    package let object: ObjectID
    package let receiver: SessionID
    /// Whether both stores are on the scheduler's machine, so that they can share the memory.
    package let isShared: Bool

    /// The directory numbers the transfers between stores from 1. Those of clients are above this.
    package static let firstNumberOfClients: UInt64 = 1 << 63
    package static func isOfClient(_ number: UInt64) -> Bool { number >= firstNumberOfClients }

    package init(number: UInt64, object: ObjectID, receiver: SessionID, isShared: Bool) {
        self.number = number
        self.object = object
        self.receiver = receiver
        self.isShared = isShared
    }
}

/// What the directory of objects tells a store.
package enum StoreCommand: Hashable, Sendable, BitwiseCopyable {
    /// Hold a copy until it is freed, and fetch it if necessary. The answer is `stored` or `dropped`.
    case keep(SizedObject)
    /// Drop the copy, or stop waiting for it.
    case free(ObjectID)
    /// Offer the object to the receiver, and let it read until `close`.
    case serve(Transfer)
    case close(transfer: UInt64)
}

/// What a store tells the directory of objects.
package enum StoreNotice: Hashable, Sendable, BitwiseCopyable {
    /// It needs the object, and has room for it.
    case requested(ObjectID)
    /// It has a complete copy. Unless the copy is kept, it may evict it at any time.
    case stored(ObjectID, isKept: Bool)
    /// It has no copy and expects none.
    case dropped(ObjectID)
}

/// Bytes that a core counts and keeps alive, and that only its server can read. They never change, so they
/// behave like a value.
package final class OpaqueBytes: Sendable {
    package let count: Int
    package let storage: any Sendable

    package init(count: Int, storage: any Sendable) {
        self.count = count
        self.storage = storage
    }
}
