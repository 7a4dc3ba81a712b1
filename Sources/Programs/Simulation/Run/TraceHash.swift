import TaskModel

/// FNV-1a over 64-bit words, with an additional shift so that high bits affect low ones. Two runs that
/// differ in one event have different hashes.
struct TraceHash {
    private(set) var value: UInt64 = 0xcbf2_9ce4_8422_2325

    mutating func add(_ word: UInt64) {
        value = (value ^ word) &* 0x0000_0100_0000_01b3
        value ^= value >> 29
    }
}

extension SimulatedEvent {
    /// Adds the content of messages, in addition to their kind.
    func addContents(to hash: inout TraceHash) {
        switch self {
        case .arrival(let frame, _, _): for record in frame.records { record.add(to: &hash) }
        case .toExecutor(_, .run(let assignment, _)): assignment.add(to: &hash)
        case .fromExecutor(_, .finished(let report)): report.add(to: &hash)
        case _: return
        }
    }
}

extension Record {
    fileprivate func add(to hash: inout TraceHash) {
        switch self {
        case .submit(let submission):
            hash.add(1 << 56 ^ submission.sequence)
            for dependency in submission.dependencies { hash.add(dependency) }
        case .cancel(let sequence, let alsoRunning): hash.add((alsoRunning ? 2 : 3) << 56 ^ sequence)
        case .release(let first, let count): hash.add(4 << 56 ^ first << 24 ^ count)
        case .accepted(let upTo): hash.add(5 << 56 ^ upTo)
        case .outcome(let outcome):
            hash.add(6 << 56 ^ outcome.attempt.fingerprint)
            hash.add(UInt64(outcome.status.rawValue) << 8 ^ UInt64(outcome.reason.rawValue))
            hash.add(outcome.value?.bits ?? 0)
            hash.add(outcome.cause?.sequence ?? 0)
            hash.add(UInt64(outcome.choice.rawValue))
        case .started(let attempt): hash.add(7 << 56 ^ attempt.fingerprint)
        case .backends(let names): hash.add(25 << 56 ^ UInt64(names.count))
        case .function(let function): hash.add(8 << 56 ^ function.fingerprint)
        case .workerSetup(let function): hash.add(9 << 56 ^ function.fingerprint)
        case .forgetFunction(let function): hash.add(10 << 56 ^ function.fingerprint)
        case .assign(let assignment): assignment.add(to: &hash)
        case .retract(let attempt): hash.add(11 << 56 ^ attempt.fingerprint)
        case .stop(let attempt): hash.add(12 << 56 ^ attempt.fingerprint)
        case .forgetSession(let session): hash.add(13 << 56 ^ session.rawValue)
        case .drain: hash.add(14 << 56)
        case .value(let task, let token, let bytes):
            hash.add(15 << 56 ^ task.sequence ^ UInt64(bytes) << 24)
            hash.add(token.bits)
        case .forgetValues(let tasks): for task in tasks { hash.add(16 << 56 ^ task.sequence) }
        case .finished(let report): report.add(to: &hash)
        case .workerStarted(let attempt): hash.add(17 << 56 ^ attempt.fingerprint)
        case .returned(let attempt): hash.add(18 << 56 ^ attempt.fingerprint)
        case .draining: hash.add(19 << 56)
        case .blocked(let attempt, let awaited, let canRunInside):
            hash.add(20 << 56 ^ attempt.fingerprint ^ (awaited ?? 0) << 1 ^ (canRunInside ? 1 : 0))
        case .runInside(let assignment, let worker):
            hash.add(26 << 56 ^ worker.rawValue)
            assignment.add(to: &hash)
        case .resumed(let attempt): hash.add(21 << 56 ^ attempt.fingerprint)
        case .freeSlot(let attempt): hash.add(22 << 56 ^ attempt.fingerprint)
        case .skip(let sequence): hash.add(23 << 56 ^ sequence)
        case .expect(let sequence): hash.add(24 << 56 ^ sequence)
        case .want(let sequence): hash.add(26 << 56 ^ sequence)
        }
    }
}

extension Assignment {
    fileprivate func add(to hash: inout TraceHash) {
        hash.add(20 << 56 ^ attempt.fingerprint)
        hash.add(devices)
        hash.add(UInt64(bitPattern: Int64(rank)) << 8 ^ (isConversion ? 1 : 0) ^ (isCounted ? 2 : 0))
        hash.add(predecessor?.fingerprint ?? 0)
        for input in inputs {
            hash.add(input.value.bits)
            hash.add(input.reference?.sequence ?? 0)
        }
    }
}

extension Report {
    fileprivate func add(to hash: inout TraceHash) {
        hash.add(21 << 56 ^ attempt.fingerprint)
        hash.add(UInt64(status.rawValue) << 16 ^ UInt64(reason.rawValue) << 8 ^ (isHeld ? 1 : 0))
        hash.add(value?.bits ?? 0)
        hash.add(UInt64(bitPattern: ran.nanoseconds))
    }
}
