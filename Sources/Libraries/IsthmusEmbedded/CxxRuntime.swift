internal import FoundationEssentials
internal import Glibc
internal import Posix

/// Unlike `isthmus-executor`, this program has the system's libstdc++, for libzmq's sake. A process has only
/// one, and the modules of a conda environment need their own, newer one. So that is loaded first.
enum CxxRuntime {
    /// Keeps `LD_PRELOAD` across the restart, so that tasks and their children do not see the change.
    private static let saved = "ISTHMUS_SAVED_PRELOAD"

    /// Starts this process again if the folder of this libpython has a newer libstdc++ than the loaded one.
    static func preferNewer(beside library: String) {
        if let before = environmentVariable(saved) {
            removeVariable(saved)
            return before.isEmpty
                ? removeVariable("LD_PRELOAD") : setEnvironmentVariable("LD_PRELOAD", before)
        }
        let folder = URL(filePath: library).deletingLastPathComponent()
        let own = folder.appending(path: "libstdc++.so.6").path
        guard let name = try? FileManager.default.destinationOfSymbolicLink(atPath: own),
            // Foundation would read only the first 4 KiB of this file.
            let loaded = KernelFile("/proc/self/maps").words.lazy.compactMap({ release(of: $0[...]) }).first,
            let offered = release(of: name[...]), offered > loaded,
            // The variable cannot name such a path.
            !own.contains(where: { " :".contains($0) }), let program = try? executablePath()
        else { return }
        let before = environmentVariable("LD_PRELOAD") ?? ""
        let libraries = [own, folder.appending(path: "libgcc_s.so.1").path].filter(fileExists)
        setEnvironmentVariable(saved, before)
        setEnvironmentVariable("LD_PRELOAD", ([before] + libraries).joined(separator: " "))
        do {
            try replaceProcess([program] + CommandLine.arguments.dropFirst())
        } catch {
            writeError("the executor cannot start again with \(own): \(error)\n")
            exitAtOnce(1)
        }
    }

    /// Safe, because the name is copied, and the process has no other thread yet.
    private static func removeVariable(_ name: String) { _ = unsafe unsetenv(name) }

    /// 34 for `…/libstdc++.so.6.0.34`.
    private static func release(of path: Substring) -> Int? {
        let (name, head) = (path.split(separator: "/").last ?? "", "libstdc++.so.6.0.")
        return name.hasPrefix(head) ? Int(name.dropFirst(head.count)) : nil
    }
}
