internal import Posix

/// Each node is a batch job with the node's name.
package struct SlurmProvider: NodeProvider {
    private let program: String
    private let options: [String]
    /// The clusters to which jobs go; none for the usual one.
    private let clusters: [Substring]
    private let hidden = inheritedEnvironment().map { String($0.prefix { $0 != "=" }) }
        .filter(SlurmProvider.disturbs)

    /// The generic resources that give a job a GPU. Slurm refuses a job that asks for `gpu` together with
    /// `shard` or `mps`, which are parts of one.
    private static let gpuNames: Set<Substring> = ["gpu", "shard", "mps"]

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
        clusters = Self.clusters(in: options)?.split(separator: ",") ?? []
        self.options = Array(
            [
                asking("cpu", per: 1_000, "--cpus-per-task=", unless: "--cpus-per-gpu"),
                asking("memory", per: 1 << 20, "--mem=", unless: "--mem-per"),
                Self.merging(asking("gpu", per: 1_000, "gpu:", unless: "--gpus", "-G"), into: options),
            ].joined())
    }

    /// Adds the GPUs to the generic resources that the options ask for, unless these have GPUs or parts
    /// of one. `sbatch` reads only the last `--gres`, and `SBATCH_GRES` only if there is none.
    private static func merging(_ gpus: [String], into options: [String]) -> [String] {
        if gpus.isEmpty { return options }
        var list = environmentVariable("SBATCH_GRES") ?? ""
        var others: [String] = []
        var rest = options[...]
        while let option = rest.popFirst() {
            if option == "--gres" {
                list = rest.popFirst() ?? ""
            } else if option.hasPrefix("--gres=") {
                list = String(option.dropFirst("--gres=".count))
            } else {
                others.append(option)
            }
        }
        let asked: [String] = list.split(separator: ",").map { String($0) }.filter { $0 != "none" }
        let hasGPUs = asked.contains { (entry: String) -> Bool in
            let words = entry.split { $0 == ":" || $0 == "/" || $0 == "=" }
            return gpuNames.contains(words.first { $0 != "gres" } ?? "")
        }
        let merged = hasGPUs ? asked : gpus + asked
        return ["--gres=" + merged.joined(separator: ",")] + others
    }

    package func start(_ node: NodeOrder) async throws {
        let head = ["sbatch", "--nodes=1", "--ntasks=1", "--no-requeue"] + options
        try await runProviderCommand(
            head + ["--job-name=\(node.name)", "/dev/stdin", program] + node.arguments, input: Self.script,
            hiding: hidden)
    }

    package func stop(_ node: NodeOrder) async throws {
        // It takes only one cluster at a time.
        for place in places {
            try await runProviderCommand(["scancel", "--me", "--name=\(node.name)"] + place, hiding: hidden)
        }
    }

    package func list() async throws -> [String] {
        var names: [String] = []
        for place in places {
            names += try await runProviderCommand(
                ["squeue", "--me", "--all", "--noheader", "--format=%j"] + place, hiding: hidden)
        }
        return names
    }

    private var places: [[String]] { clusters.isEmpty ? [[]] : clusters.map { ["--clusters=\($0)"] } }

    /// A profile may say where jobs run and who pays, as with `SBATCH_ACCOUNT`. It must not filter what is
    /// listed and cancelled, make several jobs of one, or let `sbatch` wait for the end of the job.
    private static func disturbs(_ variable: String) -> Bool {
        variable.hasPrefix("SQUEUE_") || variable.hasPrefix("SCANCEL_")
            || ["SBATCH_ARRAY_INX", "SBATCH_WAIT", "SLURM_HOSTFILE"].contains(variable)
    }

    /// As `sbatch` reads them: the last option wins, and then the variables.
    private static func clusters(in options: [String]) -> String? {
        for (option, next) in zip(options, Array(options.dropFirst()) + [""]).reversed() {
            if ["-M", "--cluster", "--clusters"].contains(option) { return next }
            for head in ["-M", "--cluster=", "--clusters="] where option.hasPrefix(head) {
                return String(option.dropFirst(head.count))
            }
        }
        return environmentVariable("SLURM_CLUSTERS") ?? environmentVariable("SBATCH_CLUSTERS")
    }
}
