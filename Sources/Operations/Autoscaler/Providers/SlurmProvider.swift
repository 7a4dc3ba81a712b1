/// Each node is a batch job with the node's name.
package struct SlurmProvider: NodeProvider {
    private let program: String
    private let options: [String]

    /// The script is always the same, so that no value is read by a shell.
    private static let script = "#!/bin/sh\nexec \"$@\"\n"

    /// - Parameters:
    ///   - program: the path of `isthmus` on the nodes.
    ///   - resources: memory in bytes, the others in thousandths.
    ///   - options: of `sbatch`. They win over those that follow from the resources.
    package init(program: String, resources: [String: UInt64], options: [String]) {
        func asking(_ resource: String, per unit: UInt64, _ option: String, unless others: String...)
            -> [String]
        {
            guard let amount = resources[resource], amount > 0,
                !options.contains(where: { others.contains(where: $0.hasPrefix) })
            else { return [] }
            return ["\(option)\((amount + unit - 1) / unit)"]
        }
        self.program = program
        self.options = Array(
            [
                asking("cpu", per: 1_000, "--cpus-per-task=", unless: "--cpus-per-gpu"),
                asking("memory", per: 1 << 20, "--mem=", unless: "--mem-per"),
                asking("gpu", per: 1_000, "--gres=gpu:", unless: "--gpus", "-G"), options,
            ].joined())
    }

    package func start(_ node: NodeOrder) async throws {
        let head = ["sbatch", "--nodes=1", "--ntasks=1", "--no-requeue"] + options
        try await runProviderCommand(
            head + ["--job-name=\(node.name)", "/dev/stdin", program] + node.arguments, input: Self.script)
    }

    package func stop(_ node: NodeOrder) async throws {
        try await runProviderCommand(["scancel", "--me", "--name=\(node.name)"])
    }

    package func list() async throws -> [String] {
        try await runProviderCommand(["squeue", "--me", "--all", "--noheader", "--format=%j"])
    }
}
