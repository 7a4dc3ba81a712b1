import FoundationEssentials
import Posix
import TaskModel
import Wire

extension Limits {
    /// The values of a cached call that are searched for paths, so that a large one adds only milliseconds.
    static let cachedValuesSearchedMax = 10_000
    /// The kernel takes the times of files from a clock that lags by up to one of its ticks.
    static let fileClockLagNanoseconds: Int128 = 10_000_000
    /// Opening a file takes about as long as hashing so many bytes.
    static let cachedFileCostBytes = 64 << 10
    /// No path of Linux is longer.
    static let cachedPathBytesMax = 4096
}

/// Finds the files that a cached call has read or written.
///
/// Nothing reports what Swift code opens. So these are the files that the arguments and the result name, and
/// those that have changed in the working folder while the call has written to a disk.
struct FileWatch {
    private let began = Int128(WallClock.sinceUnixEpoch.nanoseconds)
    private let writtenBefore = FileWatch.bytesWritten
    /// Says what a hit will not notice, once `states` has been called.
    private(set) var unseen: String?
    /// The files that the call names and that have changed during it, likewise.
    private(set) var outputs: [String] = []

    /// Includes the child processes that have ended.
    private static var bytesWritten: UInt64? { KernelFile("/proc/self/io")["write_bytes"] }

    /// To be called when the call has ended.
    mutating func states(arguments: [NeutralValue], result: NeutralValue) -> [FileState] {
        let returned = Self.paths(in: [result])
        let countMax = Limits.cachedFolderEntriesMax
        var states: [FileState] = []
        var files: Set<String> = []
        var changed: Set<String> = []
        for path in returned.union(Self.paths(in: arguments)) {
            let isReturned = returned.contains(path)
            guard let status = FileStatus(path) else {
                // The call may have looked for it. Other texts stay out of the store, as they may be secret.
                if path.hasPrefix("/"), !isReturned, !path.contains(" ") {
                    states.append(FileState(.presence, path))
                }
                continue
            }
            if status.isFile { files.insert(path) }
            if status.isFile, isRecent(Int128(status.modified * 1e9)) { outputs.append(path) }
            guard status.isFolder else { continue }
            let isOutput = isReturned && isRecent(Int128(status.modified * 1e9))
            let entries = FileState.entries(below: path, countMax: isOutput ? .max : countMax)
            changed.formUnion(recentFiles(among: entries ?? [], in: path))
            if entries == nil, !isReturned {
                unseen = "names \(path), which has more than \(countMax) entries or unreadable ones"
            }
            let isWhole = entries.map { countsWhole($0, isReturned: isReturned) } ?? false
            states.append(FileState(isWhole ? .listing : .presence, path))
        }
        if Self.bytesWritten != writtenBefore {
            let entries =
                FileState.entries(below: ".", countMax: countMax)
                ?? FileState.entries(below: ".", countMax: countMax, isDeep: false)
            changed.formUnion(recentFiles(among: entries ?? [], in: "."))
        }
        // `SharedOutputs` changes the time of an output to invalidate the results that have it.
        states += outputs.map { FileState(.stamp, $0) }
        return states + Self.states(ofFiles: files.union(Self.withoutOpenFiles(changed)))
    }

    /// A folder that the call has not changed may be its input, and one that it has filled and returned is
    /// its own. Any other has the outputs of other calls too, which would only cause misses.
    private func countsWhole(_ entries: [TreeEntry], isReturned: Bool) -> Bool {
        let times = entries.filter { !$0.isFolder }.map(\.modified)
        return times.allSatisfy { $0 < began } || (isReturned && times.allSatisfy(isRecent))
    }

    private func isRecent(_ time: Int128) -> Bool { time >= began - Limits.fileClockLagNanoseconds }

    private func recentFiles(among entries: [TreeEntry], in folder: String) -> [String] {
        entries.filter { !$0.isFolder && isRecent($0.modified) }
            .map { "\(folder)/\(String(decoding: $0.name, as: UTF8.self))" }
    }

    private static func states(ofFiles paths: Set<String>) -> [FileState] {
        var room = Limits.cachedFileBytesMax
        return paths.sorted().compactMap { path -> FileState? in
            guard let status = FileStatus(path), status.isFile else { return nil }
            guard room > 0, status.size <= room else { return FileState(.stamp, path) }
            room -= max(status.size, Limits.cachedFileCostBytes)
            return FileState(.content, path)
        }
    }

    /// A file that a process still has open for writing, such as a log, is no output of an ended call.
    private static func withoutOpenFiles(_ paths: Set<String>) -> Set<String> {
        guard !paths.isEmpty else { return paths }
        let files = FileManager.default
        let targets = Dictionary(grouping: paths) { URL(filePath: $0).resolvingSymlinksInPath().path }
        var closed = paths
        // Processes and descriptors come and go, and those of other users cannot be read.
        for process in (try? files.contentsOfDirectory(atPath: "/proc")) ?? [] where Int(process) != nil {
            for number in (try? files.contentsOfDirectory(atPath: "/proc/\(process)/fd")) ?? [] {
                let link = "/proc/\(process)/fd/\(number)"
                guard let target = try? files.destinationOfSymbolicLink(atPath: link),
                    let names = targets[target],
                    let mode = (try? files.attributesOfItem(atPath: link))?[.posixPermissions] as? UInt
                else { continue }
                if mode & 0o200 != 0 { closed.subtract(names) }
            }
        }
        return closed
    }

    /// The texts and file URLs in these values that could be paths.
    private static func paths(in values: [NeutralValue]) -> Set<String> {
        var due = values
        var found: Set<String> = []
        var next = 0
        while next < due.count {
            let value = due[next]
            next += 1
            let room = max(0, Limits.cachedValuesSearchedMax - due.count)
            if let text = value.string ?? relativeURL(value) {
                if let path = path(text) { found.insert(path) }
            } else if case .array(let elements) = value {
                due += elements.prefix(room).filter(mayHoldText)
            } else if case .map(let pairs) = value {
                due += pairs.prefix(room).flatMap { [$0.key, $0.value] }.filter(mayHoldText)
            }
        }
        return found
    }

    private static func mayHoldText(_ value: NeutralValue) -> Bool {
        switch value {
        case .string, .array, .map: true
        default: false
        }
    }

    /// `URL` encodes itself as these two parts if it has a base.
    private static func relativeURL(_ value: NeutralValue) -> String? {
        guard let relative = value["relative"]?.string, let base = value["base"]?["relative"]?.string else {
            return nil
        }
        return URL(string: relative, relativeTo: URL(string: base))?.absoluteString
    }

    private static func path(_ text: String) -> String? {
        guard text.utf8.count <= Limits.cachedPathBytesMax, !text.utf8.contains(0) else { return nil }
        let path = text.hasPrefix("file://") ? URL(string: text)?.path ?? "" : text
        // Texts such as "/" and "." are usually separators, and the kernel's files change all the time.
        let isSeparator = path.allSatisfy { $0 == "/" || $0 == "." }
        let isOfKernel = ["/proc/", "/sys/", "/dev/fd/", "/dev/std"].contains { "\(path)/".hasPrefix($0) }
        return isSeparator || isOfKernel ? nil : path
    }
}
