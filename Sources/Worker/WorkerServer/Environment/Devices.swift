import Posix
import TaskModel

/// GPUs, identified as libraries do it: by number, or by an id such as `GPU-6a2f…`.
package enum Devices {
    /// Parses the value of `--gpus`. If the worker's own environment lists GPUs, only those can be used, and
    /// a number is an index into that list, as it is for any other program.
    ///
    /// - Parameters:
    ///   - text: a number of devices, a comma-separated list of names, or `all`.
    ///   - visible: the value of `CUDA_VISIBLE_DEVICES` for the worker itself.
    ///   - present: how many devices the machine has, as far as can be detected.
    package static func named(
        _ text: String, visible: String?, present: Int
    ) throws(WorkerError) -> [String] {
        // The libraries ignore everything from -1 on.
        let visible = visible.map { Array(entries($0).prefix { $0 != "-1" }) }
        let names: [String]
        if text == "all" {
            names = visible ?? (0..<present).map(String.init)
            guard !names.isEmpty else {
                throw WorkerError("no gpu can be seen here; name them, for example --gpus 0,1")
            }
        } else if let count = Int(text) {
            guard count >= 0 else {
                throw WorkerError("the number of gpus cannot be negative; 0 offers none")
            }
            guard count <= Limits.devicesPerWorkerMax else { throw tooMany(count) }
            names = try (0..<count).map { number throws(WorkerError) in try name(number, visible) }
        } else {
            // "3," means only number 3. No other entry may be empty.
            let places = text.split(separator: ",", omittingEmptySubsequences: false)
                .map { $0.filter { !$0.isWhitespace } }
            guard places[0] != "", !places.dropLast().contains("") else {
                throw WorkerError("a name is empty; join names by single commas, as in 0,2,3")
            }
            names = try entries(text).map { word throws(WorkerError) in
                guard let number = Int(word) else { return word }
                return try name(number, visible)
            }
        }
        guard names.count <= Limits.devicesPerWorkerMax else { throw tooMany(names.count) }
        guard Set(names).count == names.count else {
            throw WorkerError("gpus \(names.joined(separator: ",")): one of them is named twice")
        }
        return names
    }

    private static func entries(_ text: String) -> [String] {
        text.split { $0 == "," || $0.isWhitespace }.map(String.init)
    }

    private static func name(_ number: Int, _ visible: [String]?) throws(WorkerError) -> String {
        guard number >= 0 else { throw WorkerError("a gpu has a number from 0, not \(number)") }
        guard let visible else { return "\(number)" }
        guard visible.indices.contains(number) else {
            throw WorkerError(
                "gpu \(number) cannot be offered: CUDA_VISIBLE_DEVICES of this worker names \(visible.count)")
        }
        return visible[number]
    }

    private static func tooMany(_ count: Int) -> WorkerError {
        WorkerError(
            "a worker offers up to \(Limits.devicesPerWorkerMax) gpus, not \(count); start several workers")
    }

    /// The number of Nvidia GPUs. Each one has a device file: `nvidia0`, `nvidia1`, …
    package static func present(in folder: String = "/dev") -> Int {
        (0..<Limits.devicesPerWorkerMax).count { fileExists("\(folder)/nvidia\($0)") }
    }

    /// The environment of an executor before its first attempt. It contains no devices, so that no task uses
    /// any without asking. HIP treats an empty list like a missing one, and -1 as no device.
    static let none = ["CUDA_VISIBLE_DEVICES=", "HIP_VISIBLE_DEVICES=-1"]
    /// Tells an executor that the worker assigns devices, so that no client may choose them.
    static let assigned = "ISTHMUS_ASSIGNS_GPUS=1"

    static func isListed(_ variable: String) -> Bool {
        variable.hasPrefix("CUDA_VISIBLE_DEVICES=") || variable.hasPrefix("HIP_VISIBLE_DEVICES=")
    }

    /// The names of an attempt's devices, in the format of `CUDA_VISIBLE_DEVICES`.
    static func list(_ devices: UInt64, of names: [String]) -> String {
        Self.names(devices, of: names).joined(separator: ",")
    }

    static func names(_ devices: UInt64, of names: [String]) -> [String] {
        names.indices.filter { devices & 1 << UInt64($0) != 0 }.map { names[$0] }
    }

    /// Nil unless the names mix numbers and ids. PyTorch ignores such a list from the first change of form.
    static func whyUnusable(together names: [String]) -> String? {
        guard Set(names.map { Int($0) == nil }).count > 1 else { return nil }
        return "the gpus \(names.joined(separator: ",")) are named partly by number and partly by id, so "
            + "libraries would see only some of them; name all in one way in --gpus or CUDA_VISIBLE_DEVICES"
    }
}
