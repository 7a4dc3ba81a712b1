package import TaskModel

/// Defines a function. A client sends it once per session, and submissions refer to it by its number.
package struct FunctionDefinition: Hashable, Sendable {
    package let function: UInt32
    package let kind: ExecutorKind
    package let digest: [UInt8]
    package let definition: PayloadView

    package static let digestBytes = 16

    @_lifetime(body: copy body)
    package init(decoding body: inout ByteReader) throws(WireError) {
        function = try body.uint32("function")
        kind = try body.executorKind()
        try body.skip(3, "zero")
        let range = try body.range(Self.digestBytes, "digest")
        digest = body.bytes.copied(range)
        definition = try body.payload()
    }
}

/// One task, as submitted by its client.
package struct Submission: Hashable, Sendable, BitwiseCopyable {
    package let sequence: UInt64
    /// 0 if the arguments contain the callable.
    package let function: UInt32
    /// 0 for the default options.
    package let options: UInt32
    package let kind: ExecutorKind
    package let isRepeated: Bool
    package let isDirect: Bool
    package let parent: TaskID?
    package let dependencies: Int
    /// The offset of the sequence numbers of the dependencies, which take 8 bytes each.
    package let dependenciesStart: Int
    package let arguments: PayloadView

    /// Where the number of the function is in the body.
    package static let functionOffset = 8

    package static let hasParent: UInt8 = 1
    /// The flag of `put`: the payload is not a list of arguments, but the value of the task.
    package static let isValue: UInt8 = 2
    /// The payload only contains the sizes of its parts. The scheduler reads them with `transfer` records.
    package static let isUploaded: UInt8 = 4
    /// The payload names a task of a batch, whose outcome becomes that of this task.
    package static let isAttached: UInt8 = 8
    /// It was sent to an earlier scheduler, which may have started the task without storing it.
    package static let isRepeated: UInt8 = 16
    /// The client would like to make such calls of the actor directly.
    package static let asksForDirect: UInt8 = 32
    /// The client has sent this call to the executor, and will pass on its answer.
    package static let isDirect: UInt8 = 64
    /// Beside one of these two: the call is the batch of a pool, with `DirectLimits.batch`.
    package static let isPoolBatch: UInt8 = 128

    @_lifetime(body: copy body)
    package init(decoding body: inout ByteReader, flags: UInt8) throws(WireError) {
        sequence = try body.uint64("sequence")
        function = try body.uint32("function")
        options = try body.uint32("options")
        dependencies = Int(try body.uint32("number of dependencies"))
        kind = try body.executorKind()
        try body.skip(3, "zero")
        guard dependencies <= Limits.dependenciesPerTaskMax else {
            throw WireError("\(dependencies) dependencies, at most \(Limits.dependenciesPerTaskMax)")
        }
        isRepeated = flags & Self.isRepeated != 0
        isDirect = flags & Self.isDirect != 0
        if flags & Self.hasParent != 0 {
            let session = SessionID(try body.uint64("parent session"))
            parent = TaskID(session: session, sequence: try body.uint64("parent sequence"))
        } else {
            parent = nil
        }
        dependenciesStart = try body.range(dependencies * 8, "dependencies").lowerBound
        arguments = try body.payload()
    }
}

extension ByteWriter {
    /// Writes the part of a `submit` record that precedes the arguments.
    package mutating func submissionHead(
        sequence: UInt64, function: UInt32, options: UInt32, kind: ExecutorKind, parent: TaskID?,
        dependencies: [UInt64]
    ) {
        uint64(sequence)
        uint32(function)
        uint32(options)
        uint32(UInt32(dependencies.count))
        uint8(kind.rawValue)
        uint8(0)
        uint16(0)
        if let parent {
            uint64(parent.session.rawValue)
            uint64(parent.sequence)
        }
        for dependency in dependencies { uint64(dependency) }
    }

    /// Writes the part of a `defineFunction` record that precedes the definition.
    package mutating func functionHead(function: UInt32, kind: ExecutorKind, digest: [UInt8]) {
        uint32(function)
        uint8(kind.rawValue)
        uint8(0)
        uint16(0)
        raw(digest)
    }
}

