import FoundationEssentials

/// A generated module that knows its folder of Python: the `Shop` in `.embedded(Shop.self)`.
public protocol PythonProject {
    /// The path of the folder. Workers get a copy to import from, and install the packages of its
    /// `pyproject.toml`, or else of its `requirements.txt`. Those of `python/src` are in `python`.
    static var pythonFolder: String { get }
}

extension Client.Configuration {
    mutating func add(folder: String) {
        moduleFolder = folder
        let top = folder.hasSuffix("/python/src") ? String(folder.dropLast("/src".count)) : folder
        project =
            project
            ?? ["pyproject.toml", "requirements.txt"].map { "\(top)/\($0)" }
            .first { FileManager.default.fileExists(atPath: $0) }
    }
}
