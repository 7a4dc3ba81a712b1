internal import Glibc
internal import Posix

/// Prints the seed of the simulation if a core traps, so that the run can be repeated.
enum SeedOnTrap {
    /// Safe: only the simulating thread writes it, and the signal handler reads it on the same thread, which
    /// has stopped at the trap.
    nonisolated(unsafe) static var current: UInt64 = 0

    static func install() {
        for number in [SIGILL, SIGTRAP] {
            signal(number) { number in
                StandardStream.error.write("isthmus: a core traps under seed \(unsafe SeedOnTrap.current)\n")
                signal(number, SIG_DFL)
                raise(number)
            }
        }
    }
}
