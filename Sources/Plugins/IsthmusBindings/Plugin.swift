import Foundation
import PackagePlugin

/// Generates Swift for the modules in a target's folder `python`, and makes that folder a resource.
///
/// The generator is Python, and runs from the sources of this package, so no tool has to be compiled.
@main
struct BindingsPlugin: BuildToolPlugin {
    private let environment = ProcessInfo.processInfo.environment.filter { !$0.value.isEmpty }

    func createBuildCommands(context: PluginContext, target: any Target) throws -> [Command] {
        // A manifest cannot give a plugin a condition, as it can give the libraries.
        #if os(Linux)
            return command(for: target, into: context.pluginWorkDirectoryURL).map { [$0] } ?? []
        #else
            return []
        #endif
    }

    private func command(for target: any Target, into work: URL) -> Command? {
        let folder = target.directoryURL.appending(path: "python")
        let inputs = files(in: folder)
        guard inputs.contains(where: { $0.pathExtension == "py" }) else {
            Diagnostics.error(
                "IsthmusBindings found no Python file in \(folder.path): put your modules there")
            return nil
        }
        guard let python = findPython() else { return nil }
        let listed = target.sourceModule.map { Array($0.sourceFiles) } ?? []
        let isResource = listed.contains { $0.type == .resource && $0.url.path == folder.path }
        // SwiftPM warns of files that nothing handles, such as those in `__pycache__`.
        let others = listed.filter { $0.type == .unknown && $0.url.path.hasPrefix(folder.path + "/") }
        let outputs = (["PythonBindings.swift"] + (isResource ? [] : ["python"])).map {
            work.appending(path: $0, directoryHint: .notDirectory)
        }
        let bridge = URL(filePath: #filePath).resolvingSymlinksInPath()
            .appending(path: "../../../../bridge/src/isthmus_bridge").standardized
        let generator = ["bindings", "values/hints"].flatMap { files(in: bridge.appending(path: $0)) }
        let program = bridge.appending(path: "bindings/building/command.py")
        return .buildCommand(
            displayName: "Generating the Python bindings of \(target.name)",
            executable: URL(filePath: python),
            arguments: ["-B", program.path, folder.path] + outputs.map(\.path),
            environment: pythonVariables,
            inputFiles: Set(inputs + others.map(\.url) + generator).sorted { $0.path < $1.path },
            outputFiles: outputs)
    }

    /// Chooses Python as `PythonChoice` does. A shell script could not, because Swift Build expands the
    /// variables in the words of a command itself, and without the user's values.
    private func findPython() -> String? {
        let active = environment["VIRTUAL_ENV"].map { $0 + "/bin/python" }
        let name = environment["ISTHMUS_PYTHON"] ?? active ?? "python3"
        let folders = environment["PATH", default: ""].split(separator: ":")
        let candidates = name.contains("/") ? [name] : folders.map { "\($0)/\(name)" }
        guard let python = candidates.first(where: FileManager.default.isExecutableFile) else {
            Diagnostics.error(
                "there is no \(name): install Python 3.10 to 3.14, or name it in ISTHMUS_PYTHON")
            return nil
        }
        return python
    }

    /// What Python needs to start and to find its packages. Swift Build passes on only `PATH` by itself.
    /// The other variables stay out, because SwiftPM writes these into the build folder.
    private var pythonVariables: [String: String] {
        environment.filter { name, _ in
            name.hasPrefix("PYTHON") || ["HOME", "LD_LIBRARY_PATH", "PYENV_VERSION"].contains(name)
        }
    }

    /// The files that `building/command.py` copies: none from caches, environments and hidden folders.
    private func files(in folder: URL) -> [URL] {
        let manager = FileManager.default
        let names = (try? manager.contentsOfDirectory(atPath: folder.path)) ?? []
        return names.flatMap { name -> [URL] in
            let url = folder.appending(path: name, directoryHint: .notDirectory)
            var isFolder: ObjCBool = false
            guard manager.fileExists(atPath: url.path, isDirectory: &isFolder) else { return [] }
            guard isFolder.boolValue else { return [url] }
            let isEnvironment = manager.fileExists(atPath: url.path + "/pyvenv.cfg")
            return name.hasPrefix(".") || name == "__pycache__" || isEnvironment ? [] : files(in: url)
        }
    }
}
