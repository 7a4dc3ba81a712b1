import Glibc
import Posix
import Synchronization

extension TaskRegistry {
    /// Serves the functions and exits, if a worker or `isthmus bindings` has started this process for that.
    /// Otherwise it returns at once. A program that is also a client calls it before its own work:
    ///
    ///     await registry.serveIfExecutor()
    ///     let client = try await Client.makeEmbedded(swiftExecutable: Client.thisExecutable)
    public func serveIfExecutor() async {
        if OwnExecutor.isAskedToServe { await main() }
    }
}

/// Keeps a program that is its own executor from starting clusters without end.
enum OwnExecutor {
    /// Whether `TaskRegistry.main` was reached. From then on, only a task starts a cluster.
    static let isServing = Atomic(false)
    /// The programs above this process that have started a cluster with Swift functions, one a line. Unlike
    /// the path of `swiftExecutable`, this shows a circle through a script or another program too.
    private static let variable = "ISTHMUS_EMBEDDED_BY"

    static var isAskedToServe: Bool {
        !isServing.load(ordering: .relaxed)
            && ["--isthmus-executor", "--isthmus-signatures"].contains(
                CommandLine.arguments.dropFirst().first)
    }

    private static var program: String { Client.thisExecutable ?? CommandLine.arguments[0] }

    /// The environment for a cluster with Swift functions.
    static func marking(_ environment: [String]) -> [String] {
        environment.filter { !$0.hasPrefix(variable + "=") }
            + ["\(variable)=\(environmentVariable(variable) ?? "")\(program)\n"]
    }

    /// An error would not do: the program could catch it and go on as a client. The worker quotes this.
    static func exitIfCircular() {
        let above = (environmentVariable(variable) ?? "").split(separator: "\n")
        guard isAskedToServe, above.contains(program[...]) else { return }
        StandardStream.error.write(
            "\(program) was started to serve its functions, but calls Client.makeEmbedded again, which would "
                + "start clusters without end: call `await registry.serveIfExecutor()` before makeEmbedded\n")
        exit(64)
    }
}
