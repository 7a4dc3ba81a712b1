import TaskModel
import Wire

/// The arguments of one task of an interpreter; see docs/internals/python-objects.md.
struct PythonRequest: Sendable {
    struct Flags: OptionSet {
        let rawValue: Int

        /// The reply is the value of the result, which is not kept.
        static let wantsValue = Flags(rawValue: 1)
        /// The last argument lists the places of recipes.
        static let hasPlaces = Flags(rawValue: 2)
        /// It calls nothing of the user's, so it runs even while another task has the interpreter to itself.
        static let isUrgent = Flags(rawValue: 4)
        /// It continues a call that waits for a closure.
        static let isAnswer = Flags(rawValue: 8)
        /// It comes from the Swift task that has entered its block.
        static let ownsBlock = Flags(rawValue: 16)
        /// A coroutine is the result, and is not awaited.
        static let keepsCoroutine = Flags(rawValue: 32)
        /// Only a request with `takesCoroutines` may use that coroutine; see `PythonCoroutineTaker`.
        static let isForTaker = Flags(rawValue: 64)
        static let takesCoroutines = Flags(rawValue: 128)
    }

    /// What a placeholder has become.
    private enum Replacement {
        case dependency(Int)
        /// A list from which Python makes the object.
        case recipe(String, [NeutralValue])
    }

    let process: PythonProcess
    var flags: Flags
    /// Whether it cleans up. Then it has no deadline, which could pass behind a long call.
    var isCleanup = false
    private let block: PythonBlock?
    private let caller = currentTaskIdentity() ?? 0
    private let target: Int
    private let path: [String]
    private var positional: [NeutralValue] = []
    private var named: [NeutralPair] = []
    private(set) var tasks: [TaskHandle] = []
    private(set) var closures: [PythonFunction] = []
    /// These must not be released before the request has been sent for the last time.
    private var objects: [PythonObject] = []

    init(_ process: PythonProcess, calling object: PythonObject, _ flags: Flags) {
        self.init(process, object.entryAndPath(in: process), flags)
        objects = [object]
    }

    init(_ process: PythonProcess, verb: String, _ flags: Flags) {
        self.init(process, (PythonReference.verbs, [verb]), flags)
    }

    private init(_ process: PythonProcess, _ function: (Int, [String]), _ flags: Flags) {
        let inside = PythonBlock.innermost(of: process)
        (self.process, block, (target, path)) = (process, inside, function)
        self.flags = inside?.isOfCurrentTask == true ? flags.union(.ownsBlock) : flags
    }

    /// Whether the process has made it for its own upkeep, and no caller waits for it.
    var isUpkeep: Bool { target == PythonReference.verbs && path == ["tidy"] }
    /// The block may have ended while the request was put off.
    private var openBlock: PythonBlock? { block?.innermost(of: process) }
    var turns: PythonTurns { openBlock?.turns ?? process.holds.turns }
    var lookups: [PythonLookup] {
        objects.compactMap { $0.attributeLookup?.process === process ? $0.attributeLookup : nil }
    }

    /// Encodes the arguments, and waits for the tasks among them.
    nonisolated(nonsending) mutating func add(
        _ arguments: [Any?], _ keywords: [(String, Any?)] = []
    ) async throws {
        let encoder = PythonArguments()
        positional.reserveCapacity(arguments.count)
        for argument in arguments {
            positional.append(try encoder.encode(argument, placeOfNextArgument))
        }
        for (name, argument) in keywords {
            guard !named.contains(where: { $0.key == .string(name) }) else {
                throw IsthmusError.argumentNotEncodable(
                    path: "argument \(name)", problem: "it is given twice")
            }
            named.append(NeutralPair(.string(name), try encoder.encode(argument, "argument \(name)")))
        }
        if encoder.dependencies.owners.isEmpty { return }
        var rewriter = Rewriter()
        for owner in encoder.dependencies.owners { rewriter.replacements.append(try await replace(owner)) }
        positional = rewriter.rewrite(positional)
        named = rewriter.rewrite(named)
        positional.append(.array(rewriter.places))
        flags.insert(.hasPlaces)
        try EncodedCall.check(dependencies: tasks.count)
        // In the actor's queue, a call that waits for a value would hold up all later ones.
        for task in tasks where await task.directValue() == nil {
            await task.session.lendingSlot { [entry = task.entry] in await entry.ended() }
        }
    }

