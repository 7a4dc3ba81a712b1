import Posix
import TaskModel
import Wire

/// What the worker found out about a Python environment before it started executors in it.
struct PythonEnvironment: Sendable {
    let python: String
    /// The path of its libpython.
    let library: String
    /// For example "3.11.7".
    let version: String

    /// Variables that would make an embedded interpreter behave differently from the environment's `python`.
    static let misleadingVariables = [
        "PYTHONHOME", "PYTHONEXECUTABLE", "PYTHONPLATLIBDIR", "PYTHONSTARTUP", "PYTHONINSPECT",
        "__PYVENV_LAUNCHER__",
    ]

    /// A worker in the process of a scheduler has its environment, and tasks have no business with its store.
    static let secretVariables = ["ISTHMUS_REDIS_PASSWORD"]

    static func withoutSecrets() -> [String] {
        inheritedEnvironment().filter { variable in !secretVariables.contains { variable.hasPrefix($0 + "=") }
        }
    }

    static func cleanEnvironment() -> [String] {
        withoutSecrets().filter { variable in !misleadingVariables.contains { variable.hasPrefix($0 + "=") } }
    }

    /// Runs the `python` at this path to query it, which takes about 20 ms.
    static func probe(_ python: String) throws(WorkerError) -> PythonEnvironment {
        guard isExecutable(python) else {
            throw WorkerError(
                "There is no executable at \(python); give the python of your environment with --python.")
        }
        let answer = try ask(python, script)
        guard let version = answer["version"], let candidates = answer["libraries"] else {
            throw WorkerError("\(python) does not answer like CPython; isthmus needs CPython 3.10 to 3.14.")
        }
        guard answer["implementation"] == "cpython" else {
            throw WorkerError("\(python) is \(answer["implementation"] ?? "unknown"); isthmus needs CPython.")
        }
        guard answer["supported"] == "1" else {
            throw WorkerError(
                "\(python) is Python \(version), which is not supported: choose one from 3.10 to 3.14.")
        }
        guard answer["free_threaded"] == "0" else {
            throw WorkerError(
                "\(python) is a free-threaded build of Python \(version), which cannot host tasks yet; "
                    + "install the standard build of the same version.")
        }
        guard let library = candidates.split(separator: ":").first(where: { fileExists(String($0)) }) else {
            let minor = version.split(separator: ".").prefix(2).joined(separator: ".")
            throw WorkerError(
                "\(python) (Python \(version)) has no shared library; looked for "
                    + "\(candidates.split(separator: ":").joined(separator: ", ")). Install it: Debian and "
                    + "Ubuntu `apt install libpython\(minor)`, pyenv "
                    + "`PYTHON_CONFIGURE_OPTS=--enable-shared pyenv install \(version)`.")
        }
        return PythonEnvironment(python: python, library: String(library), version: version)
    }

    /// The folder of `isthmus_bridge`, if it is installed in this environment.
    static func bridge(of python: String) throws(WorkerError) -> String? {
        let script = """
            import importlib.util, os
            spec = importlib.util.find_spec("isthmus_bridge")
            if spec and spec.origin: print("isthmus bridge=" + os.path.dirname(spec.origin))
            """
        return try ask(python, script)["bridge"]
    }

    /// Why the Isthmus of this environment cannot work with this process; nil if it can, or if there is none.
    static func protocolMismatch(of python: String) throws(WorkerError) -> String? {
        let script = """
            import importlib.util
            if importlib.util.find_spec("isthmus_bridge"):
                import isthmus_bridge
                print("isthmus protocol=%d" % getattr(isthmus_bridge, "PROTOCOL_VERSION", 1))
            """
        guard let number = try ask(python, script)["protocol"].flatMap({ UInt64($0) }),
            number != ProtocolVersion.current
        else { return nil }
        return ProtocolVersion.mismatch(
            "the package isthmus of \(python)", speaks: number, release: nil, own: "this worker")
    }

    private static let script = """
        import sys, sysconfig
        get = sysconfig.get_config_var
        names = [n for n in (get("INSTSONAME"), get("LDLIBRARY")) if n and ".so" in n]
        names += ["libpython%d.%d.so.1.0" % sys.version_info[:2]]
        folders = [f for f in (get("LIBDIR"), sys.base_prefix + "/lib", get("LIBPL")) if f]
        if get("LIBDIR") and get("MULTIARCH"):
            folders.append(get("LIBDIR") + "/" + get("MULTIARCH"))
        paths = list(dict.fromkeys(f + "/" + n for n in dict.fromkeys(names) for f in folders))
        print("isthmus implementation=" + sys.implementation.name)
        print("isthmus version=" + sys.version.split()[0])
        print("isthmus supported=" + str(int((3, 10) <= sys.version_info[:2] <= (3, 14))))
        print("isthmus free_threaded=" + str(int(bool(get("Py_GIL_DISABLED")))))
        print("isthmus libraries=" + ":".join(paths))
        """

    /// Runs the script in isolated mode, so that nothing from the current folder or the user's settings is
    /// imported.
    private static func ask(_ python: String, _ script: String) throws(WorkerError) -> [String: String] {
        do {
            let output = try FileDescriptor.memoryFile("isthmus probe")
            let errors = try FileDescriptor.memoryFile("isthmus probe errors")
            let nothing = try FileDescriptor.memoryFile("isthmus probe input")
            var child = try ChildProcess(
                [python, "-I", "-c", script], environment: cleanEnvironment(),
                descriptors: [nothing.rawValue, output.rawValue, errors.rawValue])
            let status = try wait(for: &child)
            guard status == .code(0) else {
                let how = status.map { "\($0)" } ?? "did not end within \(probeSeconds) s"
                let words = lastCleanLines(of: errors)
                // Another program than Python complains about the script, so its output quotes parts of it.
                guard !words.contains("sysconfig"), !words.contains("isthmus ") else {
                    throw WorkerError("\(python) is no Python: asked for its version, it \(how).")
                }
                throw WorkerError("\(python) cannot be used: it \(how). \(words)")
            }
            return parse(String(decoding: try contents(of: output), as: UTF8.self))
        } catch let error as WorkerError {
            throw error
        } catch {
            throw WorkerError("\(python) cannot be asked about its library: \(error)")
        }
    }

    private static let probeSeconds: Int64 = 30

    private static func wait(for child: inout ChildProcess) throws(PosixError) -> ExitStatus? {
        var poller = try Poller()
        try poller.watch(child.rawValue, token: 0)
        let deadline = MonotonicClock.now + .seconds(probeSeconds)
        while MonotonicClock.now < deadline {
            _ = try poller.wait(until: deadline, now: MonotonicClock.now)
            if let status = try child.reap() { return status }
        }
        return nil
    }

    private static func contents(of file: borrowing FileDescriptor) throws(PosixError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: max(1, try file.size()))
        guard case .bytes(let count) = try file.read(into: &bytes, position: 0) else { return [] }
        return Array(bytes[..<count])
    }

    private static func parse(_ text: String) -> [String: String] {
        var answer: [String: String] = [:]
        for line in text.split(separator: "\n") where line.hasPrefix("isthmus ") {
            let pair = line.dropFirst("isthmus ".count).split(separator: "=", maxSplits: 1)
            if pair.count == 2 { answer[String(pair[0])] = String(pair[1]) }
        }
        return answer
    }
}
