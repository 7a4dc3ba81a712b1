// The state of a cluster is a sequence of *commits*: strings of bytes that only the scheduler understands. A
// store keeps them in order, and decides which of several schedulers may add to them.
//
//     opened ──▶ read, read, … ──▶ leads ──▶ written, written, … ──▶ deposed
//                   ▲   (standby)               (leader)                │
//                   └───────────────────────────────────────────────────┘
//
// A commit is stored whole or not at all, and never without all commits before it.

package import TaskModel

/// What a store tells its scheduler.
package enum StateEvent: Equatable, Sendable {
    /// The next commit of the state. Only a standby reads.
    case read([UInt8])
    /// What was read so far is void, and the state is read again from its beginning. This happens if a
    /// standby has missed commits that a snapshot has replaced, or if the store has lost some.
    case reset
    /// Everything has been read, and nobody else can write any more. Each leader of a state has a larger
    /// epoch than the one before.
    case leads(Epoch)
    /// So many calls of `append` since `leads` are stored safely.
    case written(UInt64)
    /// Another scheduler may lead now, for this reason. Whether the commits after the last `written` are
    /// stored is unknown. The state is read again from its beginning, without a `reset`.
    case deposed(String)
    /// Why the store cannot read or write for now, and what to do; nil when that has ended. It keeps trying.
    case troubled(String?)
    /// The store cannot be used, and why. No event follows.
    case failed(String)
}

/// Keeps the state of a cluster. No method but `close` waits for a disk or a network. All are called on the
/// thread of the scheduler's loop.
package protocol CommitStore: AnyObject {
    var durability: Durability { get }

    /// How long a silent leader keeps the lead; nil if it keeps it until its process ends.
    var lease: Interval? { get }

    /// Readable while `next` may have an event; nil for a store whose events only follow from calls.
    var pollDescriptor: Int32? { get }

    /// The next event. A store reads only a bounded number of bytes ahead of these calls. Once the lease has
    /// ended by this clock, a leader gets `deposed` at once, even if the store's own thread has not run.
    /// A store with a lease gives it up if its descriptor has long been readable without this call.
    func next(now: Instant) -> StateEvent?

    /// Starts to store a commit, which is not empty. Only between `leads` and `deposed`, as the caller has
    /// seen them: if the lead has ended meanwhile, the commit is dropped.
    func append(_ commit: [UInt8])

    /// Whether the state has grown so much since the last snapshot that a new one is worth its cost. False
    /// while one is being stored.
    var wantsSnapshot: Bool { get }

    /// The size of the snapshot and the commits after it; nil if the store does not count them.
    var storedBytes: Int? { get }

    /// Whether a store with a lease has last seen that another scheduler holds it.
    var isLeasedToOther: Bool { get }

    /// Starts to replace all commits that were appended so far with these, which have the same meaning. A
    /// reader gets all old ones or all new ones. Later commits follow them. `written` does not count them.
    func replace(with snapshot: [[UInt8]])

    /// Tells a store with a lease whom this scheduler hears, in each turn. See `Succession`.
    func note(_ audience: Audience)

    /// Stores what was appended, if that is possible within a few seconds, and gives up the lead, so that a
    /// standby need not wait for the end of the lease.
    func close()
}

extension CommitStore {
    package var storedBytes: Int? { nil }
    package var isLeasedToOther: Bool { false }

    package func note(_ audience: Audience) {}
}
