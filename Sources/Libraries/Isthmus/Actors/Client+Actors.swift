import TaskModel
import Wire

extension Client {
    /// Creates an actor. Returns when the scheduler knows it; calls wait until its constructor has run. If
    /// that fails, its error is the cause of the failure of every call.
    ///
    /// The actor ends with this client, unless the options say otherwise. `shutdown` waits for its calls.
    ///
    /// - Parameters:
    ///   - constructor: a Python class, or `.swift(name)` for one of `TaskRegistry.registerActor`.
    ///   - arguments: those of the constructor, as for `submit`.
    ///   - keywords: keyword arguments, for Python classes and Swift actors that name their parameters.
    ///   - options: how to run the actor.
    /// - Throws: what `submit` throws; `IsthmusError.refused` if the name is in use.
    nonisolated(nonsending) public func actor<each Argument: Encodable>(
        _ constructor: TaskFunction, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:], options: ActorOptions = ActorOptions()
    ) async throws -> RemoteActor {
        var encoder = CallEncoder(constructor)
        for argument in repeat each arguments { try encoder.append(argument) }
        return try await createActor(constructor, try encoder.finish(keywords: keywords), options)
    }

    /// The living actor with this name or id; nil if there is none.
    ///
    /// - Throws: `ServiceError`, `IsthmusError.sessionLost` or `closed`, or `CancellationError`.
    public func findActor(_ name: String) async throws -> RemoteActor? {
        try await status(ofActor: name)?.actor
    }

    /// The living actors of all clients.
    ///
    /// - Throws: the same errors as `findActor`.
    public func actors() async throws -> [ActorStatus] {
        guard case .array(let rows) = try await ServiceEndpoint(self, "actors", nil).call("list").value else {
            return []
        }
        return try rows.map { try ActorStatus($0, client: self) }
    }

    func status(ofActor name: String) async throws -> ActorStatus? {
        let row = try await ServiceEndpoint(self, "actors", name).call("find").value
        return row == .null ? nil : try ActorStatus(row, client: self)
    }

    /// - Parameter code: what the actor starts with each time, in a fresh executor. Nil: the client's latest.
    func createActor(
        _ constructor: TaskFunction, _ call: EncodedCall, _ options: ActorOptions, code: ShippedCode? = nil
    ) async throws -> RemoteActor {
        let about = try ActorAbout(
            constructor, repeatsCalls: options.repeatsCalls, version: options.version, pool: options.pool)
        var ofHost = try options.ofHost(about, in: lease.session)
        ofHost.actorCode = code?.restart
        guard options.outlivesClient, !lease.session.isDetached else {
            let host = try await lease.submitHost(constructor, call, ofHost)
            let actor = RemoteActor(
                id: host.entry.id.description, about: about, boundClient: self, host: host)
            if !options.outlivesClient { SessionValueAttempt.current?.add(actor) }
            return actor
        }
        guard call.dependencies.isEmpty else {
            throw IsthmusError.argumentNotEncodable(
                path: "",
                problem: "an actor that outlives its client cannot need a task of that client for its "
                    + "constructor: await its value and pass that")
        }
        // The batch keeps no results, so it goes away with the actor.
        let keeper = try await detached(name: nil, discardResults: true, code: code)
        ofHost.actorCode = code.map { _ in 0 }
        do {
            let id = try await keeper.lease.submitHost(constructor, call, ofHost).entry.id
            await keeper.close()
            lease.session.warnIfHeldUp(id)
            return RemoteActor(id: id.description, about: about, boundClient: self)
        } catch {
            await keeper.close()
            throw error
        }
    }
}

extension SessionLease {
    func submitHost(
        _ constructor: TaskFunction, _ call: EncodedCall, _ options: TaskOptions
    ) async throws -> TaskHandle {
        let host = try await session.submit(
            constructor, options, call.encoding, dependencies: try call.tasks(), lease: self)
        defer { session.stopAwaiting(host.entry.id) }
        do {
            try await session.flush()
        } catch {
            // The caller gets no handle, so nobody else could end the actor.
            session.cancel(host.entry.id, running: true)
            throw error
        }
        if case .outcome(let outcome)? = host.entry.end, let error = outcome.error(of: host.entry),
            case .refused = error
        {
            throw error
        }
        session.warnIfHeldUp(host.entry.id)
        return host
    }
}

extension ClientSession {
    /// Undoes `stopAwaiting`. An outcome that has arrived in between stays lost.
    /// - Returns: false if the task is of an earlier session, or this one cannot have another task.
    func awaitAgain(_ entry: TaskEntry) -> Bool {
        state.withLock { state in
            guard entry.id.session == state.id, state.credit.takeNow(0) else { return false }
            state.entries[entry.id.sequence] = Unfinished(
                entry: entry, bytes: 0, place: GraphPlace(needs: []))
            return true
        }
    }

    /// Takes an accepted task out of the unfinished ones, so that `shutdown` does not wait for it and
    /// `cancelAll` spares it. Its outcome is ignored.
    func stopAwaiting(_ task: TaskID) {
        let drained = state.withLock { state -> [Waiter<Void>] in
            // A renewed session has another task under the same number.
            guard task.session == state.id, let unfinished = state.entries.removeValue(forKey: task.sequence)
            else { return [] }
            state.credit.giveBack(unfinished.bytes)
            return state.takeDrained()
        }
        for waiter in drained { waiter.give(()) }
    }
}
