package import ArgumentParser
internal import Glibc
internal import Posix
internal import TaskModel

/// Parses the command line, runs the command, and converts errors to a message and an exit code.
package enum CommandRunner<Verbs: ParsableCommand> {
    package static func run(_ arguments: [String] = Array(CommandLine.arguments.dropFirst())) async {
        _ = StandardStream.missing
        // If the parent process ignores SIGCHLD, as some servers do, this process inherits that, and could
        // not wait for its children.
        signal(SIGCHLD, SIG_DFL)
        do {
            try Repetition.check(arguments)
            var verb = try Verbs.parseAsRoot(arguments)
            if var verb = verb as? any AsyncParsableCommand {
                try await verb.run()
            } else {
                try verb.run()
            }
        } catch let failure as CommandFailure {
            StandardStream.error.write("isthmus: \(failure.message)\n".escapingControls(keepsLines: true))
            exit(failure.code.rawValue)
        } catch let error as PosixError where error.code == EPIPE {
            // The reader has closed the pipe because it has read enough, as in `| head`.
            exit(CommandFailure.Code.failure.rawValue)
        } catch {
            finish(with: error)
        }
    }

    /// Handles errors of the parser: a request for help, or an invalid command line.
    private static func finish(with error: any Error) -> Never {
        let text = Verbs.fullMessage(for: error)
        switch Verbs.exitCode(for: error) {
        case .success:
            StandardStream.output.write(text + "\n")
            exit(0)
        case .validationFailure:
            StandardStream.error.write(text.escapingControls(keepsLines: true) + "\n")
            exit(CommandFailure.Code.usage.rawValue)
        case let code:
            StandardStream.error.write("isthmus: \(error)\n".escapingControls(keepsLines: true))
            exit(code.rawValue == 0 ? 1 : code.rawValue)
        }
    }
}
