import FoundationEssentials
import TaskModel
import Wire

/// Lets other processes find the actors of a pool. They call the latest generation in which all actors have
/// answered a call, as `remote_pools.py` does.
struct PoolMember: Hashable, Sendable, Codable {
    let id: String
    /// It grows with each `replace`.
    let generation: Int
    let size: Int
}

/// What a caller has to know of an actor. The scheduler and handles carry it as JSON.
struct ActorAbout: Hashable, Sendable {
    private struct Fields: Decodable {
        var language: String
        var type: String
        var repeatCalls: Bool?
        /// Python's spelling. Both are in stored state.
        var repeatCallsOfPython: Bool?
        var hints: Bool?
        var version: String?
        var pool: PoolMember?

        enum CodingKeys: String, CodingKey {
            case language, type, hints, version, pool
            case repeatCalls = "repeat"
            case repeatCallsOfPython = "repeat_calls"
        }
    }

    /// As it was written, with the keys that only the Python client reads.
    let text: String
    let type: String
    let isSwift: Bool
    let repeatsCalls: Bool
    private let usesHints: Bool
    /// For a member of a pool with a name: the digest of what it was made from.
    let version: String?
    let pool: PoolMember?

    init(_ constructor: TaskFunction, repeatsCalls: Bool, version: String? = nil, pool: PoolMember? = nil)
        throws
    {
        guard constructor.kind == .swift || constructor.kind == .python else {
            throw IsthmusError.invalidFunction(
                "\(constructor) cannot be an actor: give a Python class, or a registered Swift actor")
        }
        (type, isSwift, self.repeatsCalls) = (constructor.shortName, constructor.kind == .swift, repeatsCalls)
        // Only the executor knows the methods.
        var fields: [String: DynamicValue] = [
            "language": .string(isSwift ? "swift" : "python"), "type": .string(type), "methods": .null,
            "repeat": .bool(repeatsCalls),
        ]
        usesHints = constructor.usesHints
        if usesHints { fields["hints"] = .bool(true) }
        self.version = version
        if let version { fields["version"] = .string(version) }
        self.pool = pool
        if let pool {
            fields["pool"] = try NeutralValue(encoding: pool).decoded(as: DynamicValue.self)
        }
        let encoder = JSONEncoder()
        // Equal actors then have equal options, of which a client has a limited number.
        encoder.outputFormatting = .sortedKeys
        text = String(decoding: try encoder.encode(fields), as: UTF8.self)
    }

    init(text: String) throws {
        let fields = try JSONDecoder().decode(Fields.self, from: Data(text.utf8))
        (self.text, usesHints) = (text, fields.hints ?? false)
        (type, isSwift) = (fields.type, fields.language == "swift")
        version = fields.version
        pool = fields.pool
        repeatsCalls = fields.repeatCalls ?? fields.repeatCallsOfPython ?? false
    }

    /// The function that takes the name of a method and its arguments.
    var dispatcher: TaskFunction {
        var function: TaskFunction = isSwift ? .swift(type) : .python("isthmus_bridge.tasks.actors:call")
        function.dispatchesWithHints = usesHints
        return function
    }
}
