import TaskModel
import Wire

// What Python writes as a statement or a subscript. A Swift assignment cannot suspend or throw, so most of
// them are methods.

extension PythonObject {
    /// `object[index]`. Several indices are a tuple, and a range of integers is a slice.
    public subscript(indices: (any Sendable)?...) -> PythonObject {
        get async throws { try await perform(.verb("get_item"), [self] + Self.keys(indices)).object() }
    }

    /// `object[..., rest]`
    public subscript(_: UnboundedRange, rest: (any Sendable)?...) -> PythonObject {
        get async throws {
            try await perform(.verb("get_item"), Self.keys([self, PythonEllipsis()] + rest)).object()
        }
    }

    /// `object[first, ..., rest]`
    public subscript(first: (any Sendable)?, _: UnboundedRange, rest: (any Sendable)?...) -> PythonObject {
        get async throws {
            try await perform(.verb("get_item"), Self.keys([self, first, PythonEllipsis()] + rest)).object()
        }
    }

    /// `object[first, second, ..., rest]`
    public subscript(first: (any Sendable)?, second: (any Sendable)?, _: UnboundedRange,
        rest: (any Sendable)?...
    ) -> PythonObject {
        get async throws {
            try await perform(.verb("get_item"), Self.keys([self, first, second, PythonEllipsis()] + rest))
                .object()
        }
    }

    /// `object[...] = value`
    nonisolated(nonsending) public func setItem(_: UnboundedRange, _ rest: Any?..., to value: Any?)
        async throws
    {
        _ = try await perform(.verb("set_item"), [self, value, PythonEllipsis()] + Self.keys(rest))
    }

    /// `object[index] = literal`
    nonisolated(nonsending) public func setItem(_ index: Any?, to value: PythonLiteral) async throws {
        try await setItem(index, to: value.content)
    }

    /// `object[index] = value`
    @_disfavoredOverload
    nonisolated(nonsending) public func setItem(_ indices: Any?..., to value: Any?) async throws {
        _ = try await perform(.verb("set_item"), [self, value] + Self.keys(indices))
    }

    /// `del object[index]`
    nonisolated(nonsending) public func deleteItem(_ indices: Any?...) async throws {
        _ = try await perform(.verb("delete_item"), [self] + Self.keys(indices))
    }

    private static func keys(_ indices: [Any?]) -> [Any?] {
        indices.map { $0 is UnboundedRange ? PythonEllipsis() : PythonSlice(range: $0) ?? $0 }
    }

    /// `object.name = literal`
    nonisolated(nonsending) public func setAttribute(_ name: String, to value: PythonLiteral) async throws {
        try await setAttribute(name, to: value.content)
    }

    /// `object.name = value`
    @_disfavoredOverload
    nonisolated(nonsending) public func setAttribute(_ name: String, to value: Any?) async throws {
        _ = try await perform(.verb("set_attribute"), [self, name, value])
    }

    /// `del object.name`
    nonisolated(nonsending) public func deleteAttribute(_ name: String) async throws {
        _ = try await perform(.verb("delete_attribute"), [self, name])
    }

    /// `await object`, for a future or another awaitable. A call awaits its coroutine by itself.
    @discardableResult
    nonisolated(nonsending) public func awaited() async throws -> PythonObject {
        try await perform(.verb("awaited"), [self]).object()
    }

    /// The elements of a tuple or another iterable. Python raises `ValueError` unless there are `count`.
    nonisolated(nonsending) public func unpacked(count: Int) async throws -> [PythonObject] {
        guard (0...Limits.unpackedObjectsMax).contains(count) else {
            throw IsthmusError.limit(
                "from 0 to \(Limits.unpackedObjectsMax) elements can be unpacked, not \(count): iterate")
        }
        let whole = if case .names = pathRoot { try await resolved() } else { self }
        let process = try await whole.owningProcess()
        let numbers = (0..<count).map { _ in process.nextNumber() }
        do {
            let forms = try await whole.perform(.verb("unpack"), [whole, numbers], [], .wantsValue).content
            return zip(numbers, forms.listed).map { PythonReference(process, $0, form: $1).object }
        } catch {
            process.release(numbers)
            throw error
        }
    }

