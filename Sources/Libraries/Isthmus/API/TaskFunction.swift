import TaskModel
import Wire

/// The function that a task calls.
public struct TaskFunction: Hashable, Sendable {
    enum Form: Hashable {
        case importPath(String)
        case source(text: String, name: String)
        case swift(String)
        indirect case command(CommandSettings)

        /// Equal functions share one definition, so their texts have to have the same bytes.
        static func == (left: Form, right: Form) -> Bool {
            switch (left, right) {
            case (.importPath(let one), .importPath(let other)), (.swift(let one), .swift(let other)):
                one.exact == other.exact
            case (.source(let one, let name), .source(let other, let otherName)):
                name.exact == otherName.exact && one.exact == other.exact
            case (.command(let one), .command(let other)): one == other && one.texts == other.texts
            default: false
            }
        }
    }

    let form: Form
    /// Whether the function is called once per row of the columns in its argument
    /// (docs/internals/wire-protocol.md, "Chunks").
    var isChunked = false
    /// Whether Python builds the arguments from the function's type hints.
    var usesHints = false
    /// Whether it passes its arguments on to the methods of an actor that uses hints.
    var dispatchesWithHints = false
    var reachesHints: Bool { usesHints || dispatchesWithHints }
    /// Whether later Python tasks get the result as it was returned. Otherwise it has only its neutral form.
    var keepsResult = true
    var caching: ResultCaching?

    /// A Python callable that workers can import, written as `module:qualified.name`: `math:hypot`,
    /// `builtins:sorted`, `pandas:DataFrame.from_dict`.
    ///
    /// With `hints`, the arguments are built from the function's type hints, so that it gets its dataclass or
    /// enum instead of a dictionary or a raw value.
    public static func python(_ path: String, hints: Bool = false) -> TaskFunction {
        TaskFunction(form: .importPath(path), usesHints: hints)
    }

    /// A Python callable defined by source text, which is executed once in each executor. `name` is the
    /// name that the text gives to the callable.
    public static func python(source: String, name: String, hints: Bool = false) -> TaskFunction {
        TaskFunction(form: .source(text: source, name: name), usesHints: hints)
    }

    /// A Swift function that a worker's `TaskRegistry` has registered under this name.
    public static func swift(_ name: String) -> TaskFunction { TaskFunction(form: .swift(name)) }
}

extension TaskFunction: CustomStringConvertible {
    /// The function's name, as used in messages.
    public var description: String {
        switch form {
        case .importPath(let path): path
        case .source(_, let name): name
        case .swift(let name): "swift:\(name)"
        case .command(let command): "command:\(command.name)"
        }
    }

    /// The prefix for forwarded output of tasks without a name.
    var shortName: String {
        switch form {
        case .importPath(let path): path.split(separator: ":").last.map(String.init) ?? path
        case .source(_, let name), .swift(let name): name
        case .command(let command): command.name
        }
    }

    var kind: ExecutorKind {
        switch form {
        case .importPath, .source: .python
        case .swift: .swift
        case .command: .command
        }
    }

    private var flags: [NeutralPair] {
        [("chunks", isChunked), ("hints", usesHints), ("keep", keepsResult && kind == .python && !isChunked)]
            .filter(\.1).map { NeutralPair(.string($0.0), .bool(true)) }
    }

    private func named(_ name: String, _ flags: [NeutralPair]) -> NeutralValue {
        flags.isEmpty ? .string(name) : .map([NeutralPair(.string("name"), .string(name))] + flags)
    }

    /// The encoded definition that is sent to the scheduler, in neutral form.
    func definition() throws(IsthmusError) -> [UInt8] {
        var flags = flags
        if let caching { flags.append(try caching.field(of: self)) }
        let value: NeutralValue
        switch form {
        case .importPath(let path):
            let parts = path.split(separator: ":", omittingEmptySubsequences: false)
            guard parts.count == 2, !parts.contains(where: \.isEmpty) else {
                throw .invalidFunction(
                    "\"\(path)\" is not an import path: write module:name, such as \"math:hypot\"")
            }
            value = named(path, flags)
        case .source(let text, let name):
            value = .map(
                [
                    NeutralPair(.string("source"), .string(text)),
                    NeutralPair(.string("name"), .string(name)),
                ] + flags)
        case .swift(let name): value = named(name, flags)
        case .command(let command): value = try command.definition()
        }
        do {
            return try value.encoded()
        } catch {
            throw .invalidFunction("the definition of \(self) is too large: \(error)")
        }
    }
}
