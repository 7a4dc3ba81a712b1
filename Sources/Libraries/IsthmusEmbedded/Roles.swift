// A program that links this module is its own cluster and its own Python executor. It is started again for
// each of them, and takes that role before its `main`.

internal import ArgumentParser
internal import Dispatch
internal import ExecutorProgram
internal import Glibc
@_exported public import Isthmus
@_exported public import IsthmusLifecycle
internal import LocalCluster
internal import Posix

/// The first argument of a process that does not run the program's `main`.
enum Role: String {
    case cluster = "--isthmus-cluster"
    case executor = "--isthmus-python"

    /// Has the folder of the Python packages. Without it the arguments are the program's own, so that whoever
    /// may only choose those, as through sudo, cannot make it run Python.
    static let variable = "ISTHMUS_RESOURCES"

    static var resources: String? { getuid() == geteuid() ? environmentVariable(variable) : nil }
}

/// Called by CEmbedded, and not by programs.
@_cdecl("isthmus_before_main") @_documentation(visibility: internal)
public func isthmusBeforeMain() {
    let arguments = Array(CommandLine.arguments.dropFirst(2))
    switch Role.resources == nil ? nil : CommandLine.arguments.dropFirst().first.flatMap(Role.init) {
    case .cluster:
        Task.detached {
            if arguments.first == "worker" {
                await CommandRunner<BuiltInWorker>.run(Array(arguments.dropFirst()))
            } else {
                await CommandRunner<BuiltInUp>.run(Array(arguments.drop { $0 == "up" }))
            }
            exit(0)
        }
        dispatchMain()
    case .executor:
        if let library = arguments.drop(while: { $0 != "--library" }).dropFirst().first {
            CxxRuntime.preferNewer(beside: library)
        }
        runExecutor(arguments)
    case nil:
        if ProgramBundle.wantedFolder != nil, environmentVariable("ISTHMUS_BINARY")?.isEmpty == false {
            ProgramBundle.fail("ISTHMUS_BINARY names an installation, which a bundle does not use: unset it")
        }
        ClusterCommand.builtIn.withLock { $0 = OwnCluster.command }
    }
}

/// `isthmus up --embedded`, without the parts that need gRPC, NIO or libcrypto.
private struct BuiltInUp: AsyncParsableCommand {
    @Option var state: String?
    @OptionGroup var scheduler: SchedulerOptions
    @OptionGroup var worker: WorkerOptions
    @OptionGroup var store: StoreOptions
    @OptionGroup var log: LogOptions
    @Flag var embedded = false

    func run() async throws {
        log.bootstrap(isEmbedded: true)
        try await Assembly(scheduler: scheduler, store: store, parts: EmbeddedParts(journalFolder: state))
            .run(with: worker, isEmbedded: true, own: ownExecutor())
    }
}

/// `isthmus worker --embedded`, as a backend starts it for its drivers.
private struct BuiltInWorker: AsyncParsableCommand {
    @Option var connect: String
    @Option var name: String
    @OptionGroup var worker: WorkerOptions
    @OptionGroup var store: StoreOptions
    @OptionGroup var log: LogOptions
    @Flag var embedded = false

    func run() async throws {
        log.bootstrap(isEmbedded: true)
        try await Assembly.run(worker, joining: connect, name: name, store: store, own: ownExecutor())
    }
}

private func ownExecutor() throws -> BuiltInExecutor {
    let program = try executablePath()
    return BuiltInExecutor(
        command: [program, Role.executor.rawValue], cluster: [program, Role.cluster.rawValue],
        bridge: (Role.resources ?? "") + "/isthmus_bridge")
}
