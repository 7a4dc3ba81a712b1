import Wire

/// A handle of an object in a `PythonInterpreter`. The object is freed with its last handle.
///
///     let frame = try await pandas.read_csv("sales.csv", sep: ";")
///     let total: Double = try await frame["price"].sum().value()
///
/// An argument is a handle, nil, anything that `Client.submit` takes, a `PythonFunction`, a `PythonSlice`,
/// or a tuple, array or dictionary of these. As an argument of a task or of another interpreter, a handle
/// stands for a copy of its object.
///
/// Whatever is awaited throws `IsthmusError.python` for an exception, `IsthmusError.lost` once the process
/// has ended, and the other errors of a task. Cancelling the Swift task stops the call.
@dynamicCallable @dynamicMemberLookup
public struct PythonObject: Sendable {
    // Each member hides the Python attribute of its name, so the names are unusual in Python.

    enum Root: Sendable {
        /// The built-in and global names of whichever process the interpreter has.
        case names(PythonInterpreter)
        case object(PythonReference)
    }

    let pathRoot: Root
    /// The attributes that lead from the root to the object.
    let attributePath: [String]
    /// Nil without a path, and for a name of an interpreter that had no process yet.
    private(set) var attributeLookup: PythonLookup?
    var keepsCoroutines = false

    init(root: Root, attributePath: [String] = []) {
        pathRoot = root
        self.attributePath = attributePath
    }

    /// An attribute, as it is now. It costs no round trip, so an exception is thrown only when it is used.
    public subscript(dynamicMember name: String) -> PythonObject { self[attribute: name] }

    /// An attribute whose name is computed, or is taken by a Swift member: `color[attribute: "value"]`.
    public subscript(attribute name: String) -> PythonObject {
        var attribute = PythonObject(root: pathRoot, attributePath: attributePath + [name])
        let process =
            switch pathRoot {
            case .names(let interpreter):
                attributePath.isEmpty ? interpreter.startedProcess : attributeLookup?.process
            case .object(let reference): Optional(reference.process)
            }
        attribute.attributeLookup = process.map { PythonLookup(name, of: self, in: $0) }
        return attribute
    }

    /// Waits until this attribute is read, and throws if that has raised an exception.
    nonisolated(nonsending) public func resolved() async throws -> PythonObject {
        attributePath.isEmpty ? self : try await perform(.verb("same"), [self]).object()
    }

    /// Calls the object. Arguments are built from its type hints, and a coroutine is awaited.
    @discardableResult @_disfavoredOverload
    nonisolated(nonsending) public func dynamicallyCall(
        withKeywordArguments all: KeyValuePairs<String, Any?>
    ) async throws -> PythonObject {
        try await performCall(Array(all))
    }

    /// Calls the object with literals only. Dictionaries keep their order.
    @discardableResult
    nonisolated(nonsending) public func dynamicallyCall(
        withKeywordArguments all: KeyValuePairs<String, PythonLiteral>
    ) async throws -> PythonObject {
        try await performCall(all.map { ($0, $1.content) })
    }

    nonisolated(nonsending) func performCall(
        _ all: [(key: String, value: Any?)], _ given: PythonRequest.Flags = []
    ) async throws -> PythonObject {
        var (arguments, keywords, flags) = ([Any?](), [(String, Any?)](), given)
        arguments.reserveCapacity(all.count)
        for (name, argument) in all {
            if !name.isEmpty {
                keywords.append((name, argument))
            } else if let argument, type(of: argument) == PythonKeywords.self {
                // Python replaces it, so that the keywords keep their order.
                keywords.append(("**\(keywords.count)", argument))
            } else {
                arguments.append(argument)
            }
        }
        if keepsCoroutines {
            flags.insert(.keepsCoroutine)
        } else if PythonCoroutineTaker.isEvaluating {
            flags.insert([.keepsCoroutine, .isForTaker])
        }
        if let name = attributePath.last { PythonArguments.warnOfOrder(all.first?.value, passedTo: name) }
        return try await perform(.call, arguments, keywords, flags).object()
    }

    /// Calls an attribute, for code that computes its name or its arguments.
    @discardableResult
    nonisolated(nonsending) public func callAttribute(
        _ name: String, arguments: [Any?] = [], keywords: [(String, Any?)] = []
    ) async throws -> PythonObject {
        try await self[attribute: name].perform(.call, arguments, keywords).object()
    }

    /// Calls an attribute and returns the value of its result, in one round trip.
    nonisolated(nonsending) public func callAttribute<Value: Decodable>(
        _ name: String, arguments: [Any?] = [], keywords: [(String, Any?)] = [], as type: Value.Type
    ) async throws -> Value {
        let flags: PythonRequest.Flags = type == NoValue.self ? [] : .wantsValue
        return try await self[attribute: name].perform(.call, arguments, keywords, flags).value()
    }

