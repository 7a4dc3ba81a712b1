// A call awaits its coroutine, but `asyncio.gather(f(), g())` needs the coroutines themselves. Swift
// evaluates `asyncio.gather` first, then the arguments, then the call. So calls between these two moments do
// not await.

/// A function of asyncio whose arguments are being evaluated. The compiler chooses this type only where the
/// function is called at once, so programs need not name it.
@dynamicCallable public final class PythonCoroutineTaker {
    /// How many of these functions each Swift task is inside of.
    private static let depths = ClientMutex<[Int: Int]>([:])

    private let function: PythonObject
    private var task: Int?

    static var isEvaluating: Bool { depths.withLock { !$0.isEmpty && $0[currentTaskIdentity() ?? 0] != nil } }

    fileprivate init(_ name: String, of owner: some PythonCoroutineTaking) {
        function = owner[attribute: name]
        // `torch.gather` and `subprocess.run` are ordinary functions.
        let known = function.attributePath.dropLast().last ?? function.rootSummary
        guard ["asyncio", "module asyncio"].contains(known) || known.hasPrefix("asyncio.") else { return }
        task = currentTaskIdentity()
        if let task { Self.depths.withLock { $0[task, default: 0] += 1 } }
    }

    /// An argument may throw, so that the call never comes.
    deinit { endEvaluation() }

    private func endEvaluation() {
        guard let task = task.take() else { return }
        outsideLocks {
            PythonCoroutineTaker.depths.withLock { $0[task] = $0[task].flatMap { $0 > 1 ? $0 - 1 : nil } }
        }
    }

    /// Calls the function.
    @discardableResult
    nonisolated(nonsending) public func dynamicallyCall(
        withKeywordArguments all: KeyValuePairs<String, Any?>
    ) async throws -> PythonObject {
        let flags: PythonRequest.Flags = task == nil ? [] : .takesCoroutines
        endEvaluation()
        return try await function.performCall(Array(all), flags)
    }
}

/// Gives `PythonObject` a second form of some attributes. A member of a protocol yields to that of the type,
/// unless it fits better, which these do only in a call.
public protocol PythonCoroutineTaking {
    /// A Python attribute.
    subscript(attribute name: String) -> PythonObject { get }
}

// swift-format-ignore: AlwaysUseLowerCamelCase
extension PythonCoroutineTaking {
    /// The Python attribute `as_completed`, in a call.
    public var as_completed: PythonCoroutineTaker { .init("as_completed", of: self) }
    /// The Python attribute `create_task`, in a call.
    public var create_task: PythonCoroutineTaker { .init("create_task", of: self) }
    /// The Python attribute `ensure_future`, in a call.
    public var ensure_future: PythonCoroutineTaker { .init("ensure_future", of: self) }
    /// The Python attribute `gather`, in a call.
    public var gather: PythonCoroutineTaker { .init("gather", of: self) }
    /// The Python attribute `run`, in a call.
    public var run: PythonCoroutineTaker { .init("run", of: self) }
    /// The Python attribute `run_until_complete`, in a call.
    public var run_until_complete: PythonCoroutineTaker { .init("run_until_complete", of: self) }
    /// The Python attribute `shield`, in a call.
    public var shield: PythonCoroutineTaker { .init("shield", of: self) }
    /// The Python attribute `wait_for`, in a call.
    public var wait_for: PythonCoroutineTaker { .init("wait_for", of: self) }
}

// swift-format-ignore: AlwaysUseLowerCamelCase
extension PythonObject: PythonCoroutineTaking {
    /// The Python attribute `as_completed`.
    public var as_completed: PythonObject { self[attribute: "as_completed"] }
    /// The Python attribute `create_task`.
    public var create_task: PythonObject { self[attribute: "create_task"] }
    /// The Python attribute `ensure_future`.
    public var ensure_future: PythonObject { self[attribute: "ensure_future"] }
    /// The Python attribute `gather`.
    public var gather: PythonObject { self[attribute: "gather"] }
    /// The Python attribute `run`.
    public var run: PythonObject { self[attribute: "run"] }
    /// The Python attribute `run_until_complete`.
    public var run_until_complete: PythonObject { self[attribute: "run_until_complete"] }
    /// The Python attribute `shield`.
    public var shield: PythonObject { self[attribute: "shield"] }
    /// The Python attribute `wait_for`.
    public var wait_for: PythonObject { self[attribute: "wait_for"] }

    /// This function, except that a call returns its coroutine instead of awaiting it:
    /// `fetch.unawaited(url)`.
    public var unawaited: PythonObject {
        var function = self
        function.keepsCoroutines = true
        return function
    }
}
