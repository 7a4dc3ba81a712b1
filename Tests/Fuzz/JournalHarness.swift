// The entry point that libFuzzer calls for the parser of journal segments.

/// A weak checksum, which the fuzzer can satisfy. It still chains the records.
private func weakChecksum(_ bytes: [UInt8], seed: UInt64) -> UInt64 { bytes.first == 0xff ? seed &+ 1 : seed }

/// The commits of a file, the item after them, and the parser at that point.
private func parse(_ file: [UInt8], bufferBytes: Int) -> ([[UInt8]], SegmentParser.Item, SegmentParser) {
    var parser = SegmentParser(
        start: Array(file.prefix(SegmentHeader.recordsStart)), size: file.count, bufferBytes: bufferBytes,
        checksum: weakChecksum)
    var commits: [[UInt8]] = []
    while true {
        // This traps if the parser asks for anything outside the file.
        let item = parser.next { offset, count in Array(file[offset..<offset + count]) }
        guard case .commit(let commit) = item else { return (commits, item, parser) }
        commits.append(commit)
    }
}

private func check(_ file: [UInt8]) {
    let (commits, ending, parser) = parse(file, bufferBytes: 24)
    let (again, endingAgain, _) = parse(file, bufferBytes: 4_096)
    precondition(commits == again && ending == endingAgain, "the size of the buffer changes the result")
    guard let header = parser.header, file.count >= SegmentHeader.recordsStart else {
        return precondition(commits.isEmpty && ending != .end, "a file without a header is accepted")
    }
    precondition(ending != .end || parser.offset >= header.end, "sealed commits are dropped silently")
    var (written, chain) = ([UInt8](), header.salt)
    for commit in commits {
        chain = weakChecksum(commit, seed: chain)
        written.append(word: UInt64(commit.count))
        written.append(word: chain)
        written += commit
    }
    precondition(
        written[...] == file[SegmentHeader.recordsStart..<parser.offset],
        "the commits are not those of the file")
}

/// Called with each input, which is tried as a whole file, and as the records after a valid header.
@_cdecl("LLVMFuzzerTestOneInput")
public func testOneInput(_ start: UnsafePointer<UInt8>, _ count: Int) -> CInt {
    let bytes = unsafe Array(UnsafeBufferPointer(start: start, count: count))
    check(bytes)
    var header = SegmentHeader(salt: 0, snapshotEnd: 0, epoch: 1)
    let first = header.encoded(weakChecksum)
    header.serial += 1
    header.end += Int(bytes.last ?? 0)
    check(first + header.encoded(weakChecksum) + bytes)
    return 0
}
