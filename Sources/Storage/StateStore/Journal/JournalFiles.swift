// The files of a journal:
//
//     segment-N    a snapshot and the commits since. Only the largest N counts.
//     draft        the next segment, until it is complete
//     epoch-N      empty. It keeps the epoch, and shows that there was a segment, if that is lost.
//     damaged-N    a copy of a segment before its repair. Only the operator removes it.

struct JournalFiles {
    static let draft = "draft"

    /// The numbers in the names, in ascending order.
    let segments: [UInt64]
    let epochs: [UInt64]

    init(on disk: any JournalDisk) throws(StateError) {
        let names = try disk.list()
        func numbers(_ name: (UInt64) -> String) -> [UInt64] {
            names.compactMap { found in
                let number = found.split(separator: "-").last.flatMap { UInt64($0) }
                return number.flatMap { $0 < 1 << 62 && name($0) == found ? $0 : nil }
            }.sorted()
        }
        segments = numbers(Self.segment)
        epochs = numbers(Self.epoch)
    }

    static func segment(_ number: UInt64) -> String { "segment-\(number)" }
    static func epoch(_ number: UInt64) -> String { "epoch-\(number)" }
    static func damaged(epoch: UInt64) -> String { "damaged-\(epoch)" }
}
