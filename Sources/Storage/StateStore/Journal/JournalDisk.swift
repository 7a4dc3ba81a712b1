/// The directory of a journal: a real one, or one of the simulator. Errors name the file.
///
/// After a loss of power, any part of the changes to a file since its last `sync` may be missing, and any of
/// the changes of names since the last `syncFolder`. A rename happens whole or not at all. A write does not
/// harm the bytes beside it.
package protocol JournalDisk: AnyObject {
    /// The name of the directory in messages.
    var path: String { get }

    func list() throws(StateError) -> [String]
    func size(of name: String) throws(StateError) -> Int
    /// Reads so many bytes, or fewer if the file ends.
    func read(_ name: String, at offset: Int, count: Int) throws(StateError) -> [UInt8]

    /// Makes an empty file, which replaces any file of that name.
    func create(_ name: String) throws(StateError)
    /// After an error, a part may have been written.
    func write(_ name: String, _ bytes: [UInt8], at offset: Int) throws(StateError)
    func truncate(_ name: String, to size: Int) throws(StateError)
    /// After an error, the writes since the last success may be lost even if a later call succeeds.
    func sync(_ name: String) throws(StateError)

    func rename(_ name: String, to new: String) throws(StateError)
    /// Does nothing if the file does not exist.
    func remove(_ name: String) throws(StateError)
    /// After an error, the same holds for the changes of names.
    func syncFolder() throws(StateError)
}
