// A directory in memory that behaves as badly as `JournalDisk` allows.
//
// Each file has the content that reads see, the content that is durable, and the changes between the two.
// The names have the same three parts. A loss of power applies some of the changes, in any order, torn or at
// the wrong place. A failed sync of a file or of the folder does the same and forgets the rest, which reads
// still see, as on Linux.

package import StateStore

/// A deterministic disk with seeded faults.
package final class SimulatedJournalDisk: JournalDisk {
    package let path = "disk"
    /// The probability that an operation fails, in thousandths.
    package var failuresPerMille = 0
    /// The disk is full when the files have so many bytes.
    package var capacity = Int.max
    /// The process dies when `operations` reaches this number: all operations fail until `restart`.
    package var diesAt = Int.max
    package private(set) var operations = 0
    /// How many syncs of files and of the folder there were, for a caller that lets them take time.
    package private(set) var syncs = 0

    private enum Change {
        case write([UInt8], offset: Int)
        case truncate(Int)
    }

    private final class File {
        var visible: [UInt8] = []
        var durable: [UInt8] = []
        var changes: [Change] = []
    }

    private struct Renaming {
        var from: String?
        var to: String?
        let file: File
    }

    private var random: RandomNumbers
    private var files: [String: File] = [:]
    private var durableFiles: [String: File] = [:]
    private var renamings: [Renaming] = []

    package init(seed: UInt64) { random = RandomNumbers(seed: seed) }

    package var isDead: Bool { operations >= diesAt }
    package var usedBytes: Int { files.values.reduce(0) { $0 + $1.visible.count } }

    /// Lets the next process use the disk. Without a loss of power, it sees all that the last one wrote.
    package func restart(losingPower: Bool) {
        diesAt = .max
        guard losingPower else { return }
        for renaming in renamings where random.happens(500) { apply(renaming) }
        renamings = []
        files = durableFiles
        for name in files.keys.sorted() {
            let file = files[name]!
            scramble(file)
            file.visible = file.durable
        }
    }

    /// Changes the durable content of a file, as a faulty disk or a careless operator does.
    package func damage(_ name: String, _ change: (inout [UInt8]) -> Void) {
        guard let file = files[name] else { return }
        change(&file.visible)
        (file.durable, file.changes) = (file.visible, [])
    }

    package func list() throws(StateError) -> [String] {
        try begin("list", "")
        return files.keys.sorted()
    }

    package func size(of name: String) throws(StateError) -> Int { try file("stat", name).visible.count }

    package func read(_ name: String, at offset: Int, count: Int) throws(StateError) -> [UInt8] {
        Array(try file("read", name).visible.dropFirst(offset).prefix(count))
    }

    package func create(_ name: String) throws(StateError) {
        try remove(name)
        try begin("create", name)
        let file = File()
        files[name] = file
        renamings.append(Renaming(to: name, file: file))
    }

    package func write(_ name: String, _ bytes: [UInt8], at offset: Int) throws(StateError) {
        let file = try file("write", name)
        let room = max(0, file.visible.count + min(max(0, capacity - usedBytes), .max / 2) - offset)
        let fails = random.happens(failuresPerMille)
        let part = Array(bytes.prefix(min(room, fails ? random.below(bytes.count + 1) : bytes.count)))
        if !part.isEmpty { change(file, .write(part, offset: offset)) }
        if fails || part.count < bytes.count { throw StateError("cannot write \(path)/\(name): no room") }
    }

    package func truncate(_ name: String, to size: Int) throws(StateError) {
        change(try file("truncate", name), .truncate(size))
    }

    package func sync(_ name: String) throws(StateError) {
        let file = try file("sync", name)
        syncs += 1
        let fails = random.happens(3 * failuresPerMille)
        if fails { scramble(file) }
        for change in file.changes { Self.apply(change, to: &file.durable) }
        file.changes = []
        if fails { throw StateError("cannot sync \(path)/\(name): writes are lost") }
    }

    package func rename(_ name: String, to new: String) throws(StateError) {
        let file = try file("rename", name)
        files[name] = nil
        files[new] = file
        renamings.append(Renaming(from: name, to: new, file: file))
    }

    package func remove(_ name: String) throws(StateError) {
        try begin("remove", name)
        if let file = files.removeValue(forKey: name) { renamings.append(Renaming(from: name, file: file)) }
    }

    package func syncFolder() throws(StateError) {
        try begin("sync", "")
        syncs += 1
        // Rarer than other operations, so it fails more often.
        let fails = random.happens(6 * failuresPerMille)
        for renaming in renamings where !fails || random.happens(500) { apply(renaming) }
        renamings = []
        guard fails else { return }
        // An operator who sees the error restarts the process, and the next one knows nothing of it.
        if random.happens(300) { diesAt = operations }
        throw StateError("cannot sync \(path): names are lost")
    }

    private func begin(_ operation: String, _ name: String) throws(StateError) {
        if !isDead { operations += 1 }
        if isDead || random.happens(failuresPerMille) {
            throw StateError("cannot \(operation) \(path)/\(name): input/output error")
        }
    }

    private func file(_ operation: String, _ name: String) throws(StateError) -> File {
        try begin(operation, name)
        guard let file = files[name] else { throw StateError("cannot \(operation) \(path)/\(name): no file") }
        return file
    }

    private func change(_ file: File, _ change: Change) {
        Self.apply(change, to: &file.visible)
        file.changes.append(change)
    }

    private func apply(_ renaming: Renaming) {
        if let from = renaming.from, durableFiles[from] === renaming.file { durableFiles[from] = nil }
        if let to = renaming.to { durableFiles[to] = renaming.file }
    }

    /// Makes an arbitrary part of the changes durable, and forgets the rest.
    private func scramble(_ file: File) {
        let (before, all) = (file.durable, file.changes)
        while !file.changes.isEmpty {
            let change = file.changes.remove(at: random.below(file.changes.count))
            switch (random.below(5), change) {
            case (0, _):
                break
            case (1, .write(let bytes, let offset)):
                let start = random.below(bytes.count)
                let part = Array(bytes[start...random.number(start...bytes.count - 1)])
                Self.apply(.write(part, offset: offset + start), to: &file.durable)
            case (2, .write(let bytes, _)):
                // It lands where another write was to change something. Elsewhere it would be `damage`.
                guard case .write(let other, let offset) = random.element(of: all) else { break }
                for index in 0..<min(bytes.count, other.count)
                where offset + index >= before.count || before[offset + index] != other[index] {
                    Self.apply(.write([bytes[index]], offset: offset + index), to: &file.durable)
                }
            default:
                Self.apply(change, to: &file.durable)
            }
        }
    }

    private static func apply(_ change: Change, to content: inout [UInt8]) {
        func extend(to size: Int) {
            if size > content.count { content += [UInt8](repeating: 0, count: size - content.count) }
        }
        switch change {
        case .write(let bytes, let offset):
            extend(to: offset + bytes.count)
            content.replaceSubrange(offset..<offset + bytes.count, with: bytes)
        case .truncate(let size):
            extend(to: size)
            content.removeLast(content.count - size)
        }
    }
}
