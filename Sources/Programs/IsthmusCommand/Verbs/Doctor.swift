internal import ArgumentParser
internal import LocalCluster
internal import Posix

/// `isthmus doctor`. It is a part of the Python client, which also runs where this program does not.
struct Doctor: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Check keys, versions, clocks, packages and ports, and name the cures.",
        discussion: """
            isthmus doctor tcp://head:7077 --keys ~/keys/client.key

            It needs only the scheduler's port, and takes no slot. It exits with 1 if it finds a problem.
            """)

    @Argument(help: "The scheduler, as for a client. Standbys follow after commas.")
    var address: String

    @Option(help: ArgumentHelp("The client.key, for a tcp address.", valueName: "file"))
    var keys: String?

    @Option(help: ArgumentHelp("How long each step waits for answers. Default: 5.", valueName: "seconds"))
    var timeout: String?

    @Flag(help: "Print JSON, in which no list is shortened.")
    var json = false

    @Option(
        help: ArgumentHelp("The python of your programs. Default: as for a worker.", valueName: "path"))
    var python: String?

    private static let script = """
        import sys
        sys.path[:] = filter(None, sys.path)
        try:
            from isthmus._commands.doctor.command import main
        except ImportError as error:
            sys.exit("isthmus: doctor needs this release of the Python package isthmus in %s (%s); "
                "install it, or give another --python" % (sys.executable, error))
        sys.exit(main(sys.argv[1:]))
        """

    func validate() throws { try OptionChecks.text(python, "--python", "the path or the name of a python") }

    func run() throws {
        guard let python = try PythonChoice.find(python) else {
            throw CommandFailure("no Python was found: give --python PATH")
        }
        var command = [python, "-c", Self.script]
        if let keys { command.append("--keys=\(keys)") }
        if let timeout { command.append("--timeout=\(timeout)") }
        if json { command.append("--json") }
        try replaceProcess(command + ["--", address])
    }
}
