import FoundationEssentials
import Logging
import Posix
import TaskModel
import Wire

extension Limits {
    /// Of `pyproject.toml` and of `uv.lock`, as in the Python client. Large locks have a few MiB.
    static let projectFileBytesMax = 8 << 20
}

/// What `packages` and `project` ask of the workers. `isthmus_bridge.packages.plans` reads it there.
struct PackageRequest: Encodable {
    private let version = 1
    private let packages: [String]
    private var project: String?
    private var lock: String?
    private var folder: String?

    /// One line of JSON; nil if nothing is asked for.
    static func text(_ packages: [String], project: String?) throws(IsthmusError) -> String? {
        if packages.isEmpty, project == nil { return nil }
        for package in packages where !isRequirement(package) {
            throw .invalidOptions(
                "packages: \(package.debugDescription) is no requirement: give one like \"numpy==2.3.1\" or "
                    + "\"name @ https://host/name.whl\". Options of uv are settings of the workers")
        }
        var request = PackageRequest(packages: Set(packages).sorted())
        if let project {
            var file = URL(filePath: CurrentUser.expandingHome(in: project)).absoluteURL.standardized
            let inner = file.appending(path: "pyproject.toml")
            if FileManager.default.fileExists(atPath: inner.path) { file = inner }
            let folder = file.deletingLastPathComponent()
            let lock = folder.appending(path: "uv.lock")
            (request.project, request.folder) = (try read(file), folder.path)
            if FileManager.default.fileExists(atPath: lock.path) { request.lock = try read(lock) }
        }
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        do {
            return String(decoding: try encoder.encode(request), as: UTF8.self)
        } catch {
            throw .invalidOptions("packages cannot be sent: \(error)")
        }
    }

    private init(packages: [String]) { self.packages = packages }

    /// Whether it is one line that begins with the name of a package. The resolver judges the rest.
    private static func isRequirement(_ text: String) -> Bool {
        let line = text.drop { $0 == " " }
        let name = line.prefix { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
        guard let first = name.first, first.isLetter || first.isNumber else { return false }
        let next = line.dropFirst(name.count).first { $0 != " " }
        return "[(<>=!~;@".contains(next ?? ";") && !text.utf8.contains { $0 < 32 }
    }

    private static func read(_ file: URL) throws(IsthmusError) -> String {
        guard let data = try? Data(contentsOf: file) else {
            throw .invalidOptions("project: \(file.path) cannot be read: give a pyproject.toml or its folder")
        }
        guard data.count <= Limits.projectFileBytesMax else {
            throw .limit("project: \(file.path) has more than \(Limits.projectFileBytesMax >> 20) MiB")
        }
        guard let text = String(validating: data, as: UTF8.self) else {
            throw .invalidOptions("project: \(file.path) is not in UTF-8, as TOML has to be: save it so")
        }
        return text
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
