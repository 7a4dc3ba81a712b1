// The functions of clients. Each is defined once, and sent to each worker once. After the client has
// forgotten it, it is removed with its last task.

import SchedulerCore
import SessionTransport
import TaskModel
import Wire

extension SchedulerLoop {
    /// The client's function with this number. Number 0 is the unnamed function of all tasks whose arguments
    /// carry the callable.
    mutating func function(
        _ number: UInt32, _ kind: ExecutorKind, of client: ClientPeer
    ) throws(WireError) -> FunctionKey {
        if number == client.lastFunctionNumber, functions[client.lastFunction].kind == kind {
            return client.lastFunction
        }
        if number == 0 {
            guard kind == .python else {
                throw WireError("function 0 is for Python; define the function first")
            }
            if let callable = client.callable { return callable }
            let key = try insert(number, .python, nil, named: "", pickled: true, of: client)
            client.callable = key
            return key
        }
        guard let key = client.functions[number] else { throw WireError("function \(number) is not defined") }
        guard functions[key].kind == kind else {
            throw WireError("function \(number) is of kind \(functions[key].kind), the task says \(kind)")
        }
        client.lastFunctionNumber = number
        client.lastFunction = key
        return key
    }

    mutating func define(
        _ definition: FunctionDefinition, _ record: Record, _ bytes: RawSpan, of frame: ReceivedFrame,
        from client: ClientPeer
    ) throws(WireError) {
        let number = definition.function
        guard number != 0, number < Limits.reservedFunctionsStart else {
            throw WireError("function \(number) is reserved")
        }
        if let known = client.functions[number] ?? client.forgottenFunctions[number] {
            // A client that returns to a restarted scheduler repeats its definitions.
            guard functions[known].definition?.isEqual(to: StoredRecord(record, of: frame)) == true else {
                throw WireError("function \(number) is defined already")
            }
            client.functions[number] = known
            client.forgottenFunctions[number] = nil
            functions[known].isForgotten = false
            return
        }
        // A snapshot defines the forgotten functions too, and forgets them after their tasks.
        guard client.functions.count < Limits.functionsPerSessionMax || leadership.role == .standby else {
            throw WireError(
                "more than \(Limits.functionsPerSessionMax) functions at once; forget some of them")
        }
        guard !definition.definition.form.isReference else {
            throw WireError("a client does not send references")
        }
        let stored = StoredRecord(record, of: frame)
        var (name, isChunked) = ("", false)
        if definition.definition.codec == .neutral {
            (name, isChunked) = try Self.functionName(definition.definition, bytes, record, of: frame)
        } else if definition.definition.codec == .pickle, definition.definition.form == .inline {
            name = PickledName.read(bytes.extracting(definition.definition.inline)) ?? ""
        }
        client.functions[number] = try insert(
            number, definition.kind, stored, named: name, pickled: definition.definition.codec == .pickle,
            isChunked: isChunked, of: client)
    }

    mutating func forgetFunction(_ number: UInt32, of client: ClientPeer) {
        guard let key = client.functions[number] else { return }
        // An initializer uses it, so workers that join later need it as well.
        if client.setups.contains(where: { $0.function == key }) { return }
        client.functions[number] = nil
        if client.lastFunctionNumber == number { client.lastFunctionNumber = .max }
        functions[key].isForgotten = true
        if functions[key].tasks == 0 { dropFunction(key) } else { client.forgottenFunctions[number] = key }
    }

    /// Removes the reference of a task that will not be assigned again.
    mutating func releaseFunction(_ key: FunctionKey) {
        functions[key].tasks -= 1
        if functions[key].isForgotten, functions[key].tasks == 0 { dropFunction(key) }
    }

    /// Removes a function that will not be called again, and tells the workers to forget it. Its number is
    /// not reused immediately.
    mutating func dropFunction(_ key: FunctionKey) {
        let entry = functions[key]
        if entry.number != 0, let client = peers.client(entry.client), !client.isClosed {
            client.forgottenFunctions[entry.number] = nil
            for worker in peers.allWorkers() where entry.knownBy.contains(worker.handle) {
                worker.link.beginRecord(.forgetWorkerFunction)
                worker.link.writer.uint64(client.about.session.rawValue)
                worker.link.writer.uint32(entry.number)
                worker.link.endRecord()
            }
        }
        if entry.kind == .swift, let id = entry.whenNeutral { requirements.release(id) }
        functions.remove(key)
        absorb(.functionForgotten(key))
    }

