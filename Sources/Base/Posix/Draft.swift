internal import Glibc

/// Writes the content into an existing empty file, and renames that file to `path`.
/// - Returns: false if somebody has removed the draft. Nothing is written to `path` then.
package func completeDraft(_ draft: String, with content: [UInt8], as path: String) throws(PosixError) -> Bool
{
    let opened = unsafe open(draft, O_WRONLY | O_NOFOLLOW | O_CLOEXEC)
    if opened < 0, errno == ENOENT { return false }
    let file = FileDescriptor(owning: try checked("open \(draft)", opened))
    try file.write(all: unsafe content.span.bytes, at: 0)
    if unsafe rename(draft, path) == 0 { return true }
    guard errno == ENOENT else { throw PosixError("rename \(draft)") }
    return false
}
