internal import NIOCore
internal import TaskModel

extension Limits {
    /// Those that have shown a token. The scheduler's peers need the other file descriptors.
    static let dashboardConnectionsMax = 400
    /// Below the limit of connections, so that open pages do not lock scrapes out.
    static let dashboardPagesMax = 200
    /// Then a page has to ask again. jupyter-server-proxy goes on reading the stream of a page that has left,
    /// so each click would take up one of the pages for hours.
    static let dashboardPageStreamTime = Duration.seconds(15)
    /// A panel shows up to five.
    static let dashboardViewsPerPageMax = 16
    /// The URL and the headers. Browsers also send the cookies of all other servers on localhost.
    static let dashboardRequestBytesMax = 64 << 10
    /// How long a connection may be without a complete request.
    static let dashboardIdleTimeout = TimeAmount.seconds(7)
    /// How long a connection may take nothing that is sent to it. It includes the idle time.
    static let dashboardStallTimeout = TimeAmount.seconds(15)
    /// Linux would otherwise buffer megabytes for a page that has stopped reading.
    static let dashboardSendBufferBytes = 128 << 10
}
