internal import ControlAPI
internal import TaskModel

extension Pretty {
    /// For example "cpu 1.5/4, memory 1.0 GB/16.0 GB, gpu 1.5/2 (GPU-a 1, GPU-b 0.5)": the used and the
    /// offered amounts.
    static func resources(
        _ resources: [Isthmus_Control_V1_Resource], gpus: [Isthmus_Control_V1_Gpu] = []
    ) -> String {
        resources.map { resource in
            let isMemory = resource.name == "memory"
            let (taken, offered) = (resource.taken, resource.offered)
            let amounts =
                isMemory
                ? "\(bytes(taken))/\(bytes(offered))"
                : "\(decimal(thousandths: taken))/\(decimal(thousandths: offered))"
            return "\(resource.name) \(amounts)" + (resource.name == "gpu" ? used(gpus) : "")
        }.joined(separator: ", ")
    }

    private static func used(_ gpus: [Isthmus_Control_V1_Gpu]) -> String {
        let used = gpus.filter { $0.taken > 0 }.map { "\($0.name) \(decimal(thousandths: $0.taken))" }
        return used.isEmpty ? "" : " (\(used.joined(separator: ", ")))"
    }

    /// Converts lines of `key=value` to a single line.
    static func labels(_ labels: String) -> String { labels.split(separator: "\n").joined(separator: ",") }
}
