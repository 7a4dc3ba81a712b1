// The definitions that a worker has received for its sessions, and forwards to its executors.

import TaskModel
import WorkerCore

/// The definitions in the rows of the core's `Definitions`. In production, these are bytes.
struct DefinitionNames {
    fileprivate var functions: [FunctionRow: Definition] = [:]
    /// The initializers, by the row of their session.
    fileprivate var setups: [SessionRow: [Definition]] = [:]
}

extension WorkerNode {
    func row(of function: Definition) -> FunctionRow {
        definitions.row(of: function.number, in: function.session) { core.addFunction() }
    }

    func define(_ function: Definition) {
        let row = row(of: function)
        definitions.define(row)
        names.functions[row] = function
    }

    func addSetup(_ function: Definition) {
        let row = row(of: function)
        let session = definitions.session(function.session)
        definitions.addSetup(calling: row, session: session)
        names.setups[session, default: []].append(function)
    }

    /// The request that provides what an executor lacks; nil if the worker has not received the definition.
    func request(for need: Definitions.Need) -> ExecutorRequest? {
        switch need {
        case .function(let row): names.functions[row].map { .define($0) }
        case .setup(let session, let number): names.setups[session].map { .setUp($0[number]) }
        }
    }

    func forwardRemovals() {
        var removals: [Definitions.Removal] = []
        definitions.takeRemovals(into: &removals)
        for gone in removals {
            switch gone {
            case .forgetFunction(let session, let number, let executor):
                executors[executor.int].write(.forgetFunction(Definition(session: session, number: number)))
            case .forgetSession(let session, let executor):
                executors[executor.int].write(.forgetSession(session))
            case .functionGone(let row):
                names.functions[row] = nil
                absorb(.functionRemoved(row), localNow)
            case .sessionGone(let row):
                names.setups[row] = nil
            }
        }
    }
}
