import FoundationEssentials
import Posix
import TaskModel

extension Limits {
    /// An archive ends with the checksums of its content, so this tells two builds apart. As on the workers.
    static let archiveEndBytes = 16 << 10
}

/// Finds the local files that requirements name, as `isthmus_bridge.packages.local` does.
enum LocalPackages {
    /// Changes when the file, the folder of sources or the index does.
    struct Stamp: Encodable {
        var size = 0
        var changed = 0
        /// Their checksums, by their names.
        var archives: [String: UInt32] = [:]
    }

    private static let shortOptions = [
        "-r": "--requirement", "-c": "--constraint", "-e": "--editable", "-f": "--find-links",
        "-i": "--index-url",
    ]

    static func isArchive(_ path: String) -> Bool {
        [".whl", ".tar.gz", ".tgz", ".tar.bz2", ".tar.xz", ".zip"].contains(where: path.hasSuffix)
    }

    /// Those of a requirements file: without comments and blank ones, and joined at backslashes.
    ///
    /// As in pip, nothing takes the place of a backslash, so a line may end in the middle of a word.
    static func logicalLines(of text: String) -> [String] {
        var lines = [""]
        for whole in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline) {
            let raw = Substring(decoding: ByteOrderMark.utf8Text(of: Array(whole.utf8)), as: UTF8.self)
            let comment = raw.indices.first {
                raw[$0] == "#" && ($0 == raw.startIndex || raw[raw.index(before: $0)].isWhitespace)
            }
            var line = raw[..<(comment ?? raw.endIndex)]
            while line.last?.isWhitespace == true { line.removeLast() }
            // An option is never the rest of a word.
            if line.hasPrefix("--"), lines.last?.last?.isWhitespace == false { lines[lines.count - 1] += " " }
            if line.hasSuffix("\\") {
                lines[lines.count - 1] += trimmed(line, of: "\\")
            } else {
                lines[lines.count - 1] += line
                lines.append("")
            }
        }
        return lines.map { trimmed($0[...]) }.filter { !$0.isEmpty }
    }

    /// Its long name and its value. A requirement is the value of an empty name.
    static func option(in line: String) -> (name: String, value: String) {
        guard line.hasPrefix("-"), let found = line.wholeMatch(of: #/(--[a-z\-]+|-[a-zA-Z])[\s=]*(.*)/#)
        else { return ("", line) }
        return (shortOptions[String(found.1)] ?? String(found.1), trimmed(found.2, of: "\"'"))
    }

    /// All options of a line. A location that `exists` needs no quotes. The worker refuses what is wrong.
    static func options(in line: String, exists: (String) -> Bool) -> [(name: String, value: String)] {
        let whole = option(in: line)
        guard !whole.name.isEmpty, whole.name != "--editable", !exists(whole.value) else { return [whole] }
        // A quoted text, an escaped character, or the space before an option.
        let boundary = #/[\s=](?:"[^"]*"|'[^']*')|\\.|(\s+)(?=--[a-z]|-[a-zA-Z])/#
        let parts = line.replacing(boundary) { $0.1 == nil ? $0.0 : "\n" }.split(separator: "\n")
        return parts.map { option(in: String($0)) }.map { name, value in
            (name, exists(value) ? value : value.replacing("\\ ", with: " "))
        }
    }

    /// The part that is a path or a URL; empty if it has none.
    static func location(in requirement: String) -> String {
        let pattern =
            #/\s*(?:[\w.\-]+\s*(?:\[[^\]]*\])?\s*@\s*)?(.*?)(?:\[[\w\s,.\-]*\])?\s*(?:[#;].*|\s--.*)?/#
        let text = String(requirement.wholeMatch(of: pattern)?.1 ?? "")
        return text.contains("/") || text.hasPrefix(".") || isArchive(text) ? text : ""
    }

    /// The path, which may be relative; nil if it is on the network, or depends on a variable.
    static func path(of location: String) -> String? {
        var path = location
        if let scheme = ["file://localhost", "file://", "file:"].first(where: location.hasPrefix) {
            path = String(location.dropFirst(scheme.count)).replacing(#/(?:%[0-9a-fA-F]{2})+/#) {
                let bytes = $0.output.split(separator: "%").compactMap { UInt8($0, radix: 16) }
                return String(decoding: bytes, as: UTF8.self)
            }
        }
        return path.isEmpty || path.contains("://") || path.contains("${") ? nil : path
    }

    /// Without `.` and `..`. Links are not followed, since the worker cannot follow them either.
    static func absolute(_ path: String, in folder: String) -> String {
        var parts: [Substring] = []
        for part in (path.hasPrefix("/") ? path : "\(folder)/\(path)").split(separator: "/") {
            if part == ".." { _ = parts.popLast() } else if part != "." { parts.append(part) }
        }
        return "/" + parts.joined(separator: "/")
    }

    static func relative(_ path: String, to folder: String) -> String {
        let (parts, base) = (path.split(separator: "/"), folder.split(separator: "/"))
        let shared = zip(parts, base).prefix { $0 == $1 }.count
        let steps = Array(repeating: "..", count: base.count - shared) + parts[shared...].map(String.init)
        return steps.isEmpty ? "." : steps.joined(separator: "/")
    }

    /// This path, and all folders above it.
    static func upwards(from path: String) -> [String] {
        Array(sequence(first: path) { $0 == "/" ? nil : absolute("..", in: $0) })
    }

    static func resolved(_ path: String) -> String { URL(filePath: path).resolvingSymlinksInPath().path }

    /// Nil if it is no regular file.
    static func size(ofFile path: String) -> Int? {
        let found = try? FileManager.default.attributesOfItem(atPath: resolved(path))
        guard found?[.type] as? FileAttributeType == .typeRegular else { return nil }
        return Int(clamping: found?[.size] as? UInt ?? 0)
    }

    static func names(in folder: String) -> [String] {
        ((try? FileManager.default.contentsOfDirectory(atPath: resolved(folder))) ?? []).sorted()
    }

    /// Hidden folders, caches and virtual environments are large, and links may lead in a circle.
    static func isSearched(_ name: String, in folder: String) -> Bool {
        let found = try? FileManager.default.attributesOfItem(atPath: "\(folder)/\(name)")
        return found?[.type] as? FileAttributeType == .typeDirectory && !name.hasPrefix(".")
            && !["__pycache__", "node_modules"].contains(name) && !name.hasSuffix(".egg-info")
            && size(ofFile: "\(folder)/\(name)/pyvenv.cfg") == nil
    }

    static func stamp(of path: String, isIndex: Bool) -> Stamp {
        var stamp = Stamp()
        for file in size(ofFile: path) == nil ? files(in: path, isIndex: isIndex, isTop: true) : [path] {
            guard let size = size(ofFile: file) else { continue }
            let found = try? FileManager.default.attributesOfItem(atPath: resolved(file))
            let times = [found?[.modificationDate], found?[.creationDate]].compactMap { $0 as? Date }
            stamp.size += size
            stamp.changed = max(stamp.changed, Int((times.max()?.timeIntervalSince1970 ?? 0) * 1e6))
            guard isIndex || file == path, isArchive(file) else { continue }
            let url = URL(filePath: file)
            let data = try? Data(contentsOf: url, options: .alwaysMapped)
            stamp.archives[url.lastPathComponent] = data.map {
                crc32(Array($0.suffix(Limits.archiveEndBytes)))
            }
        }
        return stamp
    }

    /// Tells whether two machines have the same index. Its URL may be a secret.
    static func checksum(ofIndex location: String) -> UInt32 {
        let url = location.replacing(#/^[\w.\-]+=/#, with: "").replacing(#/[/]{2}.*@/#, with: "//")
        let folder = path(of: url).map { absolute($0, in: FileManager.default.currentDirectoryPath) }
        return crc32(Array((folder ?? trimmed(url[...], of: "/")).utf8))
    }

    private static let crcTable = (0..<UInt32(256)).map { byte in
        (0..<8).reduce(byte) { (value: UInt32, _: Int) in (value >> 1) ^ ((value & 1) * 0xEDB8_8320) }
    }

    /// That of zlib.
    private static func crc32(_ bytes: [UInt8]) -> UInt32 {
        ~bytes.reduce(UInt32.max) { crcTable[Int(UInt8(truncatingIfNeeded: $0) ^ $1)] ^ ($0 >> 8) }
    }

    static func trimmed(_ text: Substring, of characters: String = " \t") -> String {
        var text = text.drop { characters.contains($0) }
        while let last = text.last, characters.contains(last) { text.removeLast() }
        return String(text)
    }

    private static func files(in folder: String, isIndex: Bool, isTop: Bool) -> [String] {
        names(in: folder).flatMap { name -> [String] in
            let path = "\(folder)/\(name)"
            guard isSearched(name, in: folder) else { return !isIndex || isArchive(name) ? [path] : [] }
            // An index has at most a folder for each package. Building a project writes to its `build`.
            let isLeftOut = isIndex ? !isTop : isTop && name == "build"
            return isLeftOut ? [] : files(in: path, isIndex: isIndex, isTop: false)
        }
    }
}
