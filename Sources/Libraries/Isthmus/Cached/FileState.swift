import FoundationEssentials
import Posix
import TaskModel
import Wire

extension Limits {
    /// The files of a cached call count by their content up to this total, and beyond it by their size and
    /// time, because reading them would make a hit slow.
    static let cachedFileBytesMax = 64 << 20
    /// Each hit examines the entries of a folder that its call names, in some microseconds each.
    static let cachedFolderEntriesMax = 10_000
}

/// A file or a folder as a cached call has left it. The stored result is a hit only while this holds.
struct FileState: Codable, Hashable {
    enum Kind: String, Codable {
        /// The checksum of a file.
        case content
        /// The size of a file, and the time of its last modification.
        case stamp
        /// The names in a folder at any depth, and the times of its files.
        case listing
        /// Only whether there is a folder, a file or nothing.
        case presence
        /// Something whose changes cannot be noticed, such as an actor. It has no path.
        case unseen
    }

    let kind: Kind
    let path: String
    private let state: String?

    init(_ kind: Kind, _ path: String) {
        self.kind = kind
        self.path = path
        state = Self.state(kind, path)
    }

    var isCurrent: Bool { Self.state(kind, path) == state }

    /// Nil if the path is missing or cannot be read.
    private static func state(_ kind: Kind, _ path: String) -> String? {
        guard kind != .unseen, let status = FileStatus(path) else { return nil }
        switch kind {
        case .content where status.isFile && status.size <= Limits.cachedFileBytesMax:
            // A file that cannot be read has no state.
            return (try? Data(contentsOf: URL(filePath: path))).map { sum(NeutralBuffer($0)) }
        case .stamp:
            return "\(status.size) \(status.modified)"
        case .listing:
            guard let entries = entries(below: path, countMax: .max) else { return nil }
            var lines: [UInt8] = []
            for entry in entries.sorted(by: { $0.name.lexicographicallyPrecedes($1.name) }) {
                let time: Int128 = entry.isFolder ? 0 : entry.modified
                lines += entry.name
                lines += "\0\(time)\0".utf8
            }
            return sum(NeutralBuffer.array(lines))
        case .content, .presence, .unseen:
            return status.isFolder ? "folder" : "file"
        }
    }

    /// Only accidents matter here, so two fast checksums do.
    static func sum(_ bytes: NeutralBuffer) -> String {
        bytes.withBytes { "\(checksum($0, seed: 1)) \(checksum($0, seed: 2))" }
    }

    /// Without hidden entries and stored results. Nil if there are too many, or some cannot be read.
    static func entries(below folder: String, countMax: Int, isDeep: Bool = true) -> [TreeEntry]? {
        // The dot follows a link.
        listTree(folder + "/.", countMax: countMax) { entry in
            let parts = entry.name.split(separator: UInt8(ascii: "/"))
            let name = String(decoding: parts.last ?? [], as: UTF8.self)
            let isStored = name.hasSuffix(".result") || name.hasSuffix(".draft")
            return name.hasPrefix(".") || isStored || (!isDeep && entry.isFolder)
        }
    }
}

/// What a path leads to, through any links.
struct FileStatus {
    let isFile: Bool
    let isFolder: Bool
    let size: Int
    /// In seconds since 1970.
    let modified: Double

    init?(_ path: String) {
        guard FileManager.default.fileExists(atPath: path) else { return nil }
        let target = URL(filePath: path).resolvingSymlinksInPath().path
        // The file may have gone meanwhile.
        guard let attributes = try? FileManager.default.attributesOfItem(atPath: target) else { return nil }
        let type = attributes[.type] as? FileAttributeType
        isFile = type == .typeRegular
        isFolder = type == .typeDirectory
        size = Int(attributes[.size] as? UInt64 ?? 0)
        modified = (attributes[.modificationDate] as? Date)?.timeIntervalSince1970 ?? 0
    }
}
