import Wire

extension ActorRegistration {
    /// Registers a method whose items its caller reads as they come, with `RemoteActor.stream`.
    ///
    /// The call lasts until the sequence has ended, so an actor without `concurrency` takes no other.
    ///
    /// - Parameter body: gets the actor and any number of arguments, and returns an `AsyncSequence`.
    public mutating func stream<each Argument: Decodable & Sendable, Items: AsyncSequence & Sendable>(
        _ name: String, parameters: [String]? = nil, documentation: String? = nil,
        _ body: @escaping @Sendable (isolated Instance, repeat each Argument) async throws -> Items
    ) where Items.AsyncIterator: SendableMetatype, Items.Element: Encodable {
        let signature = Signature(
            .stream, "\(self.name).\(name)", parameters, documentation,
            takes: Signature.list(repeat (each Argument).self), returns: Items.Element.self)
        let reading = ArgumentList(signature: signature)
        addMethod(name, signature) { instance, values in
            let (ticket, values) = try StreamProducer.split(values, signature.name)
            let arguments = try reading.read(values, as: repeat (each Argument).self)
            var producer = try await StreamProducer(signature.name, ticket)
            try await producer.run(try await body(instance, repeat each arguments))
            return .null
        }
    }
}

extension RemoteActor {
    /// Calls a method that is a Python generator, or was registered with `ActorRegistration.stream`.
    ///
    /// See `call` and `Client.stream`. If the actor has `repeatsCalls`, the stream resumes after a restart,
    /// unless `resumes` is false.
    nonisolated(nonsending) public func stream<each Argument: Encodable, Item: Decodable & Sendable>(
        _ method: String, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:], as type: Item.Type = Item.self,
        resumes: Bool? = nil, options: TaskOptions = TaskOptions()
    ) async throws -> RemoteStream<Item> {
        var listed: [any Encodable] = []
        for argument in repeat each arguments { listed.append(argument) }
        return try await startStream(method, listed, keywords, resumes: resumes, options: options)
    }

    nonisolated(nonsending) func startStream<Item: Decodable & Sendable>(
        _ method: String, _ arguments: [any Encodable], _ keywords: [String: any Encodable & Sendable],
        resumes: Bool?, options: TaskOptions
    ) async throws -> RemoteStream<Item> {
        var options = options
        if case .whole(let pool)? = pool { options = pool.members.dispatcher.withDefaults(options) }
        let (submission, client) = (try submission(of: method, options), try await client)
        return try await client.startStream(
            submission.function, [method] + arguments, keywords,
            resumes: resumes ?? submission.options.isIdempotent, options: submission.options
        ) { checked, call in
            guard case .whole(let pool)? = pool else {
                return try await submit(checked, call.encoding, try call.tasks(), through: client.lease)
            }
            let dispatcher = pool.members.dispatcher
            guard dispatcher.serving?.batching[method] == nil else {
                throw IsthmusError.invalidOptions("\(method) takes batches, so it cannot be read as a stream")
            }
            return try await dispatcher.submit(
                CallKind(method, options, checked, batchSize: nil), PoolArguments(call))
        }
    }
}
