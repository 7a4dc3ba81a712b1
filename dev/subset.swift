// Appended to a copy of Package.swift, to build a part of the package in a folder of its own. That part does
// not wait for packages that it does not use, and its flags do not disturb the main build.

/// Removes the products, targets and packages that these targets do not need.
@MainActor func keepOnly(_ names: Set<String>) {
    var (needed, packages) = (names, Set<String>())
    for _ in package.targets {
        for target in package.targets where needed.contains(target.name) {
            for case .byNameItem(let name, _) in target.dependencies { needed.insert(name) }
            for case .plugin(let name, _) in target.plugins ?? [] { needed.insert(name) }
            for case .productItem(_, let name?, _, _) in target.dependencies { packages.insert(name) }
        }
    }
    package.products.removeAll { ($0 as? Product.Executable)?.targets.allSatisfy(needed.contains) != true }
    package.targets.removeAll { !needed.contains($0.name) }
    package.dependencies.removeAll { dependency in
        guard case .sourceControl(_, let location, _) = dependency.kind else { return false }
        return !packages.contains { location.hasSuffix("/\($0).git") }
    }
}
