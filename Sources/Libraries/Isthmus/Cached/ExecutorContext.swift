import FoundationEssentials
import Posix
import TaskModel
import Wire

extension Limits {
    /// Linux allows 65,530 mappings by default, each of which has a line.
    fileprivate static let memoryMapBytesMax = 16 << 20
}

/// What the result of a cached function depends on besides its call: the code and the environment.
enum ExecutorContext {
    struct Summary: Sendable {
        let digest: String
        /// The files that the variables in the digest name.
        let files: [String]
    }

    /// These differ between logins, workers or slots, which should share their results.
    private static let sessionVariables: Set<String> = [
        "COLORTERM", "CUDA_VISIBLE_DEVICES", "DISPLAY", "HIP_VISIBLE_DEVICES", "HOME", "HOST", "HOSTNAME",
        "INVOCATION_ID", "JOURNAL_STREAM", "LOGNAME", "MAIL", "OLDPWD", "PATH", "PWD", "PYTEST_CURRENT_TEST",
        "SESSION_MANAGER", "SHELL", "SHLVL", "STY", "SYSTEMD_EXEC_PID", "TERM", "TMPDIR", "TMUX", "TMUX_PANE",
        "USER", "VIRTUAL_ENV", "WINDOWID", "XAUTHORITY", "_",
    ]
    private static let sessionPrefixes = [
        "CONDA_", "DBUS_", "GNOME_", "ISTHMUS_", "JPY_", "KONSOLE_", "LD_", "POD_", "PYTHON", "RAY_", "SLURM",
        "SSH_",
        "TERM_",
        "VSCODE_", "WAYLAND_", "WSL_", "XDG_",
    ]
    /// Linux appends this to the path of a mapped file that has been replaced.
    private static let deleted = " (deleted)"

    /// What tasks load or set later differs between executors, so it cannot be a part of a key.
    private static let start = (libraries: loadedLibraries(), environment: inheritedEnvironment())

    /// Call it before the first task runs.
    static func noteStart() { _ = start }

    /// Covers the image that runs, also if a build has replaced its file since.
    static let summary = Result { () throws -> Summary in
        let image = NeutralBuffer(try Data(contentsOf: URL(filePath: "/proc/self/exe")))
        // Swift reads the whole environment at once, so nothing tells which variables a function uses.
        let variables = start.environment.filter { !isOfSession($0) }.sorted()
        let loaded = loadedLibraries()
        let libraries = start.libraries.map { path -> String in
            // The code of a library that was replaced or cannot be read is unknown, so it equals no other.
            guard loaded.contains(path), let data = try? Data(contentsOf: URL(filePath: path)) else {
                return String(randomUInt64())
            }
            return FileState.sum(NeutralBuffer(data))
        }
        let parts = [FileState.sum(image)] + libraries.sorted() + variables
        let values = variables.map { String($0.drop { $0 != "=" }.dropFirst()) }
        return Summary(
            digest: blake2b128(Array(parts.joined(separator: "\0").utf8)).hexadecimal,
            files: values.filter { FileStatus($0)?.isFile == true })
    }

    /// The states of the libraries that tasks have loaded; nil if one of them has been replaced since.
    static func laterLibraries() -> [FileState]? {
        let loaded = loadedLibraries()
        let later = loaded.subtracting(start.libraries).filter { path in
            // The digest has those that were there at the start.
            !path.hasSuffix(deleted) || !start.libraries.contains(String(path.dropLast(deleted.count)))
        }
        if later.contains(where: { $0.hasSuffix(deleted) }) { return nil }
        return later.sorted().map { FileState(.stamp, $0) }
    }

    private static func loadedLibraries() -> Set<String> {
        // Without /proc, the executable cannot be read either, which fails the call.
        let map = (try? readFile("/proc/self/maps", bytesMax: Limits.memoryMapBytesMax)) ?? []
        var paths: Set<String> = []
        for line in map.split(separator: UInt8(ascii: "\n")) {
            // The permissions, such as "r-xp", are the second column, and the path is the last.
            let permissions = line.drop { $0 != UInt8(ascii: " ") }.prefix(5)
            guard permissions.contains(UInt8(ascii: "x")), let slash = line.firstIndex(of: UInt8(ascii: "/"))
            else { continue }
            paths.insert(String(decoding: line[slash...], as: UTF8.self))
        }
        // The name of the executable only excludes it, so a failure does no harm.
        let executable = try? executablePath()
        // Compilers that work at run time map memory under such names.
        let memory = ["/memfd:", "/dev/", "/SYSV"]
        return paths.filter { path in path != executable && !memory.contains { path.hasPrefix($0) } }
    }

    /// - Parameter variable: `NAME=value`.
    private static func isOfSession(_ variable: String) -> Bool {
        let name = String(variable.prefix { $0 != "=" })
        // These tell the programs of one batch job which part of the work is theirs.
        if name == "SLURM_ARRAY_TASK_ID" || name == "SLURM_PROCID" { return false }
        if name.hasSuffix("_THREADS") { return true }
        return sessionVariables.contains(name) || sessionPrefixes.contains { name.hasPrefix($0) }
    }
}
