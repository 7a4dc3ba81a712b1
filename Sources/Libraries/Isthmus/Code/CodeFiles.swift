import FoundationEssentials
import Posix
import TaskModel

// The same as those of the Python client.
extension Limits {
    /// Scheduler, workers and executors keep shipped files in memory, and they travel in one piece.
    static let codeBytesMax = 64 << 20
    /// Each new executor compares every file. A folder with more was probably given by mistake.
    static let codeFilesMax = 10_000
}

/// The local files and folders of `pythonModules` and `workingDirectory`.
struct CodeFiles: Sendable {
    struct File: Equatable {
        let content: [UInt8]
        let isExecutable: Bool
    }

    private struct Listed {
        let name: String
        let path: String
        let size: Int
        let isExecutable: Bool
    }

    private struct Listing {
        var files: [Listed] = []
        var entries = 0
        var size = 0
    }

    private static let working = "working_dir"
    /// Besides these, hidden names are left out: they are the state of tools, or secrets such as `.env`.
    private static let leftOut: Set = ["__pycache__", "node_modules"]
    /// A folder that contains one of these is a virtual environment or a cache.
    private static let marks: Set = ["pyvenv.cfg", "conda-meta", "CACHEDIR.TAG"]

    /// Absolute paths, by their names on the workers.
    private var sources: [String: String] = [:]

    /// What a task has of its client. These files are not on this machine.
    private var inherited: InheritedCode?

    var hasWorkingDirectory: Bool { inherited?.hasWorkingDirectory ?? (sources[Self.working] != nil) }

    init(inherited: InheritedCode? = nil) { self.inherited = inherited }

    init(modules: [String], workingDirectory: String?) throws(IsthmusError) {
        for module in modules {
            let url = URL(filePath: CurrentUser.expandingHome(in: module)).absoluteURL.standardized
            let (path, name) = (url.path, url.lastPathComponent)
            guard let isFolder = Self.isFolder(path) else {
                throw .invalidOptions("pythonModules: \(path) does not exist")
            }
            let stem = isFolder ? name[...] : name.prefix { $0 != "." }
            guard isFolder || name.hasSuffix(".py") || name.hasSuffix(".so"), stem.first?.isNumber == false,
                stem.allSatisfy({ $0.isLetter || $0.isNumber || $0 == "_" })
            else {
                throw .invalidOptions(
                    "pythonModules: \(path) cannot be imported: give a .py file or the folder of a package. "
                        + "A folder that contains modules can be the workingDirectory")
            }
            if let other = sources.updateValue(path, forKey: "py_modules/\(name)"), other != path {
                throw .invalidOptions("pythonModules has two modules with one name: \(other) and \(path)")
            }
        }
        guard let workingDirectory = workingDirectory.map(CurrentUser.expandingHome) else { return }
        guard Self.isFolder(workingDirectory) == true else {
            throw .invalidOptions("workingDirectory is the path of a folder, and \(workingDirectory) is none")
        }
        sources[Self.working] = URL(filePath: workingDirectory).absoluteURL.path
    }

    /// Adds all that the folder contains to the modules.
    mutating func add(moduleFolder folder: String) throws(IsthmusError) {
        guard let names = try? FileManager.default.contentsOfDirectory(atPath: folder) else {
            throw .invalidOptions(
                "the folder of Python modules \(folder) cannot be read: copy the folders that end in "
                    + "`.bundle` or `.resources` along with the program")
        }
        for name in names {
            guard let other = sources["py_modules/\(name)"] else { continue }
            throw .invalidOptions("pythonModules has \(other), but \(folder) has a module with that name")
        }
        sources["py_modules"] = URL(filePath: folder).absoluteURL.path
    }

    /// The files as they are now. Nothing is read if they are too many or too large.
    func read() throws(IsthmusError) -> [String: File] {
        if let inherited { return inherited.files }
        do {
            var listing = Listing()
            for (name, path) in sources { try Self.walk(name, path, above: [], into: &listing) }
            var files: [String: File] = [:]
            for file in listing.files {
                let content = try Data(contentsOf: URL(filePath: file.path))
                files[file.name] = File(content: Array(content), isExecutable: file.isExecutable)
            }
            return files
        } catch let error as IsthmusError {
            throw error
        } catch {
            throw .invalidOptions("pythonModules or workingDirectory cannot be read: \(error)")
        }
    }

    /// Links are followed, except those that lead nowhere or in a circle.
    private static func walk(_ name: String, _ link: String, above: [String], into listing: inout Listing)
        throws
    {
        let path = resolved(link)
        let attributes = try FileManager.default.attributesOfItem(atPath: path)
        let type = attributes[.type] as? FileAttributeType
        listing.entries += 1
        if listing.entries > Limits.codeFilesMax {
            throw tooMuch("\(Limits.codeFilesMax) files and folders, at \(link)")
        }
        if type == .typeRegular {
            let size = Int(clamping: attributes[.size] as? UInt ?? 0)
            let isExecutable = FileManager.default.isExecutableFile(atPath: path)
            listing.files.append(Listed(name: name, path: path, size: size, isExecutable: isExecutable))
            listing.size += size
            if listing.size > Limits.codeBytesMax, let largest = listing.files.max(by: { $0.size < $1.size })
            {
                throw tooMuch("\(Limits.codeBytesMax >> 20) MiB; \(largest.path) has \(largest.size) bytes")
            }
        }
        guard type == .typeDirectory, !above.contains(path) else { return }
        let children = try FileManager.default.contentsOfDirectory(atPath: path)
        guard above.isEmpty || marks.isDisjoint(with: children) else { return }
        for child in children where !child.hasPrefix(".") && !leftOut.contains(child) {
            let inner = "\(path)/\(child)"
            guard FileManager.default.fileExists(atPath: inner) else { continue }
            try walk("\(name)/\(child)", inner, above: above + [path], into: &listing)
        }
    }

    private static func resolved(_ path: String) -> String {
        URL(filePath: path).resolvingSymlinksInPath().path
    }

    /// Nil if nothing is there.
    private static func isFolder(_ path: String) -> Bool? {
        guard FileManager.default.fileExists(atPath: path) else { return nil }
        let attributes = try? FileManager.default.attributesOfItem(atPath: resolved(path))
        return attributes?[.type] as? FileAttributeType == .typeDirectory
    }

    private static func tooMuch(_ what: String) -> IsthmusError {
        .limit(
            "pythonModules and workingDirectory have more than \(what). Nothing was sent. Give only the "
                + "packages that tasks need; send data with `put`, or keep it where the workers can read it")
    }
}
