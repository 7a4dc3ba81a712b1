import ExecutorRuntime
import Posix
import PythonHost
import TestTraits
import Testing

/// The errors of an executor that cannot load its Python. Everything that needs a running interpreter is
/// tested in bridge/tests, with real executors.
@Suite(.exclusive) struct LibraryTests {
    @Test(arguments: [
        ("/nowhere/libpython3.11.so", "/nowhere/libpython3.11.so"),
        ("libm.so.6", "has no symbol Py_BytesMain"),
    ]) func aLibraryThatCannotBeUsedIsNamed(library: String, expected: String) throws {
        let socket = try SocketPair().split { _, theirs in theirs.release() }
        let channel = try ExecutorChannel(socket: socket, whenAbandoned: {})
        let executor = PythonExecutor(python: "/usr/bin/python3", library: library)
        let error = #expect(throws: ExecutorError.self) { try executor.run(channel, bridge: "/nowhere") }
        #expect(error?.description.contains(expected) == true)
    }
}
