internal import Glibc

/// Removes a file. It does nothing if the file does not exist.
package func removeFile(_ path: String) { _ = unsafe unlink(path) }

/// Removes a folder if it is empty.
package func removeEmptyFolder(_ path: String) { _ = unsafe rmdir(path) }
