import Posix

/// The folders in which the executors of this worker keep shipped files. The first executor that needs one
/// writes it, and reports what prevents that; see `isthmus_bridge/runtime/shipping/folders.py`.
final class CodeFolders {
    static let variable = "ISTHMUS_CODE_DIR"
    /// Written after the shipped files, and with the same time as they.
    private static let lastFile = Array("complete".utf8)
    /// More than a client may ship, so that a larger folder shows some of what tasks have added.
    private static let searchedEntriesMax = 11_000

    let root: String
    private let name = "worker-" + String(randomUInt64(), radix: 16)
    private var own: LockedFolder?
    private var count = 0

    init() {
        let (named, temporary) = (
            environmentVariable(Self.variable) ?? "", environmentVariable("TMPDIR") ?? ""
        )
        root =
            named.isEmpty ? "\(temporary.isEmpty ? "/tmp" : temporary)/isthmus-code-\(CurrentUser.id)" : named
    }

    /// The path of a folder below `root` that has never been used.
    func next() -> String {
        count += 1
        return "\(name)/\(count)"
    }

    /// Keeps the executors of other workers from taking these folders for leftovers.
    func claim() {
        // The executor meets the same problem, and tells the client.
        if own == nil { own = try? LockedFolder(path: "\(root)/\(name)") }
    }

    /// Whether the folder has the shipped files and nothing else, or has not been written yet.
    func isAsSent(_ folder: String, _ settings: ProcessSettings) -> Bool {
        let path = "\(root)/\(folder)"
        guard fileExists("\(path)/\(String(decoding: Self.lastFile, as: UTF8.self))") else { return true }
        let slash = UInt8(ascii: "/")
        var folders: Set<[UInt8]> = settings.hasWorkingFolder ? [Array("working_dir".utf8)] : []
        for name in settings.files.keys {
            for end in name.indices where name[end] == slash { folders.insert(Array(name[..<end])) }
        }
        let (count, compiled) = (settings.files.count + folders.count + 1, Array("/__pycache__".utf8))
        let entries = listTree(path, countMax: count) { $0.name.suffix(compiled.count) == compiled[...] }
        guard let entries, entries.count == count else { return false }
        let sent = entries.first { $0.name == Self.lastFile }?.modified
        return entries.allSatisfy { entry in
            if entry.isFolder { return folders.contains(entry.name) }
            return entry.modified == sent
                && (entry.name == Self.lastFile || settings.files[entry.name] != nil)
        }
    }

    /// Some of the files that tasks have created or changed. Hidden ones and compiled modules are caches.
    func writtenFiles(in folder: String, _ settings: ProcessSettings) -> [String] {
        let path = "\(root)/\(folder)"
        let slash = UInt8(ascii: "/")
        let compiled = Array("__pycache__".utf8)
        var files: [TreeEntry] = []
        // The files are collected on the way, because a listing that reaches its limit returns nothing.
        _ = listTree(path, countMax: Self.searchedEntriesMax) { entry in
            let last = entry.name.split(separator: slash).last ?? []
            if last.first == UInt8(ascii: ".") || last.elementsEqual(compiled) { return true }
            if !entry.isFolder { files.append(entry) }
            return false
        }
        let sent = files.first { $0.name == Self.lastFile }?.modified
        guard fileExists("\(path)/\(String(decoding: Self.lastFile, as: UTF8.self))") else { return [] }
        let written = files.filter { file in
            let isNew = file.name != Self.lastFile && settings.files[file.name] == nil
            return isNew || (sent != nil && file.modified != sent)
        }
        return written.map { String(decoding: $0.name.drop { $0 != slash }.dropFirst(), as: UTF8.self) }
    }

    /// Tasks may have written so much there that the worker must not wait for it.
    func remove(_ folder: String) {
        let path = "\(root)/\(folder)"
        guard own != nil else { return }
        do { try OSThread(name: "isthmus folders") { removeTree(path) }.detach() } catch { removeTree(path) }
    }

    func removeAll() {
        if let own { removeTree(own.path) }
        own = nil
    }
}
