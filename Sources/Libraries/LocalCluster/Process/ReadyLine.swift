internal import FoundationEssentials

/// The line that a scheduler prints to standard output when it is ready.
package struct ReadyLine: Encodable {
    /// The preferred address for clients and workers.
    let address: String
    /// All addresses for clients and workers.
    let addresses: [String]
    let control: String
    let pid: Int32
    /// The slots of the worker in the same process, if there is one.
    let slots: Int?
    /// The folder of the journal, if there is one.
    var state: String?
    /// The UDP address, if it gossips.
    package var gossip: String?
    /// The URLs of the dashboard, if there is one.
    package var dashboard, dashboardReadOnly: String?
    /// True if `up` waits to take over from another scheduler. The line of a leader lacks it.
    var standby: Bool?

    package init(addresses: [String], control: String, slots: Int? = nil) {
        let shown = addresses.filter { !$0.hasPrefix("inproc://") }
        address = shown.first ?? ""
        self.addresses = shown
        self.control = control
        self.slots = slots
        pid = ProcessInfo.processInfo.processIdentifier
    }

    package func text() throws -> String { try JSONOutput.text(self, on: .one) }
}
