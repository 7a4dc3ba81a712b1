internal import FoundationEssentials

/// The line that a scheduler prints to standard output when it is ready.
struct ReadyLine: Encodable {
    /// The preferred address for clients and workers.
    let address: String
    /// All addresses for clients and workers.
    let addresses: [String]
    let control: String
    let pid: Int32
    /// The slots of the worker in the same process, if there is one.
    let slots: Int?
    /// The UDP address, if it gossips.
    var gossip: String?
    /// The URLs of the dashboard, if there is one.
    var dashboard, dashboardReadOnly: String?

    init(addresses: [String], control: String, slots: Int? = nil) {
        let shown = addresses.filter { !$0.hasPrefix("inproc://") }
        address = shown.first ?? ""
        self.addresses = shown
        self.control = control
        self.slots = slots
        pid = ProcessInfo.processInfo.processIdentifier
    }

    func text() throws -> String { try JSONOutput.text(self, on: .one) }
}

/// The line that a worker prints to standard output when it is ready.
struct WorkerReadyLine: Encodable {
    let scheduler: String
    let name: String
    let slots: Int
    let gossip: String?
    let pid = ProcessInfo.processInfo.processIdentifier

    func text() throws -> String { try JSONOutput.text(self, on: .one) }
}
