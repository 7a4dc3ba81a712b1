import Synchronization

/// A Python process in the cluster, whose objects a Swift program uses through handles.
///
///     let python = client.python
///     let model = try await python.import("sklearn.svm").SVC(C: 2)
///     try await model.fit(x, y)
///
/// Its members are Python's built-in names, such as `python.len`, and those that `python.exec` has defined.
/// The process starts on first use, and runs one call at a time. If it has ended, the next use of the
/// interpreter starts another one, and the handles of the old one throw.
@dynamicMemberLookup
public final class PythonInterpreter: Sendable {
    /// Not the client, which keeps its interpreter.
    private let lease: SessionLease
    private let taskOptions: TaskOptions
    private let latestStart = Mutex<Promise<PythonProcess>?>(nil)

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

    /// A built-in name, or one that `exec` has defined. It is looked up when it is used.
    public subscript(dynamicMember name: String) -> PythonObject {
        PythonObject(root: .names(self), attributePath: [name])
    }

    /// Sends a value to the interpreter once, as if it were an argument, and returns its handle.
    nonisolated(nonsending) public func makeObject(_ value: Any?) async throws -> PythonObject {
        try await PythonObject(root: .names(self)).perform(.verb("same"), [value]).object()
    }

    /// Ends the process at once, with its objects and its running call. Without this, it ends with the
    /// client, or when the interpreter and all its handles are gone.
    public func close() async {
        guard let start = latestStart.withLock({ $0.take() }) else { return }
        // In a task of its own, so that a cancelled caller can clean up too.
        await Task {
            await start.wait()
            if case .success(let process)? = start.result { await process.close() }
        }.value
    }

    /// The process, which is started if none is known to be alive.
    nonisolated(nonsending) func livingProcess() async throws -> PythonProcess {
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
