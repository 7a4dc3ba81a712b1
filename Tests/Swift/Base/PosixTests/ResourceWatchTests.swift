import Glibc
import Posix
import TestTraits
import Testing

/// Each test has a process of its own, because other tests hold resources too.
@Suite(.exclusive) struct ResourceWatchTests {
    @Test func `An earlier socket counts once it has received something, even if that was read`() async {
        await #expect(processExitsWith: .success) {
            let pair = try SocketPair()
            let watch = ResourceWatch(excusingEarlier: true)
            #expect(watch.find() == nil)
            #expect(ResourceWatch(excusingEarlier: false).find() == "an open socket")
            var buffer: [UInt8] = [0]
            _ = try pair.theirs.write([1])
            _ = try pair.ours.read(into: &buffer)
            #expect(watch.find() == "an open socket")
            #expect(watch.find() == "an open socket")
            #expect(ResourceWatch(excusingEarlier: true).find() == nil)
            _ = consume pair
            #expect(watch.find() == nil)
        }
    }

    @Test func `A new connection is named by its peer, unless it leads to the cluster`() async {
        await #expect(processExitsWith: .success) {
            let listener = try FileDescriptor.listening(atHost: "127.0.0.1", port: 0)
            let port = try tcpAddress(of: listener.rawValue, peer: false).port
            ResourceWatch.ignore(connection: listener.rawValue)
            let watch = ResourceWatch(excusingEarlier: true)
            let connection = try FileDescriptor.connecting(toHost: "127.0.0.1", port: port)
            var connecting = pollfd(fd: connection.rawValue, events: Int16(POLLOUT), revents: 0)
            #expect(unsafe poll(&connecting, 1, 60_000) == 1)
            #expect(watch.find() == "a connection to 127.0.0.1:\(port)")
            ResourceWatch.ignore(connection: connection.rawValue)
            #expect(watch.find() == nil)
            _ = consume connection
            _ = consume listener
        }
    }

    @Test func `An earlier child counts once it has run`() async {
        await #expect(processExitsWith: .success) {
            let child = unsafe popen("kill -STOP $$; kill -STOP $$", "r")
            var status: Int32 = 0
            let process = unsafe waitpid(-1, &status, WUNTRACED)
            var watch = ResourceWatch(excusingEarlier: true)
            // The kernel reports the stop just before the child leaves its cpu.
            while watch.find() != nil { watch = ResourceWatch(excusingEarlier: true) }
            kill(process, SIGCONT)
            #expect(unsafe waitpid(process, &status, WUNTRACED) == process)
            #expect(watch.find() == "the child process \(process)")
            kill(process, SIGCONT)
            unsafe pclose(child)
            #expect(watch.find() == nil)
        }
    }

    @Test func `Each lock counts, except the shared one that a database in WAL mode keeps`() async {
        await #expect(processExitsWith: .success) {
            let path = "/tmp/isthmus-watched-\(getpid())"
            let file = unsafe open(path, O_RDWR | O_CREAT, 0o600)
            defer { unsafe unlink(path) }
            let watch = ResourceWatch(excusingEarlier: true)
            var part = flock(l_type: Int16(F_RDLCK), l_whence: 0, l_start: 0, l_len: 1, l_pid: 0)
            #expect(unsafe fcntl(file, F_SETLK, &part) == 0)
            #expect(watch.find() == "a lock on \(path)")
            close(unsafe open(path + "-shm", O_RDWR | O_CREAT, 0o600))
            defer { unsafe unlink(path + "-shm") }
            for (kind, length, counts) in [(F_RDLCK, 1, false), (F_WRLCK, 1, true), (F_RDLCK, 0, true)] {
                var lock = flock(l_type: Int16(kind), l_whence: 0, l_start: 0, l_len: length, l_pid: 0)
                #expect(unsafe fcntl(file, F_SETLK, &lock) == 0)
                #expect(watch.find() == (counts ? "a lock on \(path)" : nil))
            }
            close(file)
            #expect(watch.find() == nil)
        }
    }
}
