// Decides whose sessions fill the room of `--results-sessions`, so that others keep their unread results.
//
// No single trait identifies a program. A server may have many processes, open a client for each request, or
// give each request a batch of its own, and a stored session may name neither its program nor its origin.
// So the traits narrow the sessions down one after the other, each to its most frequent values.

import SessionTransport
import Wire

/// Hashes of a session's program, its process, the client that has detached it, and the name of its batch.
typealias SessionTraits = SIMD4<Int>

extension Hello {
    var traits: SessionTraits {
        func text(_ name: String) -> String { fields[name]?.string ?? "" }
        let program = [text("user"), text("program")]
        let process = [text("host"), "\(fields["pid"]?.unsigned ?? 0)"]
        return SessionTraits(
            program.hashValue, process.hashValue, text("origin").hashValue, text("batch").hashValue)
    }
}

/// The sessions of whoever has left the most.
struct Crowd {
    /// The values that its members have, by the place of the trait.
    private var values: [Int: Set<Int>] = [:]

    /// - Parameter latest: it counts twice in the first narrowing, so that whoever adds sessions loses a tie.
    init(among sessions: [SessionTraits], latest: SessionTraits? = nil) {
        let places = 0..<SessionTraits.scalarCount
        let largestGroups = places.map { Self.counts(ofTrait: $0, in: sessions).values.max() ?? 0 }
        var members = sessions
        // The trait that the most sessions share says best who they are.
        for place in places.sorted(by: { largestGroups[$0] > largestGroups[$1] }) {
            var counts = Self.counts(ofTrait: place, in: members)
            if let latest, members.count == sessions.count { counts[latest[place], default: 0] += 1 }
            let frequent = Self.mostFrequent(counts)
            values[place] = frequent
            members.removeAll { !frequent.contains($0[place]) }
        }
    }

    func contains(_ session: SessionTraits) -> Bool {
        values.allSatisfy { $0.value.contains(session[$0.key]) }
    }

    func containsProgram(of session: SessionTraits) -> Bool { values[0]?.contains(session[0]) == true }

    private static func counts(ofTrait place: Int, in sessions: [SessionTraits]) -> [Int: Int] {
        Dictionary(sessions.lazy.map { ($0[place], 1) }, uniquingKeysWith: +)
    }

    /// The fewest values that cover more than half of the sessions, and all that are as frequent as these.
    private static func mostFrequent(_ counts: [Int: Int]) -> Set<Int> {
        let total = counts.values.reduce(0, +)
        var covered = 0
        for least in counts.values.sorted(by: >) {
            covered += least
            if 2 * covered > total { return Set(counts.filter { $0.value >= least }.keys) }
        }
        return []
    }
}