    /// A copy of the object as a Swift value. A number or a short text has come with its handle.
    ///
    /// - Throws: `IsthmusError.resultNotDecodable` if the object does not fit the type.
    nonisolated(nonsending) public func value<Value: Decodable>(
        as type: Value.Type = Value.self
    ) async throws -> Value {
        // One that does not fit is asked for again, because the error names a task.
        if let known = smallValue ?? valueReadAhead, let value = try? known.decoded(as: type) { return value }
        return try await perform(.verb("same"), [self], [], type == NoValue.self ? [] : .wantsValue).value()
    }

    var smallValue: NeutralValue? {
        if attributePath.isEmpty, case .object(let reference) = pathRoot { reference.small } else { nil }
    }

    private var valueReadAhead: NeutralValue? {
        guard attributePath.isEmpty, case .object(let reference) = pathRoot, let copy = reference.copy else {
            return nil
        }
        return copy.epoch == reference.process.calls.epoch ? copy.value : nil
    }

    /// What the interpreter is asked to call.
    enum Operation {
        /// This object.
        case call
        /// A function of `isthmus_bridge.executors.objects.verbs`.
        case verb(String)
    }

    nonisolated(nonsending) func perform(
        _ operation: Operation, _ arguments: [Any?], _ keywords: [(String, Any?)] = [],
        _ flags: PythonRequest.Flags = []
    ) async throws -> PythonReply {
        for argument in arguments { WidenedNumbers.warn(of: argument, passedTo: attributePath.last) }
        for (_, argument) in keywords { WidenedNumbers.warn(of: argument, passedTo: attributePath.last) }
        var mayStartAnother = if case .names = pathRoot { true } else { false }
        while true {
            let process = try await owningProcess()
            var request =
                switch operation {
                case .call: PythonRequest(process, calling: self, flags)
                case .verb(let name): PythonRequest(process, verb: name, flags)
                }
            try await request.add(arguments, keywords)
            do {
                return try await PythonCall.run(request)
            } catch let error as IsthmusError where mayStartAnother && error == process.end {
                // The process had ended unnoticed, and the call has not begun.
                mayStartAnother = false
            }
        }
    }

    nonisolated(nonsending) func owningProcess() async throws -> PythonProcess {
        switch pathRoot {
        case .names(let interpreter): try await interpreter.livingProcess()
        case .object(let reference): reference.process
        }
    }

    var rootNumber: Int {
        if case .object(let reference) = pathRoot { reference.number } else { PythonReference.names }
    }

    var rootSummary: String { if case .object(let reference) = pathRoot { reference.summary } else { "" } }

    /// The entry from which this process finds the object, and the attributes that lead there.
    func entryAndPath(in process: PythonProcess) -> (Int, [String]) {
        if let attributeLookup, attributeLookup.process === process { return (attributeLookup.number, []) }
        return (rootNumber, attributePath)
    }
}

extension PythonObject: CustomDebugStringConvertible {
    /// What is known without asking the interpreter; `repr()` asks it.
    public var debugDescription: String {
        if let smallValue, let value = try? DynamicValue(smallValue) {
            return value == .null ? "None" : value.description
        }
        let root = rootNumber == PythonReference.names ? "python" : "<\(rootSummary)>"
        return ([root] + attributePath).joined(separator: ".")
    }
}

/// An entry in the table of a process, which the copies of a handle and its attributes share.
final class PythonReference: Sendable {
    // The entries that every process has for good.
    static let names = 0
    static let verbs = 1
    /// `None`, which `False` and `True` follow.
    private static let firstConstant = 2
    static let firstFree = 5

    let process: PythonProcess
    /// Negative if Python has chosen it. A process never uses a number twice.
    let number: Int
    /// The value of an object that is small and cannot change.
    let small: NeutralValue?
    /// The name of its type, and what else Python can tell without running the object's code.
    let summary: String
    /// The value of an element of a loop, which holds until the next call.
    let copy: (value: NeutralValue, epoch: Int)?

    /// - Parameter form: the small value, or a list with the summary of any other object.
    init(_ process: PythonProcess, _ number: Int, form: NeutralValue, copy: (NeutralValue, Int)? = nil) {
        (self.process, self.copy) = (process, copy)
        summary = form.listed.first?.string ?? "Python object"
        self.number =
            switch form {
            case .null: Self.firstConstant
            case .bool(let flag): Self.firstConstant + (flag ? 2 : 1)
            default: number
            }
        small = if case .array = form { nil } else { form }
    }

    deinit {
        guard !(0..<Self.firstFree).contains(number) else { return }
        outsideLocks { [process, number] in process.release([number]) }
    }

    var object: PythonObject { PythonObject(root: .object(self)) }
}
