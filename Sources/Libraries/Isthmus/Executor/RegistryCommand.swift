import ExecutorRuntime
import FoundationEssentials
import Posix
import TaskModel
import Wire

extension TaskRegistry {
    /// Returns the exit code.
    func run(_ arguments: [String]) async -> Int32 {
        switch arguments.first {
        case "--isthmus-executor": return await serveWorker()
        case "--isthmus-signatures": return describe(avoiding: Set(arguments.dropFirst()))
        case "worker": return await becomeWorker(Array(arguments.dropFirst()))
        case "--help", "-h", "help":
            StandardStream.output.write(Self.usage + "\n\nFunctions: \(names)\n")
            return 0
        default:
            StandardStream.error.write(Self.usage + "\n\nFunctions: \(names)\n")
            return 64
        }
    }

    private var names: String { functions.names.sorted().joined(separator: ", ") }

    private func describe(avoiding types: Set<String>) -> Int32 {
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        do {
            let json = try encoder.encode(RegistryDescription(self, avoiding: types))
            // The mark sets it apart from what the program prints itself.
            BufferedOutput.flush()
            StandardStream.output.write("\nisthmus signatures: \(String(decoding: json, as: UTF8.self))\n")
            return 0
        } catch {
            StandardStream.error.write("the signatures cannot be written: \(error)\n")
            return 70
        }
    }

    private func serveWorker() async -> Int32 {
        BufferedOutput.flushAtLineEnds()
        ExecutorContext.noteStart()
        ForwardingWrappers.report { LibraryWarning.log($0) }
        let ended = Waiter<Int32>()
        do {
            let executor = SwiftExecutor(self, channel: try ExecutorChannel())
            // The executor blocks this thread until it exits. Tasks need the threads of the cooperative
            // pool.
            let runner = try OSThread(name: "isthmus-runner") {
                do {
                    try executor.run()
                    ended.give(0)
                } catch {
                    StandardStream.error.write("\(error)\n")
                    ended.give(70)
                }
            }
            let code = await ended.value
            runner.join()
            return code
        } catch {
            StandardStream.error.write("the Swift executor cannot start: \(error)\n")
            return 70
        }
    }

    /// Replaces this process with `isthmus worker`, which uses this executable as its Swift executor. So
    /// this worker accepts every flag of `isthmus worker`. Returns only if that fails.
    private func becomeWorker(_ given: [String]) async -> Int32 {
        do {
            let python =
                given.first { $0.hasPrefix("--python=") }.map { String($0.dropFirst("--python=".count)) }
                ?? given.drop { $0 != "--python" }.dropFirst().first
            let binary = try await Installation.findBinary(python: python)
            let own = try executablePath()
            var arguments = [binary, "worker"] + given + ["--swift", own]
            // A worker that runs only Swift functions needs no Python.
            if !given.contains(where: { $0.hasPrefix("--python") || $0 == "--no-python" }) {
                arguments.append("--no-python")
            }
            if given.contains(where: { ["--help", "-h", "--help-hidden"].contains($0) }) {
                StandardStream.output.write(Self.workerUsage + "\n\n")
            }
            try replaceProcess(arguments)
        } catch {
            StandardStream.error.write("\(error)\n")
            return 1
        }
    }

    private static var name: String {
        CommandLine.arguments[0].split(separator: "/").last.map(String.init) ?? "functions"
    }

    private static var workerUsage: String {
        """
        `\(name) worker` is `isthmus worker` with --swift \(CommandLine.arguments[0]), and with --no-python
        unless --python is given. It takes the same options:
        """
    }

    private static var usage: String {
        """
        Serves Swift functions to an Isthmus cluster.

          \(name) worker --connect ADDRESS [--slots N] [--keys FILE] [--python PATH] [--name NAME] ...
              joins the scheduler at ADDRESS (ipc:///…/scheduler.ipc or tcp://HOST:PORT with --keys);
              `\(name) worker --help` lists every option
          isthmus up --swift \(CommandLine.arguments[0])
              serves them in a cluster of this machine
          isthmus bindings --swift \(CommandLine.arguments[0]) -o functions.py
              writes a typed Python module that calls them
        """
    }
}
