internal import CDashboardPage

/// The files of the page. They hold no data of the cluster, so they need no token.
enum PageFiles {
    private static let types: [Substring?: String] = [
        "html": "text/html", "css": "text/css", "js": "text/javascript", "svg": "image/svg+xml",
    ]

    static let byPath = Dictionary(uniqueKeysWithValues: (0..<isthmus_page_file_count()).map(file))

    static let panels = byPath.keys.filter { $0.hasPrefix("/panels/") }.sorted()

    private static func file(at index: Int) -> (String, Reply) {
        // The index is below the count, and the strings are static and end with a zero.
        let file = unsafe isthmus_page_file_at(index)
        let (path, text) = unsafe (String(cString: file.path), String(cString: file.text))
        let type = types[path.split(separator: ".").last] ?? "text/plain"
        return (path == "index.html" ? "/" : "/" + path, Reply(text: text, type: type + "; charset=utf-8"))
    }
}
