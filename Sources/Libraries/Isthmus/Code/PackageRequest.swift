import FoundationEssentials
import Logging
import Posix
import TaskModel
import Wire

/// What `packages` and `project` ask of the workers. `isthmus_bridge.packages.plans` reads it there.
struct PackageRequest: Encodable {
    private typealias Local = LocalPackages

    private enum CodingKeys: String, CodingKey {
        case version, packages, lines, folder, cwd, files, archives, stamps, code, unsent, refresh
        case isProject = "is_project"
    }

    /// Those of a requirements file, and two of uv.
    private static let options: Set = [
        "--constraint", "--editable", "--extra-index-url", "--find-links", "--group", "--index-url",
        "--no-binary", "--no-index", "--only-binary", "--pre", "--prefer-binary", "--refresh",
        "--require-hashes", "--requirement", "--trusted-host",
    ]

    private let version: Int
    private let packages: [String]
    private let lines: [String]?
    private let folder: String?
    private let isProject: Bool?
    private let cwd: String?
    private let files: [String: String]?
    private let archives: [String: Data]?
    private let stamps: [String: LocalPackages.Stamp]?
    private let code: [String]?
    private let unsent: [String: [UInt32]]?
    private let refresh: Int?

    /// One line of JSON; nil if nothing is asked for. `shipped` are the paths of the client's code.
    static func text(_ packages: [String], project: String?, shipped: [String]) throws(IsthmusError)
        -> String?
    {
        if packages.isEmpty, project == nil { return nil }
        var (found, lines) = (ProjectFiles(), try lines(of: packages))
        if let path = project.map(absolute) {
            if [".txt", ".in"].contains(where: path.lowercased().hasSuffix), Local.size(ofFile: path) != nil {
                lines.insert("-r \(path)", at: 0)
            } else {
                try found.addOwnProject(path)
            }
        }
        try found.add(lines: lines)
        let request = PackageRequest(lines, found, shipped: shipped.map(absolute))
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        do {
            return String(decoding: try encoder.encode(request), as: UTF8.self)
        } catch {
            throw .invalidOptions("packages cannot be sent: \(error)")
        }
    }

    private init(_ all: [String], _ found: ProjectFiles, shipped: [String]) {
        func relative(_ path: String) -> String { Local.relative(path, to: found.folder ?? "/") }
        func ifAny<Some: Collection>(_ some: Some) -> Some? { some.isEmpty ? nil : some }
        func moved<Value>(_ some: [String: Value]) -> [String: Value]? {
            ifAny(Dictionary(uniqueKeysWithValues: some.map { (relative($0.key), $0.value) }))
        }
        let plain = all.filter {
            Self.isRequirement($0) && !$0.contains(" --hash") && Local.location(in: $0) != $0
        }
        packages = Set(plain).sorted()
        lines = ifAny(all.filter { !plain.contains($0) && $0 != "--refresh" })
        (folder, isProject, cwd) = (found.folder, found.isProject ? true : nil, found.cwd.map(relative))
        (files, archives, stamps) = (moved(found.texts), moved(found.archives), moved(found.stamps))
        code = ifAny(found.projects(of: shipped).map(relative).sorted())
        unsent = ifAny(ProjectFiles.unsentIndexes())
        refresh = all.contains("--refresh") ? Int(Date().timeIntervalSince1970 * 1e6) : nil
        // A mere list has version 1, because the keys of cached results contain the digest of this text.
        let hasFiles =
            found.folder != nil || found.cwd != nil || found.archives.count + found.stamps.count > 0
        version = hasFiles || plain != all ? 2 : 1
    }

    private static func absolute(_ path: String) -> String {
        Local.absolute(CurrentUser.expandingHome(in: path), in: FileManager.default.currentDirectoryPath)
    }

    private static func lines(of given: [String]) throws(IsthmusError) -> [String] {
        let items = given.map { ($0.last?.isNewline == true ? String($0.dropLast()) : $0) }
            .map { $0.replacing("\t", with: " ") }
        for item in items where item.utf8.contains(where: { $0 < 32 }) || given.allSatisfy(\.isEmpty) {
            throw noRequirement(item)
        }
        var lines: [String] = []
        for line in Local.logicalLines(of: items.joined(separator: "\n")) {
            let (option, path) = (Local.option(in: line).name, CurrentUser.expandingHome(in: line))
            let isFile = Local.size(ofFile: absolute(path)) != nil
            let suffixes = isFile ? [".txt", ".in", ".lock"] : [".txt"]
            let isList = suffixes.contains(where: line.lowercased().hasSuffix)
            if line.hasSuffix("pyproject.toml") {
                throw .invalidOptions("packages: \"\(line)\" is no requirement: give it as `project`")
            } else if option.isEmpty, isList, !line.contains("://") {
                lines.append("-r \(path)")
            } else if options.contains(option) || isRequirement(line) || line.starts(with: #/[a-z+]+:///#) {
                lines.append(line)
            } else if Local.isArchive(line), isFile {
                lines.append(path)
            } else {
                throw noRequirement(line)
            }
        }
        return lines
    }

    private static func noRequirement(_ item: String) -> IsthmusError {
        .invalidOptions(
            "packages: \(item.debugDescription) is no requirement: give one like \"numpy==2.3.1\", the path "
                + "of a wheel or of a requirements.txt, or one line of such a file")
    }

    /// Whether it is one line that begins with the name of a package. The resolver judges the rest.
    private static func isRequirement(_ text: String) -> Bool {
        let line = text.drop { $0 == " " }
        let name = line.prefix { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
        guard let first = name.first, first.isLetter || first.isNumber else { return false }
        let next = line.dropFirst(name.count).first { $0 != " " }
        return "[(<>=!~;@".contains(next ?? ";")
    }
}

extension ClientSession {
    /// Logs what workers say while they install the packages. The first call precedes all tasks.
    func followPackages(in logger: Logger?) {
        guard let first = askForProgress() else { return }
        Task.detached { [weak self] in
            let logger = logger ?? Logger(label: "isthmus.packages")
            var (next, notes) = (Optional(first), Set<String>())
            while true {
                await next?.wait()
                let lines = try? next?.result?.get().decoded(as: [String].self)
                for line in lines ?? [] {
                    let text = line.drop { $0 != " " }.dropFirst()
                    if !line.hasPrefix("note ") {
                        logger.info("\(text)")
                    } else if notes.insert(line).inserted {
                        logger.warning("\(text)")
                    }
                }
                // The session may be renewed.
                if lines == nil { try? await Task.sleep(for: .seconds(1)) }
                guard let self, !self.isOver else { return }
                next = self.askForProgress()
            }
        }
    }

    private func askForProgress() -> Promise<ServiceReply>? {
        let reply = Promise<ServiceReply>()
        let endpoint = ServiceEndpoint(self, "packages", "own", isOfTasks: false)
        let request = try? endpoint.post("progress", [:], kind: .awaited) { reply.resolve($0) }
        return request == nil ? nil : reply
    }
}