    private var placeOfNextArgument: String {
        if flags.contains(.isAnswer) { return "the result of the closure" }
        return target == PythonReference.verbs ? "an operand" : "argument \(positional.count + 1)"
    }

    nonisolated(nonsending) private mutating func replace(
        _ owner: (any AnyObject & Sendable)?
    ) async throws -> Replacement {
        let content = (owner as? PythonPlaceholder)?.content
        switch content {
        case .built(let type, let parts): return .recipe(type, parts)
        case .function(let function):
            process.keep(function)
            closures.append(function)
            let parameters = function.parameters.map { NeutralValue($0) } ?? .null
            let names = NeutralValue.array(function.names.map { .string($0) })
            return .recipe("closure", [NeutralValue(function.number), parameters, names])
        case .object(let object), .instance(let object):
            if try await object.owningProcess() === process {
                objects.append(object)
                let (entry, path) = object.entryAndPath(in: process)
                return .recipe("object", [NeutralValue(entry)] + path.map { .string($0) })
            }
            if case .instance = content {
                throw IsthmusError.argumentNotEncodable(
                    path: "",
                    problem:
                        "an instance of a bound class lives in another interpreter: give it and its module "
                        + "the same `interpreter:`, or pass its `object` to send a copy")
            }
            tasks.append(try await object.submitCopy(for: .python))
        case nil where owner is AwaitedValue:
            if let value = owner as? AwaitedValue { tasks.append(try await value.put(for: .python)) }
        case nil:
            guard let task = owner as? TaskHandle else { throw IsthmusError.misplacedNode }
            tasks.append(try await task.dependency())
        }
        return .dependency(tasks.count - 1)
    }

    /// - Parameter number: names the call, and the entry of its result.
    func encoding(number: Int, released: [Int], lookups: [PythonLookup]) throws(IsthmusError)
        -> NeutralEncoding
    {
        // Python reads one string of bytes faster than several numbers.
        var head = ByteWriter(capacity: 8 * (6 + 4 * lookups.count + released.count))
        head.numbers([number, flags.rawValue, target, openBlock?.number ?? 0, caller, lookups.count])
        var all: [NeutralValue] = []
        for lookup in lookups {
            let owner = lookup.owner.entryAndPath(in: process).0
            head.numbers([lookup.number, owner, lookup.block, lookup.caller])
            all.append(.string(lookup.name))
        }
        head.numbers(released)
        for name in path { all.append(.string(name)) }
        let names = all.count == 1 ? all[0] : .array(all)
        let call = NeutralValue.call([.bytes(head.bytes), names] + positional, named)
        do {
            return try NeutralEncoding(payload: call)
        } catch {
            throw .limit("the arguments cannot be sent: \(error)")
        }
    }

    /// Replaces placeholders, and notes where the recipes are, inner ones first. So Python need not search
    /// the arguments, and cannot mistake data for a recipe.
    private struct Rewriter {
        var replacements: [Replacement] = []
        var places: [NeutralValue] = []
        var place: [NeutralValue] = []

        mutating func rewrite(_ elements: [NeutralValue]) -> [NeutralValue] {
            elements.enumerated().map { rewrite($1, at: .int(Int64($0))) }
        }

        mutating func rewrite(_ pairs: [NeutralPair]) -> [NeutralPair] {
            pairs.map { NeutralPair($0.key, rewrite($0.value, at: $0.key)) }
        }

        private mutating func rewrite(_ value: NeutralValue, at key: NeutralValue) -> NeutralValue {
            place.append(key)
            defer { place.removeLast() }
            if case .array(let elements) = value { return .array(rewrite(elements)) }
            if case .map(let pairs) = value { return .map(rewrite(pairs)) }
            guard case .dependency(let index) = value else { return value }
            switch replacements[Int(index)] {
            case .dependency(let index): return .dependency(UInt32(index))
            case .recipe(let type, let parts):
                let recipe = rewrite([.string(type)] + parts)
                places.append(.array(place))
                return .array(recipe)
            }
        }
    }
}