    /// `a, b = object`
    public var tuple2: (PythonObject, PythonObject) {
        get async throws {
            let all = try await unpacked(count: 2)
            return (all[0], all[1])
        }
    }

    /// `a, b, c = object`
    public var tuple3: (PythonObject, PythonObject, PythonObject) {
        get async throws {
            let all = try await unpacked(count: 3)
            return (all[0], all[1], all[2])
        }
    }

    /// `a, b, c, d = object`
    public var tuple4: (PythonObject, PythonObject, PythonObject, PythonObject) {
        get async throws {
            let all = try await unpacked(count: 4)
            return (all[0], all[1], all[2], all[3])
        }
    }

    /// `with object as entered:`, or `async with`. The context is left also if `body` throws or is cancelled.
    ///
    /// A synchronous block has the interpreter to itself: only `body` and the Swift tasks that inherit its
    /// task-local values make calls. Those of other tasks wait, and throw `IsthmusError.limit` if the block
    /// has kept them waiting for 30 s in which Python has not computed, or beyond the interpreter's
    /// `deadline` if it has one. Asynchronous blocks overlap, and each has its own context variables.
    ///
    /// If the context manager suppresses the error, the result is `()`, nil or `None`. A body with another
    /// type of result has none to give then, so its error is thrown all the same.
    @discardableResult
    nonisolated(nonsending) public func with<Result>(
        _ body: nonisolated(nonsending) (PythonObject) async throws -> Result
    ) async throws -> Result {
        let manager = if case .names = pathRoot { try await resolved() } else { self }
        let process = try await manager.owningProcess()
        // It knows whether it was entered, which a cancelled caller does not.
        let context = PythonReference(process, process.nextNumber(), form: .array([]))
        let isInOwnBlock = PythonBlock.innermost(of: process)?.isOfCurrentTask == true
        let arguments: [Any?] = [
            manager, manager.entryAndPath(in: process).0, context.number, isInOwnBlock,
            currentTaskIdentity() ?? 0,
        ]
        let isExclusive: Bool = try await manager.perform(.verb("prepare"), arguments, [], .wantsValue)
            .value()
        let block = PythonBlock(context.number, of: process, isOwned: true, isExclusive: isExclusive)
        let result: Result
        do {
            let entered = try await manager.perform(.verb("enter"), [context.number]).object()
            result = try await PythonBlock.$current.withValue(block) { try await body(entered) }
        } catch {
            guard process.end == nil, try await context.leave(block, after: error) else { throw error }
            let none = PythonReference(process, 0, form: .null).object
            let empty = (Result.self as? any ExpressibleByNilLiteral.Type)?.init(nilLiteral: ())
            for case let nothing as Result in [empty ?? (), none] as [Any] { return nothing }
            throw error
        }
        _ = try await context.leave(block, after: nil)
        return result
    }
}

extension PythonReference {
    /// Leaves this context. Returns whether the error is suppressed.
    fileprivate func leave(_ block: PythonBlock, after error: (any Error)?) async throws -> Bool {
        // A task of its own is not cancelled.
        let outcome = await Task { try await requestExit(after: error) }.result
        if case .failure(let failure) = outcome, failure as? IsthmusError == PythonHolds.failure {
            // The holder may be waiting for this task. The caller gets an error, so the manager does too.
            // A failure of this later exit is dropped, because the caller has its error by then.
            Task { _ = try? await leave(block, after: error ?? failure) }
        } else {
            block.close()
            process.holds.change()
        }
        return try outcome.get()
    }

    private func requestExit(after error: (any Error)?) async throws -> Bool {
        let told = error.map { $0 is CancellationError ? ["cancelled"] : PythonFunction.told($0) }
        var request = PythonRequest(process, verb: "leave", .wantsValue)
        request.isCleanup = true
        try await request.add([number, told])
        defer { withExtendedLifetime(self) {} }
        while true {
            do {
                return try await PythonCall.run(request).value()
            } catch IsthmusError.cancelled {
                // `cancelAll` has caught the request. Python leaves only once, and repeats its answer.
            } catch IsthmusError.lost where process.end == nil {
                // A new scheduler does not know whether the request has run.
            }
        }
    }
}
