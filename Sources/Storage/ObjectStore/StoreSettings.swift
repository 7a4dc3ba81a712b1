import Posix
import TaskModel

/// The settings of an object store. Sizes are in bytes.
package struct StoreSettings: Hashable, Sendable {
    package var memoryMax: Int
    package var spillFolder: String
    package var spillMax: Int
    /// Larger payloads are objects.
    package var objectBytesMin = Limits.objectBytesMin
    /// The size of the chunks of a transfer. All stores of a cluster must have the same.
    package var chunkBytes = Limits.pieceBytesMax
    /// Whether a transfer first looks for the other store on this machine, to share the memory.
    package var sharesWithNeighbours = false
    /// Whether the store connects to the chunk ports of others. A simulated one does not.
    package var usesChunkPorts = false
    /// From this size on, the values of clients take a chunk port. With nil, the round trip decides.
    package var ticketBytesMin: Int?
    /// The option `--chunk-port`: 0 for a free port, and nil for none.
    package var chunkPort: UInt16?

    /// Unlike /tmp, it is on a disk in all common distributions.
    package static let defaultSpillFolder = "/var/tmp"

    /// A store that keeps everything in memory.
    package static let unbounded = StoreSettings(memoryMax: .max / 4, spillMax: 0)

    /// - Parameters:
    ///   - memoryMax: nil for a share of the machine.
    ///   - spillMax: nil for half of the space that is free now, or all of it if that is unknown.
    package init(memoryMax: Int? = nil, spillFolder: String = defaultSpillFolder, spillMax: Int? = nil) {
        self.memoryMax = memoryMax ?? Machine.memoryBytes / 100 * Limits.objectMemoryPercent
        self.spillFolder = spillFolder
        self.spillMax = spillMax ?? ((try? Machine.freeBytes(in: spillFolder)) ?? .max) / 2
    }
}
