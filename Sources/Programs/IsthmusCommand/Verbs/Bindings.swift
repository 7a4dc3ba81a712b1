internal import ArgumentParser
internal import LocalCluster
internal import Posix
internal import WorkerServer

/// `isthmus bindings`. The generator has to import the module, so it runs in Python, as a part of the bridge.
struct Bindings: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Write typed Swift for a Python module, or typed Python for Swift functions.",
        discussion: """
            isthmus bindings shop -o Shop.swift
            isthmus bindings --swift .build/release/Functions -o functions.py

            The module is imported, so its top-level code runs. No cluster is needed.
            """)

    @Argument(help: "The name of a Python module, which may be in the current folder, or its path.")
    var module: String?

    @Option(help: ArgumentHelp("Write Python for the registry of this program.", valueName: "executable"))
    var swift: String?

    @Option(
        name: .shortAndLong,
        help: ArgumentHelp("The file to write. Default: standard output.", valueName: "file"))
    var output: String?

    @Flag(help: "Write nothing; fail and show the differences if the file is out of date.")
    var check = false

    @Option(help: "The name of the Swift type. Default: that of the module, in UpperCamelCase.")
    var name: String?

    @Option(
        help: ArgumentHelp("The python that imports the module. Default: as for a worker.", valueName: "path")
    )
    var python: String?

    /// Loads only the bridge from its folder: the packages beside it may be those of another environment.
    /// The current folder is taken off the path, so that its files cannot hide what the generator imports.
    private static let script = """
        import sys
        if sys.version_info < (3, 10):
            sys.exit("isthmus: %s is older than Python 3.10; give another with --python" % sys.executable)
        sys.path[:] = filter(None, sys.path)
        from importlib import util
        spec = util.spec_from_file_location("isthmus_bridge", sys.argv.pop(1) + "/__init__.py")
        sys.modules[spec.name] = util.module_from_spec(spec)
        spec.loader.exec_module(sys.modules[spec.name])
        from isthmus_bridge.bindings.__main__ import main
        main()
        """

    func validate() throws {
        guard (module == nil) != (swift == nil) else {
            throw ValidationError("give either a Python module or --swift EXECUTABLE")
        }
        try OptionChecks.text(swift, "--swift", "the path of an executable")
        try OptionChecks.text(output, "--output", "a file")
        try OptionChecks.text(python, "--python", "the path or the name of a python")
    }

    func run() throws {
        guard let python = try PythonChoice.find(python) else {
            throw CommandFailure("no Python was found: give --python PATH")
        }
        var command = [python, "-c", Self.script]
        do throws(WorkerError) {
            command.append(try WorkerService.locateInstallation(python: python).bridge)
        } catch {
            throw CommandFailure("\(error)")
        }
        if let swift { command.append("--swift=\(ClusterPlaces.absolute(swift))") }
        if let output { command.append("--output=\(ClusterPlaces.absolute(output))") }
        if let name { command.append("--name=\(name)") }
        if check { command.append("--check") }
        if let module { command += ["--", module] }
        try replaceProcess(command)
    }
}
