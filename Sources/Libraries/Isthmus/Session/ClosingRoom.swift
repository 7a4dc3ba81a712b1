// Keeps a shutdown going while object stores cannot spill.
//
// The shutdown waits for tasks that find no room for their results, and the program cannot release a value
// while it waits. So if a store is in trouble, the client releases the values that it has fetched or does
// not want. Otherwise they stay, because the program may still ask for one that was passed to another task.

import Posix

extension ClientSession {
    /// Runs until it is cancelled.
    func makeRoomWhileClosing() async {
        // The tasks that have not been released here; nil until a store is in trouble.
        var kept: [UInt64]?
        // The sleep only throws when this is cancelled.
        while (try? await Task.sleep(for: MapRoom.interval)) != nil {
            // If the session has ended, the shutdown ends too.
            if kept == nil, state.withLock({ $0.left.isSeen }),
                (try? await memory())?.contains(where: { !$0.trouble.isEmpty }) == true
            {
                kept = Array(1..<lastSubmitted + 1)
            }
            if let sequences = kept { kept = releaseEnded(sequences) }
        }
    }

    /// Returns the tasks that are unfinished, or whose values are on their way.
    private func releaseEnded(_ sequences: [UInt64]) -> [UInt64] {
        let (kept, mustWake) = state.withLock { state -> ([UInt64], Bool) in
            guard case .open = state.phase else { return ([], false) }
            var kept: [UInt64] = []
            for sequence in sequences {
                if state.entries[sequence] != nil || state.left.isAsked(sequence) {
                    kept.append(sequence)
                } else {
                    state.outbox.append(.release(sequence))
                }
            }
            return (kept, kept.count < sequences.count && state.mustWake())
        }
        if mustWake { wake.signal() }
        return kept
    }
}
