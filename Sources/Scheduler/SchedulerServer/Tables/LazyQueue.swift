/// A queue whose elements may become void while they wait. They stay until they are the first, or until the
/// queue has doubled, so that one old element does not keep an endless number of void ones behind it.
struct LazyQueue<Element> {
    private var elements: ArraySlice<Element> = []
    private var countAfterSweep = 0

    init() {}

    init(_ elements: [Element]) {
        self.elements = elements[...]
        countAfterSweep = elements.count
    }

    var first: Element? { elements.first }
    var isEmpty: Bool { elements.isEmpty }
    var wantsSweep: Bool { elements.count > 2 * countAfterSweep + 1_024 }

    mutating func append(_ element: Element) { elements.append(element) }
    mutating func popFirst() -> Element? { elements.popFirst() }

    func swept(keeping isValid: (Element) -> Bool) -> LazyQueue { LazyQueue(elements.filter(isValid)) }

    func sorted(by isBefore: (Element, Element) -> Bool) -> LazyQueue {
        LazyQueue(elements.sorted(by: isBefore))
    }
}
