// The label by which a client chooses or avoids a single worker, for example one that has a file.

import SessionTransport
import TaskModel
import Wire

extension Hello {
    /// The worker's own labels, and that of its session. The session is in the key, so that one dictionary
    /// can exclude several workers. Listings leave it out.
    var placementLabels: [String] {
        ["isthmus.worker.\(session)=yes"] + WorkerPeer.names(fields["labels"]?.string)
    }
}
