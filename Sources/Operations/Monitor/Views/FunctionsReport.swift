package struct FunctionsReport: Codable, Sendable {
    package struct Function: Codable, Sendable {
        package let name: String
        /// It stays the same while the function is listed, so a page can choose a colour by it.
        package let number: Int
        /// `running` is a part of `unfinished`. `retried` counts failed attempts that did not end their task.
        package let unfinished, running, succeeded, failed, cancelled, retried: Int
        package let tasksPerSecond: Double
        package let waitSeconds, runSeconds: Distribution?
    }

    /// Those that are at work come first, and then the newest.
    package let functions: [Function]

    init(_ ledger: TaskLedger) {
        let running = Dictionary(ledger.running.map { ($0.account.number, 1) }, uniquingKeysWith: +)
        let all = ledger.accounts.reversed().filter { !$0.isEmpty }.map {
            Function(
                name: $0.name, number: $0.number, unfinished: $0.unfinished, running: running[$0.number] ?? 0,
                succeeded: $0.succeeded, failed: $0.failed, cancelled: $0.cancelled, retried: $0.retried,
                tasksPerSecond: $0.rate, waitSeconds: Distribution($0.wait), runSeconds: Distribution($0.run))
        }
        func isAtWork(_ function: Function) -> Bool { function.unfinished > 0 || function.tasksPerSecond > 0 }
        functions = all.filter(isAtWork) + all.filter { !isAtWork($0) }
    }
}
