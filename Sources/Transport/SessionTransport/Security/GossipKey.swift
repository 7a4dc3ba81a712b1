import Posix
import TaskModel

/// The secret that the members of a cluster share. It is the line `gossip 1 HEX` of `scheduler.key` and
/// `worker.key`, where 1 is its version. Programs without gossip ignore that line.
package struct GossipKey: Equatable, Sendable {
    package let bytes: [UInt8]

    private static let byteCount = 32

    init() { bytes = (0..<Self.byteCount).map { _ in UInt8(truncatingIfNeeded: randomUInt64()) } }

    /// Nil if the file has no such line.
    package init?(reading path: String, ofAnyOwner: Bool = false) throws(TransportError) {
        let lines = try privateLines(path, ofAnyOwner: ofAnyOwner)
        guard let line = lines.last(where: { $0.words()[0] == "gossip" }) else { return nil }
        let (words, place) = (line.words(), "\(path), line \(line.number)")
        if words.count > 1, let version = UInt8(words[1]), version > 1 {
            throw TransportError("\(place): the gossip key has version \(version); upgrade isthmus to use it")
        }
        let digits = words.count == 3 && words[1] == "1" ? words[2].compactMap(\.hexDigitValue) : []
        guard digits.count == 2 * Self.byteCount, words[2].utf8.count == digits.count else {
            throw TransportError("\(place): this is not `gossip 1` and 64 hex digits; copy the line again")
        }
        bytes = (0..<Self.byteCount).map { (index: Int) in
            let (high, low) = (digits[2 * index], digits[2 * index + 1])
            return UInt8(high << 4 | low)
        }
    }

    var line: String { "gossip 1 \(bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined())\n" }

    /// Appends the key to those files of a folder that lack it, and returns their names.
    package static func add(toFolder folder: String) throws(TransportError) -> [String] {
        let ofScheduler = try GossipKey(reading: folder + "/scheduler.key", ofAnyOwner: true)
        do {
            let opened = try Folder(path: folder, ofAnyOwner: true)
            // It may have been moved to the workers.
            let hasWorker = try opened.list().contains("worker.key")
            let ofWorker = hasWorker ? try GossipKey(reading: folder + "/worker.key", ofAnyOwner: true) : nil
            let key = ofScheduler ?? ofWorker ?? GossipKey()
            guard ofWorker ?? key == key else {
                throw TransportError("scheduler.key and worker.key have different ones; delete one line")
            }
            var names = ofScheduler == nil ? ["scheduler.key"] : []
            if hasWorker, ofWorker == nil { names.append("worker.key") }
            for name in names { try key.append(to: try opened.open(trustedTarget(of: "\(folder)/\(name)"))) }
            return names
        } catch {
            throw TransportError("cannot add a gossip key to \(folder): \(error)")
        }
    }

    /// In place, which keeps the owner and the mode, and in the encoding that an editor has left.
    private func append(to file: FolderFile) throws(PosixError) {
        let content = try file.read(try file.size(), at: 0)
        var added = Array(((content.last == UInt8(ascii: "\n") ? "" : "\n") + line).utf8)
        if ByteOrderMark(of: content) == .utf16LittleEndian { added = added.flatMap { [$0, 0] } }
        if ByteOrderMark(of: content) == .utf16BigEndian { added = added.flatMap { [0, $0] } }
        try file.write(added, at: content.count)
        try file.sync()
    }
}
