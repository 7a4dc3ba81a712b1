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
    /// See `call` and `Client.stream`. `resumes` only counts if the actor's calls may be repeated.
    nonisolated(nonsending) public func stream<each Argument: Encodable, Item: Decodable & Sendable>(
        _ method: String, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:], as type: Item.Type = Item.self,
        resumes: Bool = false, options: TaskOptions = TaskOptions()
    ) async throws -> RemoteStream<Item> {
        let submission = try submission(of: method, options)
        var listed: [any Encodable] = [method]
        for argument in repeat each arguments { listed.append(argument) }
        return try await client.startStream(
            submission.function, listed, keywords, resumes: resumes, options: submission.options)
    }
}
