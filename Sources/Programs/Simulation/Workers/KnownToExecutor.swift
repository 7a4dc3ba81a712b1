import TaskModel
import Wire

/// A function of a session, by its number.
struct Definition: Hashable, BitwiseCopyable {
    let session: SessionID
    let number: UInt32
}

/// The definitions that the process of an executor has received. It cannot run a task without them.
struct KnownToExecutor {
    /// See `ClientFunction.identity`.
    private var functions: [Definition: UInt64] = [:]
    private var setUp: Set<Definition> = []

    var isEmpty: Bool { functions.isEmpty && setUp.isEmpty }

    mutating func take(_ record: ReceivedRecord) throws {
        let body = record.body
        let session = SessionID(body.number(at: 0))
        var function: Definition {
            Definition(session: session, number: UInt32(body.number(at: 8, bytes: 4)))
        }
        switch record.type {
        case .function: functions[function] = body.number(at: 16)
        case .workerSetup:
            guard functions[function] != nil else { throw WireError("an initializer was never defined") }
            guard setUp.insert(function).inserted else {
                throw WireError("an executor runs an initializer twice")
            }
        case .forgetWorkerFunction: functions[function] = nil
        case .forgetSession:
            setUp = setUp.filter { $0.session != session }
            functions = functions.filter { $0.key.session != session }
        case let type: throw WireError("an executor gets a record of type \(type)")
        }
    }

    func function(of attempt: Attempt) -> UInt64? {
        functions[Definition(session: attempt.id.task.session, number: attempt.head.function)]
    }

    func initializers(of session: SessionID) -> Int { setUp.count { $0.session == session } }
}