    /// The function of a task that no worker runs, and what a worker needs to convert its value.
    mutating func standInFunction(of client: ClientPeer) throws(WireError) -> (FunctionKey, RequirementID) {
        let key = try function(0, .python, of: client)
        if let requirement = functions[key].whenPickled { return (key, requirement) }
        return (key, try intern(.anyPython))
    }

    /// The session's function that converts a pickled value to neutral form.
    mutating func conversion(of client: ClientPeer) -> FunctionKey {
        if let conversion = client.conversion { return conversion }
        let key = functions.insert(
            FunctionEntry(
                client: client.handle, number: ConversionFunction.number, kind: .python, definition: nil,
                whenPickled: nil, whenNeutral: nil),
            name: ConversionFunction.name)
        client.conversion = key
        return key
    }

    private mutating func insert(
        _ number: UInt32, _ kind: ExecutorKind, _ definition: StoredRecord?, named name: String,
        pickled: Bool, isChunked: Bool = false, of client: ClientPeer
    ) throws(WireError) -> FunctionKey {
        var whenPickled: RequirementID?
        var whenNeutral: RequirementID?
        switch kind {
        case .python:
            if let python = client.about.python { whenPickled = try intern(.pickle(python: python)) }
            whenNeutral = pickled ? whenPickled : try intern(.anyPython)
            // Function 0 has no definition, so its arguments must carry the callable.
            if number == 0 { whenNeutral = nil }
        case .swift:
            whenNeutral = requirements.retain(swift: name)
            if whenNeutral == nil { throw Self.tooManyRequirements }
        case .command:
            whenNeutral = try intern(.command)
        }
        return functions.insert(
            FunctionEntry(
                client: client.handle, number: number, kind: kind, definition: definition,
                whenPickled: whenPickled,
                whenNeutral: whenNeutral),
            name: isChunked ? "map(\(name))" : name)
    }

    private mutating func intern(_ requirement: Requirement) throws(WireError) -> RequirementID {
        guard let id = requirements.id(of: requirement) else { throw Self.tooManyRequirements }
        return id
    }

    private static var tooManyRequirements: WireError {
        WireError("more than \(Limits.requirementsMax) different functions and Pythons are named")
    }

    /// The import path or registered name of a function, or the name that is sent with its source text.
    private static func functionName(
        _ payload: PayloadView, _ bytes: RawSpan, _ record: Record, of frame: ReceivedFrame
    ) throws(WireError) -> (name: String, isChunked: Bool) {
        let value: NeutralValue
        do throws(NeutralError) {
            if payload.form == .attached {
                value = try frame.withBytes(of: 1 + record.firstAttachment) {
                    (bytes: RawSpan) throws(NeutralError) in
                    try NeutralValue(decoding: bytes)
                }
            } else {
                value = try NeutralValue(decoding: bytes.extracting(payload.inline))
            }
        } catch {
            throw WireError("a function's definition is not a neutral value: \(error)")
        }
        switch value {
        case .string(let name):
            return (name, false)
        case .map(let pairs):
            if case .string(let name) = pairs.first(where: { $0.key == .string("name") })?.value {
                return (name, value["chunks"] == .bool(true))
            }
            throw WireError("a function's source has no name")
        case .null, .bool, .int, .unsigned, .float, .bytes, .array, .ndArray, .uuid, .decimal, .instant,
            .dependency:
            throw WireError("a function's definition must be a name, or a map of source and name")
        }
    }
}

/// The built-in function that unpickles a value and returns it in neutral form.
enum ConversionFunction {
    /// Clients cannot define a function with this number.
    static let number = UInt32.max
    static let name = "convert"
    static let digest = Array("isthmus:convert1".utf8)
    /// `[dependency 0]` in neutral form: MessagePack extension type 2 with a u32.
    static let arguments: [UInt8] = [0x91, 0xd6, 0x02, 0, 0, 0, 0]
}
