internal import ArgumentParser
internal import Glibc
internal import Posix

/// A run that breaks a promise, or whose trace cannot be written.
struct SimulationFailure: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

/// `isthmus-simulator`, which `isthmus simulate` starts. It has the exit codes of `isthmus`.
@main
enum Program {
    static func main() {
        _ = StandardStream.missing
        do {
            var command = try Simulate.parseAsRoot()
            try command.run()
        } catch let error as PosixError where error.code == EPIPE {
            // The reader has read enough, as in `| head`.
            exit(1)
        } catch {
            switch Simulate.exitCode(for: error) {
            case .success:
                StandardStream.output.write(Simulate.fullMessage(for: error) + "\n")
            case .validationFailure:
                StandardStream.error.write(Simulate.fullMessage(for: error) + "\n")
                exit(2)
            default:
                StandardStream.error.write("isthmus: \(error)\n")
                exit(1)
            }
        }
    }
}
