/// The version of this product, as shown by `isthmus version`, `isthmus status` and the Python package.
package enum ProductVersion {
    package static let text = "0.6.0"

    /// The line that tells a user why the cluster is slow. The Python client prints the same.
    package static let quickBuildNotice =
        "isthmus: this is the quick build, which runs slowly. `make build` makes the fast one.\n"
}
