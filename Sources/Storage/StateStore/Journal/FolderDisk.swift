package import Posix

/// A real directory as the disk of a journal. It keeps the files open that it has used.
package final class FolderDisk: JournalDisk {
    private let folder: Folder
    private var files: [String: FolderFile] = [:]

    package init(_ folder: Folder) { self.folder = folder }

    package var path: String { folder.path }

    package func list() throws(StateError) -> [String] { try reporting { try folder.list() } }

    package func size(of name: String) throws(StateError) -> Int { try reporting { try file(name).size() } }

    package func read(_ name: String, at offset: Int, count: Int) throws(StateError) -> [UInt8] {
        try reporting { try file(name).read(count, at: offset) }
    }

    package func create(_ name: String) throws(StateError) {
        files[name] = nil
        files[name] = try reporting { try folder.open(name, creates: true) }
    }

    package func write(_ name: String, _ bytes: [UInt8], at offset: Int) throws(StateError) {
        try reporting { try file(name).write(bytes, at: offset) }
    }

    package func truncate(_ name: String, to size: Int) throws(StateError) {
        try reporting { try file(name).truncate(to: size) }
    }

    /// An open file takes writes after it was removed or moved, but the next scheduler would not find them.
    package func sync(_ name: String) throws(StateError) {
        let opened = try reporting { try file(name) }
        try reporting { try opened.sync() }
        guard opened.isInPlace else {
            throw StateError(
                "the state folder \(path), or its file \(name), was removed, moved or replaced: put it back, "
                    + "or start the scheduler again with what is there")
        }
    }

    package func rename(_ name: String, to new: String) throws(StateError) {
        try reporting { try folder.rename(name, to: new) }
        files[name] = nil
        files[new] = nil
    }

    package func remove(_ name: String) throws(StateError) {
        files[name] = nil
        try reporting { try folder.remove(name) }
    }

    package func syncFolder() throws(StateError) { try reporting { try folder.sync() } }

    private func file(_ name: String) throws(PosixError) -> FolderFile {
        if let file = files[name] { return file }
        let file = try folder.open(name)
        files[name] = file
        return file
    }

    private func reporting<Value>(_ body: () throws -> Value) throws(StateError) -> Value {
        do { return try body() } catch { throw StateError("cannot \(error)") }
    }
}
