// Makes room in a store. What costs nothing goes first: copies that other stores keep, then objects that are
// on the disk already. The rest is written to the disk, and can go when that is done.

import TaskModel

extension Store {
    /// Frees memory until so many more bytes fit, or starts the writes after which they will.
    /// - spared: objects that the room is for.
    mutating func makeRoom(
        for bytes: Int, sparing spared: [SizedObject] = [], into actions: inout [StoreAction]
    ) {
        guard isShort(of: bytes) else { return }
        // This makes them the most recently used as well.
        let pin = ClaimKey.upload(.max)
        for object in spared { objects[object.id]?.claims.append(pin) }
        while isShort(of: bytes), let object = objects.oldest(.drop) { remove(object, into: &actions) }
        while isShort(of: bytes), let object = objects.oldest(.unload) {
            objects[object.id]?.memory = .absent
            actions.append(.unload(object.id))
        }
        while isShort(of: bytes - objects.totals.writing, leaving: objects.totals.atDisk),
            let object = objects.oldest(.write)
        {
            guard write(object, into: &actions) else { break }
        }
        for object in spared { objects[object.id]?.claims.removeLast() }
    }

    /// Writes before the memory is full, so that a claim seldom waits for the disk. An object that is most of
    /// the store is only written when its room is needed.
    mutating func writeAhead(into actions: inout [StoreAction]) {
        while objects.totals.unwritten + reservedBytes > bounds.memoryMax / 4 * 3 {
            guard let object = objects.oldest(.write),
                objects.totals.unwritten - object.bytes >= bounds.memoryMax / 2, write(object, into: &actions)
            else { return }
        }
    }

    private func isShort(of bytes: Int, leaving count: Int = 0) -> Bool {
        memoryBytes + bytes > bounds.memoryMax || objects.totals.inMemory - count > Limits.objectsInMemoryMax
    }

    /// - Returns: false if the disk takes nothing now.
    private mutating func write(_ object: StoredObject, into actions: inout [StoreAction]) -> Bool {
        guard retryAt == nil else { return false }
        guard objects.totals.disk + object.bytes <= bounds.spillMax else {
            trouble = .limitReached
            return false
        }
        objects[object.id]?.disk = .writing
        actions.append(.write(object.id))
        return true
    }
}
