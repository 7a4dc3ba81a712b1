/// The view `scaling`; see docs/reference/metrics.md. Amounts of demand are in nodes.
package struct ScalingReport: Codable, Sendable {
    package struct Pool: Codable, Sendable {
        package let name, provider: String
        package let min, max, wanted, failures: Int
        package let price, spent, demand: Double
        package let forecast, forecastError: Double?
        package let forecastUsed: Bool
        package let startUs: UInt64
        package let reason: String
        /// Why it has fewer nodes than it needs, if its provider or its nodes fail.
        package let failure: String?
        package let nodes: [Node]

        package func count(_ states: String...) -> Int { nodes.count { states.contains($0.state) } }
    }

    package struct Node: Codable, Sendable {
        package let name, state: String
        package let forUs: UInt64
    }

    package struct Entry: Codable, Sendable {
        package let timeUs: Int64
        package let pool, action: String
        package let count: Int
        package let node: String?
        package let reason: String
    }

    package var enabled = false
    package var leader = false
    package var dryRun = false
    package var policy = ""
    package var budgetPerHour: Double?
    package var costPerHour = 0.0
    /// Since this scheduler began to lead.
    package var spent = 0.0
    package var pools: [Pool] = []
    /// The newest first.
    package var decisions: [Entry] = []

    /// The report of a scheduler without an autoscaler.
    package init() {}
}
