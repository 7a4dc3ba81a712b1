internal import ArgumentParser
internal import ObjectStore
internal import Posix
internal import TaskModel

/// Options of the object store, which a worker and a scheduler each have.
struct StoreOptions: ParsableArguments {
    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "Memory for large values, for example 8GiB. Default: \(Limits.objectMemoryPercent) % of the "
                + "machine or container.", valueName: "size"),
        transform: ByteCount.parse)
    var objectMemory: ByteCount?

    @Option(
        help: ArgumentHelp(
            "Folder for the large values that do not fit into that. Default: "
                + "\(StoreSettings.defaultSpillFolder).", valueName: "dir"))
    var spill: String?

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "Disk space for them; 0 for none. Default: half of what is free at the start.",
            valueName: "size"),
        transform: { $0 == "0" ? ByteCount(bytes: 0) : try ByteCount.parse($0) })
    var spillMax: ByteCount?

    func validate() throws {
        try OptionChecks.text(spill, "--spill", "a folder")
        if let objectMemory, objectMemory.bytes < Limits.objectMemoryMin {
            throw ValidationError("--object-memory: give at least \(Limits.objectMemoryMin >> 20)MiB")
        }
    }

    /// Also lets the process have the descriptors that its objects need.
    func settings() throws -> StoreSettings {
        let folder = spill.map(ClusterPlaces.absolute) ?? StoreSettings.defaultSpillFolder
        if spill != nil, (try? Machine.freeBytes(in: folder)) == nil {
            do throws(PosixError) {
                try makePrivateDirectory(folder)
            } catch {
                throw CommandFailure("cannot use the folder of --spill: \(error)")
            }
        }
        Machine.allowDescriptors(Limits.objectsInMemoryMax * Limits.segmentDescriptorShare)
        return StoreSettings(
            memoryMax: objectMemory.map { Int($0.bytes) }, spillFolder: folder,
            spillMax: spillMax.map { Int($0.bytes) })
    }
}