/// One attempt, as the scheduler sends it to a worker, and the worker to an executor.
package struct Assignment: Hashable, Sendable, BitwiseCopyable {
    package var attempt: AttemptID
    package var function: UInt32
    package var kind: ExecutorKind
    package var resultCodec: Codec
    package var mode: ExecutionMode
    /// Attempts with a larger rank go first while they wait for an executor of the worker.
    package var rank: Int8
    /// 0 for no timeout.
    package var timeoutMilliseconds: UInt32
    package var graceMilliseconds: UInt32
    package var dependencies: Int
    /// The devices of the worker that are assigned to the attempt, as a bit set; 0 for none.
    package var devices: UInt64
    /// The thousandths of its device that the attempt asks for; nil unless it asks for a part of one.
    package var deviceShare: UInt16?
    /// Whether the attempt needs resources that a free slot does not guarantee: it takes more than a slot and
    /// one cpu, or the worker has fewer cpus than slots.
    package var isCounted: Bool
    /// The attempt that this one follows in the same executor, which passes on the value.
    package var predecessor: Predecessor?
    /// For a host, how many guests it runs at once.
    package var concurrency: UInt32 = 1
    /// For an actor that keeps its code, the option `actor_code`.
    package var actorCode: UInt32?
    /// For a guest, the attempt in whose executor it runs.
    package var host: AttemptID?
    /// The offset of the payloads: first the arguments, then one payload per dependency.
    package var payloadsStart: Int

    package static let hasDevices: UInt8 = 1
    package static let isCounted: UInt8 = 2
    package static let hasPredecessor: UInt8 = 4

    /// The attempt in front of a follower in a chain.
    package struct Predecessor: Hashable, Sendable, BitwiseCopyable {
        package var attempt: AttemptID
        /// The index of the dependency whose value the predecessor produces. Its payload is empty.
        package var dependency: Int

        package init(attempt: AttemptID, dependency: Int) {
            self.attempt = attempt
            self.dependency = dependency
        }
    }

    /// The flags of the `assign` record.
    package var flags: UInt8 {
        (devices == 0 ? 0 : Self.hasDevices) | (isCounted ? Self.isCounted : 0)
            | (predecessor == nil ? 0 : Self.hasPredecessor)
    }

    package init(
        attempt: AttemptID, function: UInt32, kind: ExecutorKind, resultCodec: Codec, mode: ExecutionMode,
        rank: Int8 = 0, timeoutMilliseconds: UInt32, graceMilliseconds: UInt32, dependencies: Int,
        devices: UInt64 = 0, isCounted: Bool = false, predecessor: Predecessor? = nil
    ) {
        self.predecessor = predecessor
        self.devices = devices
        self.isCounted = isCounted
        self.rank = rank
        self.attempt = attempt
        self.function = function
        self.kind = kind
        self.resultCodec = resultCodec
        self.mode = mode
        self.timeoutMilliseconds = timeoutMilliseconds
        self.graceMilliseconds = graceMilliseconds
        self.dependencies = dependencies
        payloadsStart = 0
    }

    @_lifetime(body: copy body)
    package init(decoding body: inout ByteReader, flags: UInt8) throws(WireError) {
        let session = SessionID(try body.uint64("session"))
        let sequence = try body.uint64("sequence")
        let number = try body.uint32("attempt")
        attempt = AttemptID(task: TaskID(session: session, sequence: sequence), number: number)
        function = try body.uint32("function")
        kind = try body.executorKind()
        resultCodec = try body.codec()
        let rawMode = try body.uint8("mode")
        guard let mode = ExecutionMode(rawValue: rawMode) else { throw WireError("unknown mode \(rawMode)") }
        self.mode = mode
        rank = Int8(bitPattern: try body.uint8("rank"))
        timeoutMilliseconds = try body.uint32("timeout")
        graceMilliseconds = try body.uint32("grace")
        dependencies = Int(try body.uint32("number of dependencies"))
        guard dependencies <= Limits.dependenciesPerTaskMax else {
            throw WireError("\(dependencies) dependencies, at most \(Limits.dependenciesPerTaskMax)")
        }
        isCounted = flags & Self.isCounted != 0
        devices = 0
        if flags & Self.hasDevices != 0 {
            devices = try body.uint64("devices")
            guard devices != 0 else { throw WireError("an attempt with devices names none") }
            let share = try body.uint32("share of the device")
            guard share < 1_000 else { throw WireError("\(share) thousandths are no part of a device") }
            deviceShare = share == 0 ? nil : UInt16(share)
        }
        predecessor = nil
        if flags & Self.hasPredecessor != 0 {
            let task = TaskID(session: session, sequence: try body.uint64("followed sequence"))
            let attempt = AttemptID(task: task, number: try body.uint32("followed attempt"))
            let dependency = Int(try body.uint32("handed on dependency"))
            guard dependency < dependencies else {
                throw WireError("dependency \(dependency) of \(dependencies) is handed on")
            }
            predecessor = Predecessor(attempt: attempt, dependency: dependency)
        }
        if mode.isHost {
            concurrency = try body.uint32("concurrency")
            guard (1...Limits.concurrencyMax).contains(concurrency) else {
                throw WireError("a host for \(concurrency) guests")
            }
            if mode == .actorHost {
                let hasCode = try body.uint32("whether the actor keeps its code") != 0
                let code = try body.uint32("code of the actor")
                actorCode = hasCode ? code : nil
            }
        } else if mode == .guest {
            let session = SessionID(try body.uint64("session of the host"))
            let task = TaskID(session: session, sequence: try body.uint64("sequence of the host"))
            host = AttemptID(task: task, number: try body.uint32("attempt of the host"))
        }
        payloadsStart = body.offset
    }
}

