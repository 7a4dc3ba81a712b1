internal import CPython
package import ExecutorRuntime
internal import Glibc
internal import TaskModel
internal import Wire

/// Runs the Python interpreter of one environment in this process, until the process ends.
package struct PythonExecutor {
    /// The `python` of the environment, which becomes `sys.executable`.
    package let python: String
    /// The path of its libpython.
    package let library: String
    /// The modules to import before any task, joined by commas.
    package let preload: String

    package init(python: String, library: String, preload: String = "") {
        self.python = python
        self.library = library
        self.preload = preload
    }

    /// Runs tasks on the calling thread, which must be the first thread of the process, until the worker
    /// asks for a shutdown, and then ends the process. Throws if the library cannot be loaded.
    /// - Parameter bridge: the folder of `isthmus_bridge`.
    package func run(_ channel: ExecutorChannel, bridge: String) throws(ExecutorError) -> Int32 {
        try load()
        BuiltinModule.register()
        BuiltinModule.connect(channel)
        // As `python` does, so that C libraries write their buffers and run their exit handlers.
        exit(main([python, "-c", bootstrap(bridge)]))
    }

    /// Forks executors until the worker ends. Each of them goes on like `run`.
    package func runTemplate(bridge: String) throws(ExecutorError) -> Int32 {
        let code = cpython_become_template(TemplateFunctions.lifeline)
        guard code == 0 else { throw ExecutorError("this process cannot be a template (errno \(code))") }
        try load()
        BuiltinModule.register()
        exit(main([python, "-c", bootstrap(bridge)]))
    }

    /// Runs the client of another engine instead of tasks. The arguments are those of
    /// `isthmus.backend_worker`.
    package func drive(_ arguments: some Sequence<String>) throws(ExecutorError) -> Int32 {
        try load()
        return main([python, "-m", "isthmus.backend_worker"] + arguments)
    }

    private func load() throws(ExecutorError) {
        Self.prepareEnvironment()
        Self.growStack()
        if let complaint = unsafe cpython_load(library) {
            throw unsafe ExecutorError(String(cString: complaint))
        }
    }

    private func main(_ arguments: [String]) -> Int32 {
        // Never freed, because the interpreter keeps pointers to them.
        let vector = UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>.allocate(
            capacity: arguments.count + 1)
        for (index, argument) in arguments.enumerated() { unsafe vector[index] = strdup(argument) }
        unsafe vector[arguments.count] = nil
        return unsafe Py_BytesMain(Int32(arguments.count), vector)
    }

    /// Imports the bridge from its folder without changing `sys.path`, so that its modules do not hide
    /// modules that tasks import. The folder in which the worker was started is removed from `sys.path`,
    /// where `python -c` has put it first; a file in it could hide a module of the standard library.
    /// `threading` is imported before all other modules, so that Python considers this thread the main
    /// thread. The collector pauses until `prepare` has frozen the objects; see `order_young_objects` in the
    /// bridge for why it runs once before.
    private func bootstrap(_ bridge: String) -> String {
        """
        import sys
        if sys.path[:1] == ['']: del sys.path[0]
        import threading
        def _start(folder):
            import gc
            collects = gc.isenabled()
            gc.collect(1)
            gc.disable()
            from importlib.util import module_from_spec, spec_from_file_location
            spec = spec_from_file_location(
                'isthmus_bridge', folder + '/__init__.py', submodule_search_locations=[folder])
            module = module_from_spec(spec)
            sys.modules['isthmus_bridge'] = module
            spec.loader.exec_module(module)
            import _isthmus
            _isthmus.PROTOCOL_VERSION = \(ProtocolVersion.current)
            number = getattr(module, 'PROTOCOL_VERSION', 1)
            if number != _isthmus.PROTOCOL_VERSION:
                raise ImportError(
                    f'{folder} speaks protocol {number}, and the worker speaks protocol '
                    '\(ProtocolVersion.current) (Isthmus \(ProductVersion.text)): install that release there')
            import os
            if 'ISTHMUS_DRIVES' in os.environ:
                from isthmus_bridge.drivers import executor
            else:
                from isthmus_bridge.executors import main_loop as executor
            from isthmus_bridge.executors import start
            is_template = \(BuiltinModule.isConnected ? "False" : "True")
            start.prepare(\(Self.literal(preload)), is_template=is_template, collects=collects)
            return executor.main
        try:
            _start = _start(\(Self.literal(bridge)))
        except BaseException as error:
            import _isthmus
            _isthmus.failed(f'isthmus_bridge cannot be loaded by {sys.executable}: {error!r}')
            sys.exit(1)
        _start()
        """
    }

    /// Encodes a text as a Python expression.
    private static func literal(_ text: String) -> String {
        let hexadecimal = text.utf8.map { byte in "\\x" + (byte < 16 ? "0" : "") + String(byte, radix: 16) }
        return "b'\(hexadecimal.joined())'.decode('utf-8', 'surrogateescape')"
    }

    /// Removes variables that would make this interpreter behave differently from the environment's
    /// `python`, or keep it from exiting. `PYTHONPATH` and other user settings are kept.
    private static func prepareEnvironment() {
        for name in [
            "PYTHONHOME", "PYTHONEXECUTABLE", "PYTHONPLATLIBDIR", "PYTHONINSPECT", "__PYVENV_LAUNCHER__",
        ] {
            _ = unsafe unsetenv(name)
        }
    }

    /// Raises the stack limit of the process's first thread, which runs the tasks.
    private static func growStack() {
        let wanted = rlim_t(16 << 20)
        var limit = rlimit()
        guard unsafe getrlimit(__rlimit_resource_t(RLIMIT_STACK.rawValue), &limit) == 0 else { return }
        if limit.rlim_cur < wanted, limit.rlim_max >= wanted {
            limit.rlim_cur = wanted
            _ = unsafe setrlimit(__rlimit_resource_t(RLIMIT_STACK.rawValue), &limit)
        }
    }
}
