internal import ArgumentParser
internal import Inspection
internal import LocalCluster

/// `isthmus caches`
struct Caches: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List the caches: their size, their use, and the health of their replicas.",
        discussion: "REPLICAS is the fewest that any shard has now, and how many are wanted.")

    @Argument(help: "Only this cache.") var name: String?
    @Flag(help: "Print JSON.") var json = false
    @OptionGroup var cluster: ControlOptions
    @OptionGroup var watch: WatchOptions

    func validate() throws { try OptionChecks.text(name, "NAME", "a name, as `isthmus caches` prints it") }

    func run() async throws { try await watch.repeating(list) }

    private func list() async throws {
        let caches = try await cluster.list("caches", name)
        if json { return try JSONOutput.show(["caches": caches]) }
        var table = Table([
            .text("CACHE"), .text("LEVEL"), .number("ENTRIES"), .number("SIZE"), .number("MAX"),
            .number("HITS"),
            .number("MISSES"), .number("EVICTED"), .text("REPLICAS"), .text("SHARDS"),
        ])
        for cache in caches {
            let troubles = ["degraded", "moving", "lost"].filter { cache.number("\($0)_shards") != 0 }
                .map { "\(cache["\($0)_shards"]) \($0 == "lost" ? "lost so far" : $0)" }
            table.add([
                cache["name"], cache["consistency"], cache["entries"], cache.bytes("bytes"),
                cache.bytes("max_bytes"),
                cache["hits"], cache["misses"], cache["evictions"],
                "\(cache["fewest_replicas"]) of \(cache.number("replicas") == 0 ? "all" : cache["replicas"])",
                troubles.isEmpty ? "healthy" : troubles.joined(separator: ", "),
            ])
        }
        try Table.show([table], or: "there is no cache\(name == nil ? "" : " of this name")")
    }
}
