import Posix

/// The folders in which the executors of this worker keep shipped files. The first executor that needs one
/// writes it, and reports what prevents that; see `isthmus_bridge/runtime/shipping/folders.py`.
final class CodeFolders {
    static let variable = "ISTHMUS_CODE_DIR"
    /// Written after the shipped files, and with the same time as they.
    private static let lastFile = Array("complete".utf8)
    /// Where executors note the sessions that have used a folder.
    private static let sessionsFolder = Array("sessions".utf8)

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
        let entries = listTree(path, countMax: count) { entry in
            entry.name == Self.sessionsFolder || entry.name.suffix(compiled.count) == compiled[...]
        }
        guard let entries, entries.count == count else { return false }
        let sent = entries.first { $0.name == Self.lastFile }?.modified
        return entries.allSatisfy { entry in
            if entry.isFolder { return folders.contains(entry.name) }
            return entry.modified == sent
                && (entry.name == Self.lastFile || settings.files[entry.name] != nil)
        }
    }

    /// Gives up a folder in which tasks have written. It stays for `fetch_files`, until an executor finds it
    /// too old. Returns its path.
    func leave(_ folder: String) -> String {
        let path = "\(root)/\(folder)"
        // Without this mark, the folder stays for longer: its time begins when the worker has ended.
        try? makePrivateDirectory("\(path)/left")
        return path
    }

    /// A client may ship so many files that the worker must not wait for this.
    func remove(_ folder: String) {
        let path = "\(root)/\(folder)"
        guard own != nil else { return }
        do { try OSThread(name: "isthmus folders") { removeTree(path) }.detach() } catch { removeTree(path) }
    }

    /// Removes all folders but those that were left.
    func removeAll() {
        guard let path = own?.path else { return }
        for number in 0...count where !fileExists("\(path)/\(number)/left") {
            removeTree("\(path)/\(number)")
        }
        removeEmptyFolder(path)
        own = nil
    }
}
