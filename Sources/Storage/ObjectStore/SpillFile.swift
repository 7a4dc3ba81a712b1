import ChunkTransport
import Posix
import TaskModel
import Wire
import ZeroMQ

/// The objects of one store on the disk. They share one file without a name, so they need one descriptor,
/// and nothing is left when the process is killed. Their layouts and checksums stay in memory.
final class SpillFile {
    private struct Entry {
        let extent: Range<Int>
        let layout: ObjectLayout
        let checksum: UInt64
    }

    /// Extents begin at a block of the file system, so that freeing one returns all its space.
    private static let alignment = 4_096

    private let file: FileDescriptor
    private var entries: [ObjectID: Entry] = [:]
    /// The unused extents, in order. The last one has no end.
    private var gaps = [0..<Int.max]

    init(in folder: String) throws(PosixError) { file = try .unnamedFile(in: folder) }

    /// - Parameter isCancelled: asked between two blocks.
    func write(_ value: StoredValue, as id: ObjectID, isCancelled: () -> Bool) throws(PosixError) {
        let (extent, layout, parts) = (allocate(value.byteCount), value.layout, value.parts)
        var (cursor, position, sum) = (
            ChunkCursor(layout, chunkBytes: Limits.spillBlockBytes), extent.lowerBound, UInt64(0)
        )
        do throws(PosixError) {
            while !cursor.isAtEnd {
                if isCancelled() { throw PosixError("the store has ended", code: 0) }
                try parts[cursor.part].message.withBytes { (bytes) throws(PosixError) in
                    let block = bytes.extracting(cursor.range)
                    sum = checksum(block, seed: sum)
                    try file.write(all: block, at: position)
                }
                position += cursor.range.count
                cursor.advance()
            }
        } catch {
            deallocate(extent)
            throw error
        }
        entries[id] = Entry(extent: extent, layout: layout, checksum: sum)
    }

    func read(_ id: ObjectID, isCancelled: () -> Bool) -> DiskResult {
        guard let entry = entries[id] else { return .damaged(id, why: "it was never written") }
        let builder = ValueBuilder(entry.layout, chunkBytes: Limits.spillBlockBytes)
        var (block, position, sum) = ([UInt8](), entry.extent.lowerBound, UInt64(0))
        while !builder.next.isAtEnd {
            let count = builder.next.range.count
            if block.count != count { block = [UInt8](repeating: 0, count: count) }
            do throws(PosixError) {
                guard try file.read(into: &block, position: position) == .bytes(count) else {
                    return .damaged(id, why: "the file is too short")
                }
            } catch {
                return .damaged(id, why: "\(error)")
            }
            sum = block.withSpan { checksum($0, seed: sum) }
            guard !isCancelled(), (try? block.withSpan(builder.append)) != nil else { return .noMemory(id) }
            position += count
        }
        return sum == entry.checksum
            ? .read(id, builder.finish()) : .damaged(id, why: "its checksum is wrong")
    }

    func erase(_ id: ObjectID) {
        if let entry = entries.removeValue(forKey: id) { deallocate(entry.extent) }
    }

    /// First fit.
    private func allocate(_ bytes: Int) -> Range<Int> {
        let size = max(1, (bytes + Self.alignment - 1) / Self.alignment) * Self.alignment
        let position = gaps.firstIndex { $0.count >= size } ?? gaps.count - 1
        let extent = gaps[position].prefix(size)
        gaps[position] = gaps[position].dropFirst(size)
        if gaps[position].isEmpty { gaps.remove(at: position) }
        return extent
    }

    private func deallocate(_ extent: Range<Int>) {
        // A file system that cannot do this keeps the space for later objects.
        try? file.punchHole(from: extent.lowerBound, count: extent.count)
        var (gap, position) = (extent, gaps.firstIndex { $0.lowerBound > extent.lowerBound } ?? 0)
        if gaps[position].lowerBound == gap.upperBound {
            gap = gap.lowerBound..<gaps.remove(at: position).upperBound
        }
        if position > 0, gaps[position - 1].upperBound == gap.lowerBound {
            position -= 1
            gap = gaps.remove(at: position).lowerBound..<gap.upperBound
        }
        gaps.insert(gap, at: position)
    }
}
