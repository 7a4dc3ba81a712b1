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
        "CUDA_VISIBLE_DEVICES", "HIP_VISIBLE_DEVICES", "HOME", "HOST", "HOSTNAME", "LOGNAME", "MAIL",
        "OLDPWD", "PATH", "PWD", "SHELL", "SHLVL", "STY", "TERM", "TMPDIR", "TMUX", "USER", "VIRTUAL_ENV",
        "_",
    ]
    private static let sessionPrefixes = ["CONDA_", "ISTHMUS_", "LD_", "PYTHON", "SSH_", "XDG_"]
    /// Unlike `#if DEBUG`, this lets every build compile the code for both.
    private static let isDebugBuild = _isDebugAssertConfiguration()
    /// Linux appends this to the path of a mapped file that has been replaced.
    private static let deleted = " (deleted)"

    /// What tasks load or set later differs between executors, so it cannot be a part of a key.
    private static let start = (libraries: loadedLibraries(), environment: inheritedEnvironment())

    /// Call it before the first task runs.
    static func noteStart() { _ = start }

    /// Covers the image that runs, also if a build has replaced its file since.
    static let summary = Result { () throws -> Summary in
        let image = NeutralBuffer(try Data(contentsOf: URL(filePath: "/proc/self/exe")))
        // A debug build has all names in one piece, and would take seconds for this.
        let halves = isDebugBuild ? [] : upperHalves(ofConstantsIn: image.array)
        let variables = start.environment.filter { mayRead($0, image: image, halves: halves) }.sorted()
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

    /// The last four bytes of each instruction of x86-64 that loads a 64-bit constant which begins as a text.
    private static func upperHalves(ofConstantsIn code: [UInt8]) -> Set<[UInt8]> {
        var halves: Set<[UInt8]> = []
        // `movabs` is the prefix 0x48 or 0x49, an opcode from 0xB8 to 0xBF, and the constant.
        for place in 0..<max(0, code.count - 9) {
            guard code[place] & 0xFE == 0x48, code[place + 1] & 0xF8 == 0xB8 else { continue }
            let constant: [UInt8] = Array(code[(place + 2)..<(place + 10)])
            let isText = constant[..<4].allSatisfy { $0 >= 0x20 && $0 < 0x7F }
            if isText { halves.insert(Array(constant[4...])) }
        }
        return halves
    }

    /// Swift reads the whole environment at once, so only the names in the executable tell what it uses.
    ///
    /// - Parameter variable: `NAME=value`.
    private static func mayRead(_ variable: String, image: NeutralBuffer, halves: Set<[UInt8]>) -> Bool {
        let name = String(variable.prefix { $0 != "=" })
        if sessionVariables.contains(name) || sessionPrefixes.contains(where: { name.hasPrefix($0) }) {
            return false
        }
        var part = Array(name.utf8)
        // The optimiser puts a string of up to 15 bytes into the instructions, in pieces.
        if part.count <= 15 {
            #if arch(x86_64)
                part = Array(part.prefix(8))
                // It may also compute the first piece from another constant with the same upper half.
                let padded = part + [UInt8](repeating: 0, count: 8 - part.count)
                if part.count > 4, halves.contains(Array(padded[4...])) { return true }
            #else
                return true
            #endif
        }
        return image.withBytes { [part] in occurs(part, in: $0) }
    }
}
