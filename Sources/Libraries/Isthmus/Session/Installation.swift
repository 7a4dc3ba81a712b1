import Posix
import TaskModel

/// Finds the `isthmus` executable.
enum Installation {
    private static let quickBuild = "/.build/quick/debug/isthmus-local"
    /// A static value is computed once, so the line is printed once.
    private static let quickBuildAnnouncement: Void = StandardStream.error.write(
        ProductVersion.quickBuildNotice)

    static var namedBinary: String? {
        environmentVariable("ISTHMUS_BINARY").flatMap { $0.isEmpty ? nil : $0 }
    }

    /// Looks in `ISTHMUS_BINARY`, next to this executable, in `.build/release` of the folders above it, in
    /// the environment of the tasks, in the active virtual environment and on the `PATH`, in this order. A
    /// checkout without an optimised build uses `isthmus-local` of the quick build, and says so once.
    static func findBinary(python: String?) async throws(IsthmusError) -> String {
        if let named = namedBinary {
            guard isProgram(named) else {
                throw .connection("ISTHMUS_BINARY is \(named), which is not an executable")
            }
            return named
        }
        var candidates: [String] = []
        if let own = try? executablePath() {
            var folder = own[...]
            while let slash = folder.lastIndex(of: "/") {
                folder = folder[..<slash]
                if candidates.isEmpty { candidates.append("\(folder)/isthmus") }
                candidates += ["\(folder)/.build/release/isthmus", "\(folder)\(quickBuild)"]
            }
        }
        if let found = candidates.first(where: isProgram) {
            if found.hasSuffix(quickBuild) { _ = quickBuildAnnouncement }
            return found
        }
        let python = python ?? environmentVariable("ISTHMUS_PYTHON").flatMap { $0.isEmpty ? nil : $0 }
        candidates = []
        var asked = ""
        if let python {
            let answer = await packagedBinary(of: python)
            if let found = answer.path { return found }
            asked = "in the environment of \(python) (\(answer.problem)), "
        }
        if let environment = environmentVariable("VIRTUAL_ENV") {
            candidates.append("\(environment)/bin/isthmus")
        }
        let path = environmentVariable("PATH") ?? ""
        candidates += path.split(separator: ":").map { "\($0)/isthmus" }
        if let found = candidates.first(where: isProgram) { return found }
        throw .connection(
            "the isthmus executable is not found beside this one, in a .build/release above it, \(asked)"
                + "in the active virtual environment, or on the PATH: install Isthmus there, or build it "
                + "(make build) and set ISTHMUS_BINARY to it. For Client.makeEmbedded, it is enough to "
                + "depend on the product IsthmusEmbedded")
    }

    /// A folder is executable too, and the Python package has the same name.
    private static func isProgram(_ path: String) -> Bool { isExecutable(path) && !fileExists(path + "/.") }

    /// Only the interpreter knows where its packages are: it may be a shim, or share those of the system.
    private static func packagedBinary(of python: String) async -> (path: String?, problem: String) {
        let script = """
            import sys
            if sys.path[:1] == ['']: del sys.path[0]
            import importlib.util, os
            spec = importlib.util.find_spec('isthmus')
            if spec and spec.origin: print('\\n' + os.path.dirname(spec.origin) + '/bin/isthmus')
            """
        do {
            let result = try await ExternalCommand([python, "-c", script])
                .run(timeout: Limits.embeddedStartTimeout)
            guard result.status == .code(0) else {
                return (nil, "it fails: \(result.errors.split(separator: "\n").last ?? "without a word")")
            }
            let lines = result.output.split(separator: "\n").map(String.init)
            return (lines.last { $0.hasSuffix("/bin/isthmus") && isProgram($0) }, "it is not installed there")
        } catch {
            return (nil, "\(error)")
        }
    }
}
