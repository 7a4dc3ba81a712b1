/// A first-in, first-out queue that keeps its capacity.
struct EventQueue<Event> {
    private var events: [Event?] = []
    private var first = 0

    /// How many places of taken events may accumulate at the front.
    private static var takenMax: Int { 1_024 }

    var isEmpty: Bool { first == events.count }

    mutating func append(_ event: Event) { events.append(event) }

    mutating func take() -> Event? {
        guard first < events.count else { return nil }
        let event = events[first]
        events[first] = nil
        first += 1
        if first == events.count {
            events.removeAll(keepingCapacity: true)
            first = 0
        } else if first > Self.takenMax && first > events.count / 2 {
            // A queue that is never empty must not grow forever.
            events.removeFirst(first)
            first = 0
        }
        return event
    }
}
