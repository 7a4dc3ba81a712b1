internal import ArgumentParser
internal import LocalCluster
internal import Posix

/// `isthmus simulate`. The simulator is an executable of its own, so that a cluster neither waits for its
/// build nor loads its code.
struct Simulate: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Test the scheduler against reproducible simulated failures.",
        discussion: "`isthmus simulate --help` lists the options.")

    @Argument(parsing: .captureForPassthrough, help: "Passed on to isthmus-simulator.")
    var options: [String] = []

    func run() throws {
        let own = try executablePath()
        let simulator = own[..<(own.lastIndex(of: "/") ?? own.startIndex)] + "/isthmus-simulator"
        guard isExecutable(String(simulator)) else {
            throw CommandFailure(
                "there is no isthmus-simulator beside the running binary (\(simulator)); `make build` in the "
                    + "repository builds it")
        }
        try replaceProcess([String(simulator)] + options)
    }
}