extension ByteWriter {
    /// Writes the part of an `assign` record that precedes the payloads. The record must have
    /// `assignment.flags`.
    package mutating func assignmentHead(_ assignment: Assignment) {
        let fields = (
            assignment.attempt.task.session.rawValue, assignment.attempt.task.sequence,
            assignment.attempt.number, assignment.function, assignment.kind.rawValue,
            assignment.resultCodec.rawValue, assignment.mode.rawValue, UInt8(bitPattern: assignment.rank),
            assignment.timeoutMilliseconds, assignment.graceMilliseconds, UInt32(assignment.dependencies)
        )
        packed(fields)
        if assignment.devices != 0 {
            uint64(assignment.devices)
            uint32(UInt32(assignment.deviceShare ?? 0))
        }
        if let predecessor = assignment.predecessor {
            uint64(predecessor.attempt.task.sequence)
            uint32(predecessor.attempt.number)
            uint32(UInt32(predecessor.dependency))
        }
        if assignment.mode.isHost { uint32(assignment.concurrency) }
        if assignment.mode == .actorHost {
            uint32(assignment.actorCode == nil ? 0 : 1)
            uint32(assignment.actorCode ?? 0)
        }
        if let host = assignment.host {
            uint64(host.task.session.rawValue)
            uint64(host.task.sequence)
            uint32(host.number)
        }
    }
}

extension ByteReader {
    @_lifetime(self: copy self)
    package mutating func executorKind() throws(WireError) -> ExecutorKind {
        let rawKind = try uint8("kind")
        guard let kind = ExecutorKind(rawValue: rawKind) else { throw WireError("unknown kind \(rawKind)") }
        return kind
    }

    @_lifetime(self: copy self)
    package mutating func codec() throws(WireError) -> Codec {
        let rawCodec = try uint8("codec")
        guard let codec = Codec(rawValue: rawCodec) else { throw WireError("unknown codec \(rawCodec)") }
        return codec
    }

    /// Reads an attempt as it is stored in lists, in 24 bytes.
    @_lifetime(self: copy self)
    package mutating func attempt() throws(WireError) -> AttemptID {
        let session = SessionID(try uint64("session"))
        let sequence = try uint64("sequence")
        let number = try uint32("attempt")
        try skip(4, "zero")
        return AttemptID(task: TaskID(session: session, sequence: sequence), number: number)
    }

    /// Reads a list of attempts (`started`, `returned`, `retract`, `stop`).
    @_lifetime(self: copy self)
    package mutating func attempts() throws(WireError) -> [AttemptID] {
        let count = Int(try uint32("number of attempts"))
        try skip(4, "zero")
        guard remaining >= count * 24 else { throw WireError("\(count) attempts in \(remaining) bytes") }
        var attempts: [AttemptID] = []
        attempts.reserveCapacity(count)
        for _ in 0..<count { attempts.append(try attempt()) }
        return attempts
    }
}

extension ByteWriter {
    package mutating func attempt(_ attempt: AttemptID) {
        uint64(attempt.task.session.rawValue)
        uint64(attempt.task.sequence)
        uint32(attempt.number)
        uint32(0)
    }

    /// Writes a complete record that contains a list of attempts.
    package mutating func attemptsRecord(_ type: RecordType, _ attempts: [AttemptID]) {
        let body = beginRecord(type)
        uint32(UInt32(attempts.count))
        uint32(0)
        for attempt in attempts { self.attempt(attempt) }
        endRecord(body)
    }
}
