internal import ArgumentParser
package import ObjectStore
internal import Posix
internal import TaskModel

/// Options of the object store, which a worker and a scheduler each have.
package struct StoreOptions: ParsableArguments {
    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "Memory for large values, for example 8GiB. Default: \(Limits.objectMemoryPercent) % of the "
                + "machine or container.", valueName: "size"),
        transform: Self.memorySize)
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
        transform: Self.diskSize)
    var spillMax: ByteCount?

    @Flag(help: "Do not share the memory of large values with servers of this machine that use tcp.")
    var noTransferSharing = false

    @Option(
        help: ArgumentHelp(
            "The tcp port for large values, or none. Default: a free one; for a worker, that of "
                + "--transfer-listen.",
            valueName: "port"),
        transform: Self.port)
    var chunkPort = ChunkPort(number: 0)

    struct ChunkPort {
        let number: UInt16?
    }

    private static func port(_ text: String) throws -> ChunkPort {
        guard text == "none" || UInt16(text) != nil else {
            throw ValidationError("give a port up to \(UInt16.max), or none")
        }
        return ChunkPort(number: UInt16(text))
    }

    package init() {}

    package func validate() throws { try OptionChecks.text(spill, "--spill", "a folder") }

    package static func memorySize(_ text: String) throws -> ByteCount {
        let size = try ByteCount.parse(text)
        guard size.bytes >= Limits.objectMemoryMin else {
            throw ValidationError("give at least \(Limits.objectMemoryMin >> 20)MiB")
        }
        return size
    }

    private static func diskSize(_ text: String) throws -> ByteCount {
        text == "0" ? ByteCount(bytes: 0) : try ByteCount.parse(text)
    }

    /// An embedded cluster has no command line, so each option has an environment variable too.
    static func variable<Value>(_ name: String, _ parse: (String) throws -> Value) throws -> Value? {
        guard let text = environmentVariable(name), !text.isEmpty else { return nil }
        do {
            return try parse(text)
        } catch {
            throw CommandFailure("\(name)=\(text): \(error)", code: .usage)
        }
    }

    /// The first write may be hours away, so a folder that takes no file is reported now.
    private static func prepare(_ folder: String) throws {
        do throws(PosixError) {
            // This only asks whether the folder exists. The next two calls report any other error.
            if (try? Machine.freeBytes(in: folder)) == nil { try makePrivateDirectory(folder) }
            _ = try FileDescriptor.unnamedFile(in: folder)
        } catch {
            throw CommandFailure(
                "cannot use the folder of --spill (ISTHMUS_SPILL): \(error); name a folder that this user "
                    + "can write to, or give --spill-max 0")
        }
    }

    /// Also lets the process have the descriptors that its objects need.
    package func settings() throws -> StoreSettings {
        let objectMemory = try objectMemory ?? Self.variable("ISTHMUS_OBJECT_MEMORY", Self.memorySize)
        let spillMax = try spillMax ?? Self.variable("ISTHMUS_SPILL_MAX", Self.diskSize)
        let spill = try spill ?? Self.variable("ISTHMUS_SPILL") { $0 }
        let folder = spill.map(ClusterPlaces.absolute) ?? StoreSettings.defaultSpillFolder
        if spill != nil, spillMax?.bytes != 0 { try Self.prepare(folder) }
        Machine.allowDescriptors(Limits.objectsInMemoryMax * Limits.segmentDescriptorShare)
        var settings = StoreSettings(
            memoryMax: objectMemory.map { Int($0.bytes) }, spillFolder: folder,
            spillMax: spillMax.map { Int($0.bytes) })
        settings.sharesWithNeighbours = !noTransferSharing
        (settings.usesChunkPorts, settings.chunkPort) = (true, chunkPort.number)
        return settings
    }
}
