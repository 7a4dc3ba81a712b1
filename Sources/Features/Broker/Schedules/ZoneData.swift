import FoundationEssentials
package import Services

/// Finds time zones in the machine's copy of the IANA database, which its package manager keeps up to date.
package struct ZoneData {
    /// Where Python's `zoneinfo` looks.
    private static let usualFolders = [
        "/usr/share/zoneinfo", "/usr/lib/zoneinfo", "/usr/share/lib/zoneinfo", "/etc/zoneinfo",
    ]

    /// What these have meant in the releases that took zones from ICU. Few mean what people expect.
    private static let abbreviations = [
        "ACT": "Australia/Darwin", "AET": "Australia/Sydney", "AGT": "America/Argentina/Buenos_Aires",
        "ART": "Africa/Cairo", "AST": "America/Anchorage", "BET": "America/Sao_Paulo", "BST": "Asia/Dhaka",
        "CAT": "Africa/Maputo", "CNT": "America/St_Johns", "CST": "America/Chicago", "CTT": "Asia/Shanghai",
        "EAT": "Africa/Nairobi", "ECT": "Europe/Paris", "IET": "America/Indiana/Indianapolis",
        "IST": "Asia/Kolkata", "JST": "Asia/Tokyo", "MIT": "Pacific/Apia", "NET": "Asia/Yerevan",
        "NST": "Pacific/Auckland", "PLT": "Asia/Karachi", "PNT": "America/Phoenix",
        "PRT": "America/Puerto_Rico", "PST": "America/Los_Angeles", "SST": "Pacific/Guadalcanal",
        "VST": "Asia/Ho_Chi_Minh",
    ]
    /// Those releases also knew these names, which the database has dropped.
    private static let formerNames = [
        "US/Pacific-New": "America/Los_Angeles", "Canada/East-Saskatchewan": "America/Regina",
    ]

    private let folders: [String]

    package init(folder: String? = nil) {
        let chosen = folder ?? ProcessInfo.processInfo.environment["TZDIR"] ?? ""
        folders = chosen.isEmpty ? Self.usualFolders : [chosen]
    }

    /// Refuses a name that only stored schedules may have.
    static func checkNew(_ name: String) throws(ServiceFailure) {
        guard let meaning = abbreviations[name] else { return }
        throw ServiceFailure(
            .invalid,
            "the time zone \"\(name)\" is an abbreviation, and those are ambiguous; name a place, such as "
                + "Europe/London. In schedules that are already stored, it means \(meaning)")
    }

    package func zone(named given: String) throws(ServiceFailure) -> Zone {
        if given == "UTC" { return .utc }
        if let rule = Self.rule(spelledBy: given) { return Zone(rule) }
        let name = Self.abbreviations[given] ?? Self.formerNames[given] ?? given
        let subject = "the time zone \(String(given.prefix(64)).debugDescription)"
        if let file = read(zone: name) ?? target(ofLink: name).flatMap(read(zone:)) {
            if let zone = Zone(file: file.bytes) { return zone }
            throw ServiceFailure(
                .invalid,
                "\(subject) cannot be used, because the scheduler's \(file.path) is no valid TZif file "
                    + "without leap seconds; install the package tzdata again")
        }
        guard read("Europe/Berlin") != nil else {
            throw ServiceFailure(
                .invalid,
                "\(subject) is not found, because the scheduler's machine lacks zone data in \(folders[0]); "
                    + "install the package tzdata there, or start the scheduler with its folder in TZDIR")
        }
        throw ServiceFailure(
            .invalid,
            "\(subject) is unknown; use a name of the IANA database with its capitals, such as "
                + "Europe/Berlin or UTC")
    }

    /// For names such as "UTC+05:30" and "SystemV/EST5EDT", which need no data.
    private static func rule(spelledBy name: String) -> ZoneRule? {
        if ["GMT+", "GMT-", "UTC+", "UTC-"].contains(String(name.prefix(4))) {
            var parts = name.dropFirst(4).split(omittingEmptySubsequences: false) { $0 == ":" || $0 == "." }
            if parts.count == 1 {
                parts = parts[0].count == 4 ? [parts[0].prefix(2), parts[0].suffix(2)] : [parts[0], "00"]
            }
            guard parts.count == 2, parts[0].count <= 2, parts[1].count == 2, let hours = UInt8(parts[0]),
                let minutes = UInt8(parts[1]), hours <= 18, minutes < 60
            else { return nil }
            let seconds = 3_600 * Int64(hours) + 60 * Int64(minutes)
            return ZoneRule(offset: name.prefix(4).last == "-" ? -seconds : seconds)
        }
        guard name.hasPrefix("SystemV/") else { return nil }
        let text = name.dropFirst("SystemV/".count) + (name.hasSuffix("DT") ? ",M4.5.0,M10.5.0" : "")
        return ZoneRule(ArraySlice(text.utf8))
    }

    /// Some systems have files for older names, such as Asia/Calcutta, only in a further package.
    private func target(ofLink name: String) -> String? {
        let end = Array(" \(name)".utf8.reversed())
        let line = read("tzdata.zi")?.bytes.split(separator: UInt8(ascii: "\n")).first {
            $0.starts(with: "L ".utf8) && $0.reversed().starts(with: end)
        }
        return line.map { String(decoding: $0.dropFirst(2).dropLast(end.count), as: UTF8.self) }
    }

    /// Each part of a zone's name begins with a capital. That rules out other paths, and `localtime`, which
    /// may be another zone for a standby.
    private func read(zone name: String) -> (path: String, bytes: [UInt8])? {
        let isName = name.split(separator: "/", omittingEmptySubsequences: false).allSatisfy { part in
            part.first?.isUppercase == true
                && part.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "+-_".contains($0)) }
        }
        return isName ? read(name) : nil
    }

    private func read(_ name: String) -> (path: String, bytes: [UInt8])? {
        for folder in folders {
            let path = "\(folder)/\(name)"
            if let data = FileManager.default.contents(atPath: path) { return (path, Array(data)) }
        }
        return nil
    }
}
