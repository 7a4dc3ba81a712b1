import FoundationEssentials
import Posix
import TaskModel

// The same as those of the Python client.
extension Limits {
    /// Of `pyproject.toml` and of `uv.lock`. Large locks have a few MiB.
    static let projectFileBytesMax = 8 << 20
    /// Of all texts of a project, and again of its wheels. They are part of each session's setup.
    static let projectBytesMax = 16 << 20
}

/// Collects the files that uv would read, as `project_files.py` does. All paths are absolute.
///
/// A client has neither uv nor a parser of TOML. So it sends what may matter, and the worker's uv chooses.
struct ProjectFiles {
    private typealias Local = LocalPackages

    private static let indexes: Set = ["url", "find-links", "index-url", "extra-index-url"]
    private static let settings = ["pyproject.toml", "uv.toml"]

    private(set) var folder: String?
    /// The current folder, if a path is relative to it.
    private(set) var cwd: String?
    private(set) var isProject = false
    private(set) var texts: [String: String] = [:]
    private(set) var archives: [String: Data] = [:]
    private(set) var stamps: [String: LocalPackages.Stamp] = [:]
    private var textBytes = 0

    /// Those of this machine may be mirrors and have passwords, so a worker only says if it lacks one.
    static func unsentIndexes() -> [String: [UInt32]] {
        func value(_ name: String) -> String? { environmentVariable(name).flatMap { $0.isEmpty ? nil : $0 } }
        var found: [String: [String]] = [:]
        for name in ["UV_INDEX", "UV_EXTRA_INDEX_URL"] {
            found[name] = value(name)?.split(whereSeparator: \.isWhitespace).map(String.init)
        }
        for name in ["UV_DEFAULT_INDEX", "UV_INDEX_URL", "UV_FIND_LINKS"] {
            found[name] = value(name)?.split(separator: ",").map(String.init)
        }
        let user = value("XDG_CONFIG_HOME") ?? CurrentUser.expandingHome(in: "~/.config")
        for file in value("UV_CONFIG_FILE").map({ [$0] }) ?? ["\(user)/uv/uv.toml", "/etc/uv/uv.toml"] {
            guard let data = try? content(of: file) else { continue }
            let all = strings(in: String(decoding: data, as: UTF8.self))
            found[file] = all.filter { indexes.contains($0.key) }.map(\.value)
        }
        return found.filter { !$0.value.isEmpty }.mapValues { $0.map(Local.checksum) }
    }

    /// The folders of the other projects in which these paths are.
    func projects(of shipped: [String]) -> Set<String> {
        let folders = texts.keys.filter { $0.hasSuffix("/pyproject.toml") }
            .map { Local.absolute("..", in: $0) }
        let real = Dictionary(folders.map { (Local.resolved($0), $0) }, uniquingKeysWith: min)
        let found = shipped.compactMap {
            Local.upwards(from: Local.resolved($0)).compactMap { real[$0] }.first
        }
        return Set(found.filter { $0 != folder })
    }

    /// The path is a file of any name, or a folder.
    mutating func addOwnProject(_ path: String) throws(IsthmusError) {
        let file = Local.size(ofFile: path) == nil ? Local.absolute("pyproject.toml", in: path) : path
        guard Local.size(ofFile: file) != nil else {
            throw .invalidOptions("project: \(path) cannot be read: give a pyproject.toml or its folder")
        }
        var own = Local.absolute("..", in: file)
        // A link may lead into a workspace.
        let isInner = Local.upwards(from: Local.resolved(own)).dropFirst().contains { above in
            Self.settings.contains { Local.size(ofFile: "\(above)/\($0)") != nil }
        }
        if isInner { own = Local.resolved(own) }
        (folder, isProject) = (own, true)
        try addTOML(Local.absolute("pyproject.toml", in: own), from: file)
        try add(Self.settings, above: own)
        for above in Local.upwards(from: own) {
            let text = texts[Local.absolute("pyproject.toml", in: above)] ?? ""
            let lock = Local.absolute("uv.lock", in: above)
            guard FileManager.default.fileExists(atPath: lock) else { continue }
            if above == own || Self.strings(in: text).contains(where: { $0.key == "members" }) {
                try read(lock, as: lock)
            }
        }
    }

    /// Those of a requirements file in this folder, or else of `packages`.
    mutating func add(lines: [String], in base: String? = nil) throws(IsthmusError) {
        func exists(_ location: String) -> Bool {
            guard let path = Local.path(of: location) else { return false }
            let folders = [base, FileManager.default.currentDirectoryPath].compactMap { $0 }
            return folders.contains { FileManager.default.fileExists(atPath: Local.absolute(path, in: $0)) }
        }
        for (option, value) in lines.flatMap({ Local.options(in: $0, exists: exists) }) {
            if option == "--requirement" || option == "--constraint" {
                if let file = path(value, in: base), texts[file] == nil { try addRequirements(file) }
            } else if Self.indexes.contains(String(option.dropFirst(2))) {
                let beside = path(value, in: base)
                let isBeside = beside.map { FileManager.default.fileExists(atPath: $0) } == true
                addStamp(isBeside ? beside : path(value, in: nil), isIndex: true)
            } else if option.isEmpty || option == "--editable" {
                try addPackage(path(Local.location(in: value), in: nil))
            }
        }
    }

    private mutating func path(_ location: String, in base: String?) -> String? {
        guard let path = Local.path(of: location) else { return nil }
        if base == nil, !path.hasPrefix("/") { cwd = FileManager.default.currentDirectoryPath }
        return Local.absolute(path, in: base ?? cwd ?? "/")
    }

