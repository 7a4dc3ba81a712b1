import TaskModel

// A handle among the arguments of a task. Its interpreter runs a task whose value is the object, and which
// becomes a dependency. So the copy does not pass through this program.

extension PythonObject {
    /// Copies the object into the cluster once, as it is now, to be an argument of many tasks. A handle that
    /// is an argument itself is copied for each task.
    public func copyToCluster<Value: Decodable & Sendable>(
        as type: Value.Type = DynamicValue.self
    ) async throws -> RemoteTask<Value> {
        RemoteTask(handle: try await submitCopy(.neutral, isQuiet: false))
    }

    /// Copies the object as it is after the calls that were made so far.
    func submitCopy(for reader: ExecutorKind) async throws -> TaskHandle {
        try await submitCopy(reader == .python ? .pickle : .neutral, isQuiet: true)
    }

    private func submitCopy(_ codec: TaskOptions.ResultCodec, isQuiet: Bool) async throws -> TaskHandle {
        guard attributePath.isEmpty else { return try await resolved().submitCopy(codec, isQuiet: isQuiet) }
        let process = try await owningProcess()
        if let blocks = process.holds.pastBlocks {
            let copy = try await submitCopy(codec, isQuiet: isQuiet, to: process)
            if process.holds.pastBlocks == blocks { return copy }
        }
        // That task cannot be put off, and must not see what another task does in its block.
        return try await perform(.verb("empty_block"), []).object().with { _ in
            let copy = try await submitCopy(codec, isQuiet: isQuiet, to: process)
            await copy.entry.ended()
            return copy
        }
    }

    private func submitCopy(
        _ codec: TaskOptions.ResultCodec, isQuiet: Bool, to process: PythonProcess
    ) async throws -> TaskHandle {
        if let end = process.end { throw end }
        let function = TaskFunction.python("isthmus_bridge.executors.objects.entry:copy_of_handle")
        var encoder = CallEncoder(function)
        try encoder.append(rootNumber)
        try encoder.append(attributePath)
        var options = process.callOptions
        (options.result, options.isQuiet) = (codec, isQuiet)
        let handle = try await process.lease.session.submit(
            function, options, try encoder.finish().encoding, dependencies: [], lease: process.lease)
        // This may be the last handle, with which the process would end before it has made the copy.
        Task.detached { [entry = handle.entry] in
            await entry.ended()
            withExtendedLifetime((self, process)) {}
        }
        return handle
    }
}

extension TaskEntry {
    /// Returns when the task has ended or the caller is cancelled, which does not cancel the task.
    func ended() async {
        let waiter = Waiter<TaskEnd>()
        wait(waiter)
        _ = await withTaskCancellationHandler {
            await waiter.value
        } onCancel: {
            waiter.give(.interrupted)
        }
    }
}
