import Synchronization
import TaskModel
import Wire

extension Limits {
    /// The keys of a dict may be data, so there could be a warning for every value.
    fileprivate static let droppedFieldWarningsMax = 16
}

/// Counts the fields that a generated struct reads, and warns at the end if Python has sent more.
///
/// Bindings of format 1 read an instance of a subclass as the struct of its base class. Those of format 2
/// return an object instead, so a program that has only those is spared the counting.
final class DroppedFields {
    private static let isWatching = Atomic(false)
    private static let reported = ClientMutex<Set<[String]>>([])

    private let sent: [NeutralPair]
    private var readCount = 0

    /// Bindings of format 1 are making a call.
    static func watch() {
        if !isWatching.load(ordering: .relaxed) { isWatching.store(true, ordering: .relaxed) }
    }

    init?(_ decoder: any Decoder) {
        guard Self.isWatching.load(ordering: .relaxed), let pairs = neutralPairs(of: decoder) else {
            return nil
        }
        sent = pairs
    }

    func noteRead() { readCount += 1 }

    /// The struct keeps all other fields, or the value is not of its type.
    func dismiss() { readCount = sent.count }

    deinit {
        guard readCount < sent.count else { return }
        let names = sent.compactMap(\.key.string)
        let count = readCount
        outsideLocks { Self.warn(of: names, kept: count) }
    }

    private static func warn(of names: [String], kept count: Int) {
        let isNew = reported.withLock {
            $0.count < Limits.droppedFieldWarningsMax && $0.insert(names).inserted
        }
        guard isNew else { return }
        LibraryWarning.log(
            "Python has sent the fields \(names.joined(separator: ", ")), but the generated struct keeps "
                + "only \(count) of them. If the others belong to a subclass, run `isthmus bindings` again "
                + "with `--format 2`")
    }
}
