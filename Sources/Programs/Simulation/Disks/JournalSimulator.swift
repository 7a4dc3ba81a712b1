// Runs the real journal on a simulated disk through several lives. Each ends with a crash at some operation
// of the disk, with or without a loss of power, or with a regular close. The last ones read a damaged file.
//
// The auditor keeps all commits that were appended. A snapshot stands for a number of them. Each leader must
// read a whole snapshot and the commits after it, at least up to the last that was confirmed or that an
// earlier leader has read.

internal import StateStore
internal import TaskModel

/// Seeded runs of the journal alone.
package struct JournalSimulator {
    /// A promise that the journal has broken.
    package struct Violation: Error, CustomStringConvertible {
        package let description: String
    }

    private static let lives = 4
    private static let stepsPerLife = 60
    /// Without errors of the disk, two segments of the sizes below and their zeros stay within this.
    private static let bytesMax = 3_000

    private let seed: UInt64
    private let disk: SimulatedJournalDisk
    private var random: RandomNumbers
    private var options = JournalOptions()
    private var history: [[UInt8]] = []
    private var snapshots: [(commits: [[UInt8]], covers: Int)] = [([], 0)]
    private var snapshotsMade = 0
    private var safe = 0
    private var epoch: UInt64 = 0

    // What the current life has seen.
    private var read: [[UInt8]] = []
    private var inherited = 0
    private var failure: String?

    private init(seed: UInt64) {
        self.seed = seed
        disk = SimulatedJournalDisk(seed: ~seed)
        random = RandomNumbers(seed: seed)
        options.snapshotBytesMin = 400
        options.groupBytes = random.number(100...300)
        options.fillBytes = random.element(of: [0, 400])
    }

    /// One run. The first life ends at the disk operation `crash`, or where the seed says. Returns the
    /// number of disk operations in that life.
    @discardableResult package static func run(seed: UInt64, crash: Int? = nil) throws(Violation) -> Int {
        var simulator = JournalSimulator(seed: seed)
        return try simulator.run(crash: crash)
    }

    /// One run for each disk operation of the first life, with a crash there. Returns the number of runs.
    package static func crashEverywhere(seed: UInt64) throws(Violation) -> Int {
        let operations = try run(seed: seed, crash: .max)
        for crash in 1...operations { try run(seed: seed, crash: crash) }
        return operations
    }

    private mutating func run(crash: Int?) throws(Violation) -> Int {
        let hasErrors = random.happens(600)
        var operations = 0
        for life in 0..<Self.lives {
            disk.diesAt = disk.operations + random.number(1...random.element(of: [30, 250]))
            if life == 0, let crash { disk.diesAt = crash }
            disk.failuresPerMille = hasErrors ? random.element(of: [0, 10, 50]) : 0
            try live(hasErrors: hasErrors)
            if life == 0 { operations = disk.operations }
            disk.restart(losingPower: random.happens(600))
        }
        (disk.failuresPerMille, disk.capacity) = (0, .max)
        let journal = try recover()
        try check(journal.leads, "no lead on a sound disk: \(failure ?? "no failure")")
        append(to: journal)
        while try step(journal) == .busy {}
        try check(safe == history.count, "commits are not confirmed on a sound disk")
        if random.happens(500) { journal.close() } else { journal.settle() }
        disk.restart(losingPower: true)
        try readDamaged()
        return operations
    }

    private mutating func live(hasErrors: Bool) throws(Violation) {
        let journal = open()
        for _ in 0..<Self.stepsPerLife where !disk.isDead {
            if hasErrors, random.happens(100) {
                disk.capacity = random.happens(400) ? disk.usedBytes + random.below(200) : .max
            }
            if journal.leads {
                for _ in 0..<random.below(4) { append(to: journal) }
                if journal.wantsSnapshot || random.happens(20) { snapshot(journal) }
            }
            let progress = try step(journal)
            try check(failure == nil, "a crash is taken for damage: \(failure ?? "")")
            if progress == .idle, random.happens(200) { journal.settle() }
            try check(
                hasErrors || !journal.leads || disk.usedBytes <= Self.bytesMax, "the journal is too large")
        }
        if random.happens(500) { journal.close() }
    }

    /// A damaged journal is read in full or refused. Its repair gives the commits before the damage.
    private mutating func readDamaged() throws(Violation) {
        let name = try newestSegment()
        var random = random
        disk.damage(name) { Self.damage(&$0, &random) }
        guard try !recover().leads else { return }
        try check(failure?.contains("\(name) is damaged at offset") == true, "unclear: \(failure ?? "")")
        let intact = read
        try check(
            snapshots.contains { ($0.commits + history[$0.covers...]).starts(with: intact) },
            "wrong commits are read from a damaged journal")
        (history, snapshots, safe) = (intact, [([], 0)], intact.count)
        options.repairs = true
        disk.diesAt = disk.operations + random.number(1...40)
        try recover()
        disk.restart(losingPower: true)
        try check(try recover().leads, "the repair fails")
        options.repairs = false
        try check(try recover().leads, "the repair does not last")
    }

    private func newestSegment() throws(Violation) -> String {
        let names: [String]
        do {
            names = try disk.list().filter { $0.hasPrefix("segment") }
        } catch {
            throw violation("a sound disk fails: \(error)")
        }
        guard let name = names.max(by: { ($0.count, $0) < ($1.count, $1) }) else {
            throw violation("there is no segment")
        }
        return name
    }

    private static func damage(_ bytes: inout [UInt8], _ random: inout RandomNumbers) {
        func misdirect(_ block: ArraySlice<UInt8>, to place: Int) {
            let block = block.prefix(bytes.count - place)
            bytes.replaceSubrange(place..<place + block.count, with: block)
        }
        let (place, records) = (random.below(bytes.count), Self.records(in: bytes))
        switch random.below(5) {
        case 0: bytes[place] ^= UInt8(random.number(1...255))
        case 1: bytes.removeLast(bytes.count - place)
        case 2: misdirect(bytes[random.below(bytes.count)...].prefix(16), to: place)
        // Each record is intact, but not at its place.
        case 3: misdirect(bytes[random.element(of: records)], to: random.element(of: records).lowerBound)
        default: bytes.removeSubrange(random.element(of: records))
        }
    }

    /// Two headers precede the records. Each record begins with its length and its checksum.
    private static func records(in segment: [UInt8]) -> [Range<Int>] {
        var (records, start) = ([Range<Int>](), 128)
        while start + 16 < segment.count {
            let length = segment.number(at: start)
            guard length > 0, length <= segment.count - start - 16 else { break }
            records.append(start..<start + 16 + Int(length))
            start += 16 + Int(length)
        }
        return records
    }

    private mutating func open() -> Journal {
        (read, failure) = ([], nil)
        return Journal(disk: disk, salt: random.next(), options: options)
    }

    @discardableResult private mutating func recover() throws(Violation) -> Journal {
        let journal = open()
        while try step(journal) == .busy {}
        return journal
    }

    /// There are few different commits, so that a new one often equals the torn one that it overwrites.
    private mutating func append(to journal: Journal) {
        let commit = [UInt8](repeating: UInt8(random.below(2)), count: 1 + history.count * 7 % 40)
        history.append(commit)
        journal.append(commit)
    }

    private mutating func snapshot(_ journal: Journal) {
        snapshotsMade += 1
        let label = Array("snapshot \(snapshotsMade)".utf8)
        let commits = (0..<random.number(1...8)).map { label + [UInt8](repeating: UInt8($0), count: 30) }
        snapshots.append((commits, history.count))
        journal.replace(with: commits)
    }

    private mutating func step(_ journal: Journal) throws(Violation) -> Journal.Progress {
        let progress = journal.step()
        for event in journal.takeEvents() {
            switch event {
            case .read(let commit): read.append(commit)
            case .leads(let new): try lead(epoch: new.rawValue)
            case .written(let count):
                try check(inherited + Int(count) <= history.count, "more is confirmed than was appended")
                safe = inherited + Int(count)
            case .failed(let reason): failure = reason
            case .troubled: break
            case .reset, .deposed: try check(false, "a journal has sent \(event)")
            }
        }
        return progress
    }

    private mutating func lead(epoch new: UInt64) throws(Violation) {
        try check(new > epoch, "epoch \(new) follows \(epoch)")
        epoch = new
        let base = snapshots.last { read.starts(with: $0.commits) }
        let later = read.dropFirst(base?.commits.count ?? 0)
        guard let base, history[base.covers...].starts(with: later) else {
            return try check(false, "what is read is no prefix of what was appended")
        }
        inherited = base.covers + later.count
        try check(inherited >= safe, "\(safe) commits were confirmed, and \(inherited) are read")
        history.removeLast(history.count - inherited)
        (snapshots, safe) = ([base], inherited)
    }

    private func check(_ holds: Bool, _ broken: @autoclosure () -> String) throws(Violation) {
        if !holds { throw violation(broken()) }
    }

    private func violation(_ broken: String) -> Violation {
        Violation(description: "seed \(seed), disk operation \(disk.operations): \(broken)")
    }
}
