/// A Python process in the cluster, whose objects a Swift program uses through handles.
///
///     let python = client.python
///     let model = try await python.import("sklearn.svm").SVC(C: 2)
///     try await model.fit(x, y)
///
/// Its members are Python's built-in names, such as `python.len`, and those that `python.exec` has defined.
/// The process starts on first use, and runs one call at a time, except while coroutines wait. If it has
/// ended, the next use of the interpreter starts another one, and the handles of the old one throw.
@dynamicMemberLookup
public final class PythonInterpreter: Sendable {
    /// Not the client, which keeps its interpreter.
    private let lease: SessionLease
    private let taskOptions: TaskOptions
    private let latestStart = ClientMutex<Promise<PythonProcess>?>(nil)

    init(_ lease: SessionLease, _ options: TaskOptions) {
        self.lease = lease
        taskOptions = options
    }

    /// Imports a module, such as `numpy` or `scipy.optimize`.
    ///
    /// - Throws: the same errors as a call of a `PythonObject`.
    @discardableResult
    nonisolated(nonsending) public func `import`(_ module: String) async throws -> PythonObject {
        try await PythonObject(root: .names(self)).perform(.verb("import_module"), [module]).object()
    }

    /// A built-in name, or one that `exec` has defined.
    public subscript(dynamicMember name: String) -> PythonObject {
        PythonObject(root: .names(self))[attribute: name]
    }

    /// Sends a value to the interpreter once, as if it were an argument, and returns its handle.
    @_disfavoredOverload
    nonisolated(nonsending) public func makeObject(_ value: Any?) async throws -> PythonObject {
        try await PythonObject(root: .names(self)).perform(.verb("same"), [value]).object()
    }

    /// Sends a literal to the interpreter once, and returns its handle.
    nonisolated(nonsending) public func makeObject(_ value: PythonLiteral) async throws -> PythonObject {
        try await makeObject(value.content)
    }

    /// Python's `class name(bases):`. A `PythonFunction` among the members is a method, which gets `self`
    /// first.
    nonisolated(nonsending) public func makeClass(
        _ name: String, bases: [PythonObject] = [], members: KeyValuePairs<String, Any?>
    ) async throws -> PythonObject {
        try await PythonObject(root: .names(self)).perform(.verb("make_class"), [name, bases, members])
            .object()
    }

    /// Runs `body` like that of an `async def`: its calls are in one asyncio task, and see a running loop.
    @discardableResult
    nonisolated(nonsending) public func withEventLoop<Result>(
        _ body: nonisolated(nonsending) () async throws -> Result
    ) async throws -> Result {
        try await self.import("contextlib").callAttribute("AsyncExitStack").with { _ in try await body() }
    }

    /// Ends the process as a script ends, and waits for its threads, exit handlers and open files. If a call
    /// is running, it is stopped, and this does not wait. Without this, the process ends with the client, or
    /// when the interpreter and all its handles are gone.
    public func close() async {
        guard let start = latestStart.withLock({ $0.take() }) else { return }
        // In a task of its own, so that a cancelled caller can clean up too.
        await Task {
            await start.wait()
            if case .success(let process)? = start.result { await process.close() }
        }.value
    }

    /// Nil if no process is known to be alive.
    var startedProcess: PythonProcess? {
        guard case .success(let process)? = latestStart.withLock({ $0 })?.result else { return nil }
        return process.hasEnded ? nil : process
    }

    /// The process, which is started if none is known to be alive.
    nonisolated(nonsending) func livingProcess() async throws -> PythonProcess {
        if let startedProcess { return startedProcess }
        let start = latestStart.withLock { latest in
            if let latest {
                guard let result = latest.result else { return latest }
                if case .success(let process) = result, process.end == nil { return latest }
            }
            let start = Promise<PythonProcess>()
            latest = start
            // Detached, because the process serves all callers, whatever becomes of the first.
            Task.detached { [lease, taskOptions] in
                do {
                    start.resolve(.success(try await PythonProcess(lease, taskOptions)))
                } catch {
                    start.resolve(.failure(error))
                }
            }
            return start
        }
        if !start.isDone { await start.wait() }
        guard let result = start.result else { throw CancellationError() }
        return try result.get()
    }
}

extension Client {
    /// This client's Python interpreter. Nothing is started before it is used.
    public var python: PythonInterpreter {
        interpreter.withLock { kept in
            let interpreter = kept ?? makeInterpreter()
            kept = interpreter
            return interpreter
        }
    }

    /// A further Python interpreter with a process of its own, which runs in parallel to the others.
    ///
    /// - Parameter options: `resources` and `placement` are those of the process; `timeout`, `deadline` and
    ///   `grace` apply to each call, and `priority` and `name` to both. With any other option, the first use
    ///   throws `IsthmusError.invalidOptions`.
    public func makeInterpreter(options: TaskOptions = TaskOptions()) -> PythonInterpreter {
        PythonInterpreter(lease, options)
    }
}