    private mutating func addRequirements(_ file: String) throws(IsthmusError) {
        guard Local.size(ofFile: file) != nil else {
            throw .invalidOptions("packages: there is no requirements file \(file): correct its path")
        }
        let (text, base) = (try read(file, as: file), Local.absolute("..", in: file))
        if folder == nil {
            folder = base
            try add(Self.settings, above: base)
        }
        try add(lines: Local.logicalLines(of: text), in: base)
    }

    private mutating func add(_ names: [String], above base: String) throws(IsthmusError) {
        let files = Local.upwards(from: base).flatMap { above in names.map { Local.absolute($0, in: above) } }
        for file in files where texts[file] == nil && Local.size(ofFile: file) != nil {
            try addTOML(file, from: file)
        }
    }

    private mutating func addTOML(_ name: String, from file: String) throws(IsthmusError) {
        let base = Local.absolute("..", in: name)
        for (key, value) in Self.strings(in: try read(file, as: name)) {
            let found = path(value, in: base)
            if Self.indexes.contains(key) {
                addStamp(found, isIndex: true)
            } else if key == "path", Local.isArchive(value) {
                try addPackage(found)
            } else if ["members", "path", "workspace"].contains(key), let found, isProject {
                let parts = Local.relative(found, to: base).split(separator: "/")
                for member in Self.matches(parts[...], in: base)
                where Local.size(ofFile: "\(member)/pyproject.toml") != nil {
                    try add(["pyproject.toml"], above: member)
                }
            } else if value.contains("@"), !value.hasPrefix(Local.location(in: value)) {
                try addPackage(path(Local.location(in: value), in: base))
            }
        }
    }

    private mutating func addPackage(_ path: String?) throws(IsthmusError) {
        guard let path, archives[path] == nil else { return }
        let room = archives.values.reduce(Limits.projectBytesMax) { $0 - $1.count }
        guard Local.isArchive(path), let size = Local.size(ofFile: path), size <= room else {
            return addStamp(path, isIndex: false)
        }
        archives[path] = try Self.content(of: path)
    }

    private mutating func addStamp(_ path: String?, isIndex: Bool) {
        guard let path, FileManager.default.fileExists(atPath: path) else { return }
        stamps[path] = Local.stamp(of: path, isIndex: isIndex)
    }

    @discardableResult
    private mutating func read(_ file: String, as name: String) throws(IsthmusError) -> String {
        let size = Local.size(ofFile: file) ?? 0
        guard size <= Limits.projectFileBytesMax else {
            throw .limit("project: \(file) has more than \(Limits.projectFileBytesMax >> 20) MiB")
        }
        textBytes += size
        guard textBytes <= Limits.projectBytesMax else {
            throw .limit(
                "project: with \(file), its files have more than \(Limits.projectBytesMax >> 20) MiB: "
                    + "give the output of `uv export` as packages")
        }
        // PowerShell saves the output of `pip freeze` in UTF-16.
        let bytes = ByteOrderMark.utf8Text(of: Array(try Self.content(of: file)))
        guard var text = String(validating: bytes, as: UTF8.self) else {
            throw .invalidOptions("project: \(file) is not in UTF-8: save it so")
        }
        if text.utf8.contains(UInt8(ascii: "\r")) { text.replace("\r\n", with: "\n") }
        texts[name] = text
        return text
    }

    private static func content(of file: String) throws(IsthmusError) -> Data {
        do {
            return try Data(contentsOf: URL(filePath: file))
        } catch {
            throw .invalidOptions("project: \(file) cannot be read: \(error)")
        }
    }

    /// Each string of a TOML file, with the last part of the key before it.
    private static func strings(in text: String) -> [(key: String, value: String)] {
        // A comment, or a string or a word with the sign that makes it a key.
        let pattern =
            ##/#[^\n]*|("{3}(?:\\.|[^\\])*?"{3,5}|'{3}.*?'{3,5}|"(?:\\.|[^"\\])*"|'[^']*'|[\w\-]+)(\h*=)?/##
        var (key, found) = ("", [(key: String, value: String)]())
        for match in text.matches(of: pattern.dotMatchesNewlines().matchingSemantics(.unicodeScalar)) {
            guard let token = match.1 else { continue }
            var value = Local.trimmed(token, of: "\"'\n")
            if token.hasPrefix("\""), value.contains("\\") {
                value = (try? JSONDecoder().decode(String.self, from: Data("\"\(value)\"".utf8))) ?? value
            }
            if match.2 != nil {
                key = value
            } else if token.hasPrefix("\"") || token.hasPrefix("'") {
                found.append((key, value))
            }
        }
        return found
    }

    /// At least the folders that a pattern matches: only the text before a wildcard is compared.
    private static func matches(_ parts: ArraySlice<Substring>, in base: String) -> [String] {
        guard let part = parts.first else { return [base] }
        let (start, rest) = (String(part.prefix { !"*?[".contains($0) }), parts.dropFirst())
        if start == part { return matches(rest, in: Local.absolute(start, in: base)) }
        var found = part == "**" ? matches(rest, in: base) : []
        for name in Local.names(in: base) where name.hasPrefix(start) {
            let isDeep = part == "**" && Local.isSearched(name, in: base)
            found += matches(isDeep ? parts : rest, in: Local.absolute(name, in: base))
        }
        return found
    }
}
