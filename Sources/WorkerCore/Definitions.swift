// The functions and initializers that clients' sessions have defined, how many attempts still use them, and
// which executors know them.
//
// An executor identifies functions and sessions by the ids that clients gave them. The worker stores each
// one in a place of its own. A forgotten function or session stays in its place until no attempt needs it.
// Meanwhile, it may be defined again under the same id, in another place. This happens when the scheduler
// has lost contact with a worker, which then begins a new session and gets the same definitions again.
// Therefore the order of messages to an executor matters:
//
//     forget an id before it is defined again, and never afterwards
//
// Executors are only told what `needs` and `takeRemovals` return, and only these two update what an executor
// is believed to know. The server writes the result of `takeRemovals` before it lets the core decide, and
// again after it has performed the actions of a turn. Places are reused; a version distinguishes the
// definitions that were stored in the same place.

package import TaskModel

package struct Definitions: ~Copyable {
    struct Function {
        var version: UInt32
        var number: UInt32
        var session: Int
        var attempts = 0
        var isForgotten = false
        var isUsed = true
    }

    struct Session {
        var id: SessionID
        var version: UInt32
        /// The places of its functions, keyed by their number.
        var functions: [UInt32: Int] = [:]
        /// The initializers, which each executor runs once before its first attempt of the session, as
        /// places of functions.
        var setups: [Int] = []
        var attempts = 0
        /// No further attempts of this session will arrive.
        var isForgotten = false
        /// Whether executors were told to forget it.
        var isTold = false
        var isUsed = true
    }

    /// A definition that an executor lacks for its next attempt. It must be written before the attempt.
    package enum Need: Hashable, Sendable, BitwiseCopyable {
        case function(place: Int)
        /// An initializer of the session in this place, by its index.
        case setup(session: Int, Int)
    }

    /// Something that is no longer needed. Removals must be handled in this order.
    package enum Removal: Hashable, Sendable, BitwiseCopyable {
        case forgetFunction(SessionID, UInt32, tell: ExecutorIndex)
        case forgetSession(SessionID, tell: ExecutorIndex)
        /// The place is free and may get another function from now on.
        case functionGone(place: Int)
        case sessionGone(place: Int)
    }

    private(set) var functions: [Function] = []
    private(set) var sessions: [Session] = []
    private var known: [KnownDefinitions]
    private var places: [SessionID: Int] = [:]
    private var freeSessions: [Int] = []
    private var removals: [Removal] = []
    private var version: UInt32 = 0
    /// The last result of `place(of:in:)`, because consecutive attempts mostly call the same function.
    private var last: (session: SessionID, number: UInt32, place: Int)?

    package init(executors: Int) {
        known = [KnownDefinitions](repeating: KnownDefinitions(), count: executors)
    }

    private mutating func nextVersion() -> UInt32 {
        version &+= 1
        return version
    }

    /// The number of sessions that are stored.
    package var sessionCount: Int { sessions.count { $0.isUsed } }

    /// The sessions that the scheduler has not told this worker to forget.
    package var openSessions: [SessionID] { sessions.filter { $0.isUsed && !$0.isForgotten }.map(\.id) }

    // MARK: From the scheduler

    /// The place of a session, which is added if necessary.
    package mutating func session(_ id: SessionID) -> Int {
        if let place = places[id] { return place }
        // The session was forgotten and is defined again while attempts of the old one still exist. Tell
        // executors to forget it now; when the old attempts end, that would remove the new definitions.
        for old in sessions.indices where sessions[old].id == id && sessions[old].isUsed { tell(old) }
        let session = Session(id: id, version: nextVersion())
        let place: Int
        if let free = freeSessions.popLast() {
            place = free
            sessions[place] = session
        } else {
            place = sessions.count
            sessions.append(session)
        }
        places[id] = place
        return place
    }

    /// The place of a function, which is also its index in the core. If the function is new, `add` adds it
    /// to the core.
    package mutating func place(of number: UInt32, in id: SessionID, add: () -> FunctionIndex) -> Int {
        if let last, last.session == id, last.number == number { return last.place }
        let session = session(id)
        if let place = sessions[session].functions[number] {
            last = (id, number, place)
            return place
        }
        let place = Int(add().rawValue)
        let function = Function(version: nextVersion(), number: number, session: session)
        if place < functions.count { functions[place] = function } else { functions.append(function) }
        precondition(place < functions.count, "the core hands out places without gaps")
        sessions[session].functions[number] = place
        last = (id, number, place)
        return place
    }

    /// A definition arrived. If its number is reused, it replaces the older definition.
    package mutating func define(_ place: Int) {
        functions[place].version = nextVersion()
        functions[place].isForgotten = false
    }

    /// An initializer arrived that calls this function. It becomes the last initializer of the session.
    package mutating func addSetup(calling function: Int, session: Int) {
        sessions[session].setups.append(function)
    }

    /// No further attempts will use this function.
    package mutating func forget(_ number: UInt32, in id: SessionID) {
        guard let session = places[id], let place = sessions[session].functions[number] else { return }
        last = nil
        functions[place].isForgotten = true
        drop(place)
    }

    /// No further attempts of this session will arrive. Its functions are removed with its last attempt.
    package mutating func forget(_ id: SessionID) {
        guard let place = places.removeValue(forKey: id) else { return }
        last = nil
        sessions[place].isForgotten = true
        if sessions[place].attempts == 0 { dropSession(place) }
    }

    /// The scheduler has forgotten this worker, and will send all definitions again.
    package mutating func forgetAll() {
        for place in sessions.indices where sessions[place].isUsed && !sessions[place].isForgotten {
            forget(sessions[place].id)
        }
    }

    // MARK: Attempts

    package mutating func retain(_ place: Int) {
        functions[place].attempts += 1
        sessions[functions[place].session].attempts += 1
    }

    /// An attempt that calls this function has ended.
    package mutating func release(_ place: Int) {
        let session = functions[place].session
        functions[place].attempts -= 1
        sessions[session].attempts -= 1
        if functions[place].isForgotten { drop(place) }
        if sessions[session].isForgotten, sessions[session].attempts == 0 { dropSession(session) }
    }

    // MARK: Executors

    /// A new process has no definitions.
    package mutating func started(_ executor: ExecutorIndex) {
        while known.count <= executor.int { known.append(KnownDefinitions()) }
        known[executor.int] = KnownDefinitions()
    }

    /// What must be written to the executor before an attempt that calls this function. From now on the
    /// executor counts as knowing it.
    package mutating func needs(
        of function: Int, at executor: ExecutorIndex, into needs: inout [Need]
    ) {
        addFunction(function, at: executor, into: &needs)
        let place = functions[function].session
        let count = sessions[place].setups.count
        let first = known[executor.int].firstSetup(place, version: sessions[place].version, count: count)
        for number in first..<max(first, count) {
            addFunction(sessions[place].setups[number], at: executor, into: &needs)
            needs.append(.setup(session: place, number))
        }
    }

    /// The place of the function that an initializer calls.
    package func function(ofSetup number: Int, in session: Int) -> Int { sessions[session].setups[number] }

    private mutating func addFunction(
        _ place: Int, at executor: ExecutorIndex, into needs: inout [Need]
    ) {
        guard known[executor.int].needsFunction(place, version: functions[place].version) else { return }
        needs.append(.function(place: place))
    }

    /// Everything that has been removed since the last call.
    package mutating func takeRemovals(into all: inout [Removal]) {
        guard !removals.isEmpty else { return }
        all += removals
        for case .sessionGone(let place) in removals { freeSessions.append(place) }
        removals.removeAll(keepingCapacity: true)
    }

    // MARK: Dropping

    private mutating func drop(_ place: Int) {
        guard functions[place].attempts == 0, functions[place].isUsed else { return }
        let (session, number) = (functions[place].session, functions[place].number)
        guard sessions[session].functions.removeValue(forKey: number) != nil else { return }
        functions[place].isUsed = false
        // Executors that have forgotten the session may know a newer function with this number.
        let isKnown = !sessions[session].isTold
        for executor in known.indices
        where isKnown && known[executor].hasFunction(place, version: functions[place].version) {
            removals.append(
                .forgetFunction(sessions[session].id, number, tell: ExecutorIndex(executor)))
        }
        removals.append(.functionGone(place: place))
    }

    private mutating func dropSession(_ place: Int) {
        guard sessions[place].isUsed else { return }
        tell(place)
        for function in functions.indices
        where functions[function].isUsed && functions[function].session == place {
            functions[function].isUsed = false
            removals.append(.functionGone(place: function))
        }
        removals.append(.sessionGone(place: place))
        sessions[place].functions = [:]
        sessions[place].setups = []
        sessions[place].isUsed = false
    }

    /// Tells executors to forget a session, once only: later they may know another session under the same
    /// id.
    private mutating func tell(_ place: Int) {
        if sessions[place].isTold { return }
        sessions[place].isTold = true
        let (id, version) = (sessions[place].id, sessions[place].version)
        for executor in known.indices where known[executor].hasSession(place, version: version) {
            removals.append(.forgetSession(id, tell: ExecutorIndex(executor)))
        }
    }
}

/// The definitions that one process of an executor has received, by place.
struct KnownDefinitions {
    /// For each place, the version of the function that was sent; 0 for none.
    private var functions: [UInt32] = []
    /// For each place of a session, its version and the number of initializers that were sent.
    private var setups: [(version: UInt32, sent: Int)] = []

    /// Whether the function still has to be sent. From now on it counts as sent.
    mutating func needsFunction(_ place: Int, version: UInt32) -> Bool {
        while functions.count <= place { functions.append(0) }
        if functions[place] == version { return false }
        functions[place] = version
        return true
    }

    func hasFunction(_ place: Int, version: UInt32) -> Bool {
        place < functions.count && functions[place] == version
    }

    /// The index of the first initializer that still has to be sent. From now on all count as sent.
    mutating func firstSetup(_ place: Int, version: UInt32, count: Int) -> Int {
        while setups.count <= place { setups.append((0, 0)) }
        let sent = setups[place].version == version ? setups[place].sent : 0
        setups[place] = (version, count)
        return sent
    }

    func hasSession(_ place: Int, version: UInt32) -> Bool {
        place < setups.count && setups[place].version == version
    }
}
