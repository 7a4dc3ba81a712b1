/// The version of this product, as shown by `isthmus version`, `isthmus status` and the Python package.
package enum ProductVersion {
    package static let text = "0.2.0"
}
