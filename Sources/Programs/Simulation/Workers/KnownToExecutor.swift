import TaskModel

/// The definitions that the process of an executor has received. It cannot run a task without them.
struct KnownToExecutor {
    private var functions: [Definition: UInt32] = [:]
    private var setUp: Set<Definition> = []

    var isEmpty: Bool { functions.isEmpty && setUp.isEmpty }

    /// - Returns: why this request must not be written to an executor; nil if it is valid.
    mutating func take(_ request: ExecutorRequest) -> String? {
        switch request {
        case .define(let function): functions[function] = function.version
        case .setUp(let function):
            if functions[function] == nil {
                return "an executor has to run an initializer that was never defined there"
            }
            if !setUp.insert(function).inserted { return "an executor runs an initializer twice" }
        case .forgetFunction(let function): functions[function] = nil
        case .forgetSession(let session):
            for function in setUp where function.session == session { setUp.remove(function) }
            for function in functions.keys where function.session == session { functions[function] = nil }
        case .run, .retract, .stop: break
        }
        return nil
    }

    /// Describes the definition that is missing; nil if the executor has everything.
    func lacks(for assignment: Assignment, initializers: Int) -> String? {
        let session = assignment.attempt.task.session
        let function = Definition(session: session, number: assignment.spec.function)
        guard let version = functions[function] else { return "its function was never defined there" }
        if version < assignment.version { return "its function was defined again, but not there" }
        for number in 0..<initializers {
            let initializer = Definition(session: session, number: Workload.initializer + UInt32(number))
            if !setUp.contains(initializer) { return "initializer \(number + 1) has not run there" }
        }
        return nil
    }
}

extension ExecutorRequest {
    /// The attempt, if this is a request to run one.
    var attempt: AttemptID? {
        switch self {
        case .run(let assignment, _): assignment.attempt
        case .define, .setUp, .forgetFunction, .forgetSession, .retract, .stop: nil
        }
    }

    /// The seat of this attempt.
    var seat: Int? {
        switch self {
        case .run(_, let seat): seat
        case .define, .setUp, .forgetFunction, .forgetSession, .retract, .stop: nil
        }
    }
}
