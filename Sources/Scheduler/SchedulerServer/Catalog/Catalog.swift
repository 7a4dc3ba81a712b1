import SchedulerCore
import TaskModel

/// Translates what clients define and what workers offer into the requirements by which the core places
/// tasks.
final class Catalog: Part {
    let tables: Tables
    let definitions: Definitions
    let placements: Placements
    let shortages: Shortages

    init(_ tables: Tables) {
        self.tables = tables
        definitions = Definitions(tables)
        placements = Placements(tables)
        shortages = Shortages(tables, placements: placements)
    }

    /// What a task requires, by its function, the codec of its arguments, and its options.
    @inline(__always) func requirement(
        of function: FunctionKey, codec: Codec, _ request: PlacementRequest, options: UInt32,
        of client: ClientPeer
    ) throws(SubmitRefusal) -> RequirementID {
        let base = try definitions.requirement(function, codec: codec)
        return try placements.refine(base, request, options: options, of: client)
    }

    /// What a task requires after its worker has lacked something; nil if no other worker can be tried.
    func requirement(avoidingWorkerOf report: AttemptReport, lacking cause: String) -> RequirementID? {
        placements.makeRoomForRequirements()
        guard let demand = core.noteLack(String(cause.prefix(256)), of: report, now: now) else {
            return nil
        }
        // The last quarter of the table is left to what users ask for.
        let hasRoom = requirements.refinements < Limits.refinementsMax / 4 * 3
        return hasRoom ? try? placements.intern(demand) : requirements.known(demand)
    }
}
