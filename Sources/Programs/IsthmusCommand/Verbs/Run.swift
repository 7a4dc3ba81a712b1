internal import ArgumentParser
internal import LocalCluster
internal import Posix

/// `isthmus run`. The Python client does the work, and reads the same options again.
struct Run: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Run a program of Ray, Dask or Celery, and bring back its files.",
        discussion: """
            isthmus run --drives ray -- python train.py

            The program runs in a copy of the folder. The exit code is that of the program.
            """)

    @Option(help: ArgumentHelp("The engine of the program: ray, dask or celery.", valueName: "engine"))
    var drives: String?

    @Option(help: ArgumentHelp("The engine to use, as ray://head:10001.", valueName: "address"))
    var backend: String?

    @Option(help: ArgumentHelp("A scheduler of Isthmus that has the engine.", valueName: "address"))
    var connect: String?

    @Option(help: ArgumentHelp("The client.key, for a tcp address.", valueName: "file"))
    var keys: String?

    @Option(help: ArgumentHelp("The folder to send. Default: the current one.", valueName: "folder"))
    var workingDir: String?

    @Option(help: ArgumentHelp("Also send these hidden files; may be repeated.", valueName: "pattern"))
    var include: [String] = []

    @Option(help: ArgumentHelp("Do not send these files; may be repeated.", valueName: "pattern"))
    var exclude: [String] = []

    @Option(help: ArgumentHelp("A variable for the program; may be repeated.", valueName: "name=value"))
    var env: [String] = []

    @Option(help: ArgumentHelp("Install this for the program; may be repeated.", valueName: "requirement"))
    var package: [String] = []

    @Flag(help: "Enqueue the program as a job, print its id, and do not wait.")
    var detach = false

    @Option(help: ArgumentHelp("Wait for a detached program, and bring back its files.", valueName: "job"))
    var attach: String?

    @Option(
        help: ArgumentHelp("The python of your programs. Default: as for a worker.", valueName: "path"))
    var python: String?

    @Argument(parsing: .postTerminator, help: "The program and its arguments, after --.")
    var program: [String] = []

    private static let script = """
        import sys
        sys.path[:] = filter(None, sys.path)
        try:
            from isthmus._commands.run.command import main
        except ImportError as error:
            sys.exit("isthmus: run needs this release of the Python package isthmus in %s (%s); "
                "install it, or give another --python" % (sys.executable, error))
        sys.exit(main(sys.argv[1:]))
        """

    func validate() throws { try OptionChecks.text(python, "--python", "the path or the name of a python") }

    func run() throws {
        guard let python = try PythonChoice.find(python) else {
            throw CommandFailure("no Python was found: give --python PATH")
        }
        try replaceProcess([python, "-c", Self.script] + Array(CommandLine.arguments.dropFirst(2)))
    }
}
