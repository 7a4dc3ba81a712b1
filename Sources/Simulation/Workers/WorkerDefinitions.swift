// The definitions that a worker has received for its sessions, and forwards to its executors.

import TaskModel
import WorkerCore

/// The definitions at the places of the core's `Definitions`. In production, these are bytes.
struct DefinitionNames {
    fileprivate var functions: [Int: Definition] = [:]
    /// The initializers, by the place of their session.
    fileprivate var setups: [Int: [Definition]] = [:]
}

extension WorkerNode {
    func place(of function: Definition) -> Int {
        definitions.place(of: function.number, in: function.session) { core.addFunction() }
    }

    func define(_ function: Definition) {
        let place = place(of: function)
        definitions.define(place)
        names.functions[place] = function
    }

    func addSetup(_ function: Definition) {
        let place = place(of: function)
        let session = definitions.session(function.session)
        definitions.addSetup(calling: place, session: session)
        names.setups[session, default: []].append(function)
    }

    /// The request that provides what an executor lacks; nil if the worker has not received the definition.
    func request(for need: Definitions.Need) -> ExecutorRequest? {
        switch need {
        case .function(let place): names.functions[place].map { .define($0) }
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
            case .functionGone(let place):
                names.functions[place] = nil
                absorb(.functionRemoved(FunctionIndex(UInt32(place))), localNow)
            case .sessionGone(let place):
                names.setups[place] = nil
            }
        }
    }
}
