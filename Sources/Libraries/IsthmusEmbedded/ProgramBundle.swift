internal import Glibc
internal import Isthmus
internal import Posix
internal import TaskModel

/// A folder with this program, its resources and its Python packages, which starts without a network.
/// `isthmus_bridge.packages.bundle` describes it.
enum ProgramBundle {
    /// Names the folder to make. It is no argument, for the reason that `Role.variable` gives.
    static let variable = "ISTHMUS_MAKE_BUNDLE"

    static var wantedFolder: String? {
        getuid() == geteuid() ? environmentVariable(variable).flatMap { $0.isEmpty ? nil : $0 } : nil
    }

    /// For the cluster of a program with these resources. A container often has no home folder to write to,
    /// so the few files that lead an interpreter to the bundle's packages are kept beside the sockets.
    static func environment(for resources: String) -> [String: String] {
        let name = "ISTHMUS_PACKAGES_DIR"
        guard fileExists(resources + "/isthmus-bundle"), environmentVariable(name)?.isEmpty != false else {
            return [:]
        }
        return [name: ClusterFolder.path + "/bundles"]
    }

    /// Replaces this process by the Python that makes the bundle. It happens where the cluster would start,
    /// because only the program's own code knows its packages.
    static func make(in folder: String, python: String, program: String, resources: String, packages: String?)
        -> Never
    {
        if KernelFile("/proc/self/maps").words.contains(where: { $0.hasSuffix("/libswiftCore.so") }) {
            writeError(
                "isthmus: this program needs the shared libraries of Swift, which are not in the bundle: "
                    + "build it with --static-swift-stdlib, or install them on the target machine\n")
        }
        do throws(PosixError) {
            // A request may be longer than an argument can be.
            let request = try FileDescriptor.memoryFile("isthmus packages")
            _ = try request.write(Array((packages ?? "").utf8))
            // Unlike the original, this copy stays open in the next program.
            let inherited = dup(request.rawValue)
            if inherited < 0 { throw PosixError("dup") }
            flushStandardStreams()
            try replaceProcess([
                python, resources + "/isthmus_bridge/packages/bundling.py", program, folder, "\(inherited)",
            ])
        } catch {
            fail("\(error)")
        }
    }

    static func fail(_ why: String) -> Never {
        writeError("isthmus: the bundle cannot be made: \(why)\n")
        exitAtOnce(1)
    }
}
