import Posix

extension WorkerService {
    /// Finds the parts of an installation: through `ISTHMUS_EXECUTOR` and `ISTHMUS_BRIDGE`, next to the
    /// running binary (`…/isthmus/bin`), in the checkout that it was built in, or in the environment of
    /// `python`.
    ///
    /// - Returns: the path of the `isthmus-executor` binary, and the folder that contains the package
    ///   `isthmus_bridge`.
    /// - Throws: `WorkerError`, which lists every place that was searched.
    package static func locateInstallation(python: String? = nil) throws(WorkerError) -> (
        executor: String, bridge: String
    ) {
        let folder: String
        do {
            folder = parent(try executablePath())
        } catch {
            throw WorkerError("The path of the running binary is unknown: \(error)")
        }
        return (try locateExecutor(beside: folder), try locateBridge(near: folder, python))
    }

    private static func locateExecutor(beside folder: String) throws(WorkerError) -> String {
        if let path = environmentVariable("ISTHMUS_EXECUTOR") {
            guard isExecutable(path) else {
                throw WorkerError("ISTHMUS_EXECUTOR is \(path), which is not an executable.")
            }
            return path
        }
        let path = folder + "/isthmus-executor"
        guard isExecutable(path) else {
            throw WorkerError(
                "There is no isthmus-executor beside the running binary (\(path)); build it with "
                    + "`swift build -c release --product isthmus-executor` or set ISTHMUS_EXECUTOR.")
        }
        return path
    }

    private static func locateBridge(near folder: String, _ python: String?) throws(WorkerError) -> String {
        if let path = environmentVariable("ISTHMUS_BRIDGE") {
            guard fileExists(path + "/__init__.py") else {
                throw WorkerError("ISTHMUS_BRIDGE is \(path), which is not the package isthmus_bridge.")
            }
            return path
        }
        var looked: [String] = []
        let installed = parent(parent(folder)) + "/isthmus_bridge"
        var candidates = [folder + "/python/isthmus_bridge", folder + "/isthmus_bridge", installed]
        var ancestor = folder
        while ancestor != "/" {
            candidates.append(ancestor + "/bridge/src/isthmus_bridge")
            ancestor = parent(ancestor)
        }
        for candidate in candidates {
            if fileExists(candidate + "/__init__.py") { return candidate }
            looked.append(candidate)
        }
        if let python {
            if let found = try PythonEnvironment.bridge(of: python) { return found }
            looked.append("and in the environment of \(python)")
        }
        throw WorkerError(
            "The Python package isthmus_bridge is not there; looked for \(looked.joined(separator: ", ")). "
                + "Install Isthmus in the environment of the tasks, copy its Python packages to "
                + "\(folder)/python, or set ISTHMUS_BRIDGE to its folder.")
    }

    private static func parent(_ path: String) -> String {
        guard let slash = path.lastIndex(of: "/"), slash != path.startIndex else { return "/" }
        return String(path[..<slash])
    }
}
