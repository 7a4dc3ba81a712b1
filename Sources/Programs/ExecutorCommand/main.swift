import CommandHost
import ExecutorRuntime
import Posix
import PythonHost

/// `isthmus-executor --python /venv/bin/python --library /path/libpython3.11.so`. A worker starts it, with
/// the socket to the worker as descriptor 3. With `--backend`, it drives another engine instead.
/// `isthmus-executor --commands` runs programs, and loads no Python.
func option(_ name: String) -> String? {
    let arguments = CommandLine.arguments
    guard let index = arguments.firstIndex(of: name), index + 1 < arguments.count else { return nil }
    return arguments[index + 1]
}

if CommandLine.arguments.dropFirst().first == "--commands" {
    do {
        let channel = try ExecutorChannel()
        _ = try channel.greeting()
        var executor = try CommandExecutor(channel)
        executor.run()
        exitAtOnce(0)
    } catch {
        writeError("isthmus-executor: \(error)\n")
        exitAtOnce(1)
    }
}
guard let python = option("--python"), let library = option("--library") else {
    writeError(
        """
        isthmus-executor is started by `isthmus up` and `isthmus worker`, which tell it what to host:
        isthmus-executor --python PYTHON --library LIBPYTHON [--backend ADDRESS --scheduler ADDRESS]
        isthmus-executor --commands

        """)
    exitAtOnce(64)
}
let executor = PythonExecutor(python: python, library: library)
do {
    if let index = CommandLine.arguments.firstIndex(of: "--backend") {
        exitAtOnce(try executor.drive(CommandLine.arguments[(index + 1)...]))
    }
    let channel = try ExecutorChannel()
    do {
        let greeting = try channel.greeting()
        exitAtOnce(try executor.run(channel, bridge: greeting.bridge))
    } catch {
        channel.fail(error.description)
        throw error
    }
} catch {
    writeError("isthmus-executor: \(error)\n")
    exitAtOnce(1)
}
