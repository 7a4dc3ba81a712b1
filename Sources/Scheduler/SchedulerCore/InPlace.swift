/// A field that makes the compiler pass its structure by address.
///
/// Without it, Swift 6.3 copies the whole structure to the stack whenever a mutating method calls one that is
/// not, even if the structure is noncopyable. For the kilobyte of `Scheduler`, that is a fifth of its time.
/// A type that contains an existential is *address-only*, and is never copied for a call.
struct InPlace {
    private let existential: (any Sendable)? = nil
}
