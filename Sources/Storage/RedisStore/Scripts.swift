// The state in Redis, and the Lua scripts that are the only access to it. Redis runs a script as one step.
//
//     isthmus:{NAME}:meta       a hash, see below
//     isthmus:{NAME}:lease      the name of the leader; it expires
//     isthmus:{NAME}:log        a list of parts (see Parts.swift), with the numbers first ..< last
//     isthmus:{NAME}:snapshot   a list of parts that replace those of the log before the number base
//     isthmus:{NAME}:draft      the parts of the next snapshot
//
// A *term* is an epoch with a random suffix. It stays unique even if Redis loses data and gives out an epoch
// twice. `term` in the hash is the only one that may write. `last:TERM` says how far the log went in a term.
// A term and a number of parts therefore identify all that comes before, as in Raft's log matching.
//
// A full Redis with a `volatile-*` policy evicts the key of the lease at once, because it expires. So
// `holder` and `until` in the hash repeat the lease. Schedulers that do not know them use the key alone.

internal import TaskModel

/// A command and its arguments.
package typealias Command = [[UInt8]]

/// Makes a command from text.
package func command(_ words: String...) -> Command { words.map { Array($0.utf8) } }

/// The calls of the scripts for one cluster. Each reply is an array that begins with a word. All scripts may
/// say `layout` or `damaged`. Those of a leader say `ok`, `fenced` or `lost`, and are harmless if repeated.
package struct Scripts {
    /// The version of the layout. A scheduler refuses a state with another one.
    package static let layout = 1

    /// The names of the keys, in the order of the list above.
    package let keys: [String]

    package init(cluster: String) {
        keys = ["meta", "lease", "log", "snapshot", "draft"].map { "isthmus:{\(cluster)}:\($0)" }
    }

    /// EVAL costs Redis a hash of the text. Unlike EVALSHA, it cannot fail after a restart.
    private func call(_ script: String, _ arguments: String...) -> Command {
        (["EVAL", script, "\(keys.count)"] + keys + arguments).map { Array($0.utf8) }
    }

    private static let opening = """
        local meta, lease, log, snapshot, draft = unpack(KEYS)
        local function text(field) return redis.call('HGET', meta, field) or '' end
        local function number(field) return tonumber(text(field)) or 0 end
        local function now()
          local time = redis.call('TIME')
          return time[1] * 1000 + math.floor(time[2] / 1000)
        end
        local function hold(holder, milliseconds)
          redis.call('HSET', meta, 'holder', holder, 'until', string.format('%d', now() + milliseconds))
        end
        local layout = text('layout')
        if layout ~= '' and layout ~= '\(layout)' then return {'layout', layout} end
        local first, last = number('first'), number('last')
        if redis.call('LLEN', log) ~= last - first or redis.call('LLEN', snapshot) ~= number('parts') then
          return {'damaged'}
        end

        """

    /// Every script of a leader begins with the check of its epoch.
    private static let fenced = """
        \(opening)
        local term = ARGV[1]
        if text('term') ~= term then return {'fenced'} end

        """

    private static let standby = """
        \(opening)
        local holder, name, index = ARGV[1], ARGV[2], tonumber(ARGV[3])
        local remaining = redis.call('PTTL', lease) + 1
        if remaining < 0 or redis.call('GET', lease) == holder then remaining = 0 end
        if text('holder') ~= holder then remaining = math.max(remaining, number('until') - now()) end
        local function in_log()
          if name == '' then return text('snapshot') == '' end
          return index >= first and index <= (tonumber(text('last:' .. name)) or -1)
        end

        """

    private static let read = """
        \(standby)
        local list, from, count = log, index - first, last - first
        local exists = in_log()
        if ARGV[4] == 'snapshot' then
          list, from, count, exists = snapshot, index, number('parts'), name == text('snapshot')
        end
        if not exists then
          return {'gone', number('epoch'), remaining, text('snapshot'), text('author'), number('base')}
        end
        local reply, bytes = {'parts', number('epoch'), remaining, 0}, 0
        while from < count and bytes < 1048576 and #reply < 1024 do
          for _, part in ipairs(redis.call('LRANGE', list, from, from + 15)) do
            reply[#reply + 1] = part
            bytes, from = bytes + #part, from + 1
          end
        end
        reply[4] = count - from
        return reply
        """

    /// Reads about 1 MiB. Replies `parts`, the epoch, the milliseconds that another's lease lasts, the number
    /// of parts left, and the parts. If the position does not exist, it replies `gone`, the same two numbers,
    /// and the name, the term and the base of the snapshot.
    func read(holder: String, from position: Position) -> Command {
        switch position {
        case .log(let term, let index): call(Self.read, holder, term, "\(index)", "log")
        case .snapshot(let name, let index, _, _): call(Self.read, holder, name, "\(index)", "snapshot")
        }
    }

    private static let acquire = """
        \(standby)
        if remaining > 0 or index ~= last or not in_log() then return {'busy'} end
        local epoch = math.max(number('epoch'), tonumber(ARGV[4])) + 1
        local term = string.format('%d-%s', epoch, ARGV[5])
        redis.call('UNLINK', draft)
        redis.call('HSET', meta, 'layout', '\(layout)', 'epoch', epoch, 'term', term, 'last:' .. term, last,
          'drafted', 0, 'switched', 0)
        redis.call('SET', lease, holder, 'PX', ARGV[6])
        hold(holder, ARGV[6])
        return {'ok', epoch, term, number('base'), number('bytes'), number('baseBytes'), number('size')}
        """

    /// Takes the lease if it is free and the caller has read the whole log. Replies `busy`, or `ok`, an epoch
    /// above `seen`, the term, the base, the bytes ever logged, those before the base, and the snapshot's.
    func acquire(
        holder: String, term: String, index: Int64, seen: Int64, suffix: String, lease: Interval
    ) -> Command {
        call(Self.acquire, holder, term, "\(index)", "\(seen)", suffix, "\(lease.wholeMilliseconds)")
    }

    // Unlike SET, PEXPIRE and LTRIM work when Redis is out of memory. After its first write, a script may
    // make any other.
    private static let renew = """
        \(fenced)
        if last < tonumber(ARGV[4]) then return {'lost'} end
        if redis.call('PEXPIRE', lease, ARGV[3]) == 0 then
          redis.call('SET', lease, ARGV[2], 'PX', ARGV[3])
        end
        hold(ARGV[2], ARGV[3])
        local keep = math.min(tonumber(ARGV[5]), number('base'))
        if keep > first then
          redis.call('LTRIM', log, keep - first, -1)
          redis.call('HSET', meta, 'first', keep)
          for _, field in ipairs(redis.call('HKEYS', meta)) do
            if field:sub(1, 5) == 'last:' and number(field) < keep then redis.call('HDEL', meta, field) end
          end
        end
        local reach, heir = number('reach'), text('heir')
        if heir == '' then return {'ok'} end
        redis.call('HDEL', meta, 'reach', 'heir')
        return {'ok', reach, heir}
        """

    /// Renews the lease if the log has `confirmed` parts, and removes replaced parts before `trimmable`.
    /// After `ok` follow the reach and the name of the best `offer` since the last renewal, if any.
    package func renew(
        term: String, holder: String, milliseconds: Int64, confirmed: Int64, trimmable: Int64
    ) -> Command {
        call(Self.renew, term, holder, "\(milliseconds)", "\(confirmed)", "\(trimmable)")
    }

    // A repeated call writes too, because WAIT only waits for the writes of its own connection.
    private static let append = """
        \(fenced)
        local present, bytes = last - tonumber(ARGV[2]), number('bytes')
        if present < 0 then return {'lost'} end
        for i = 3 + present, #ARGV do
          redis.call('RPUSH', log, ARGV[i])
          last, bytes = last + 1, bytes + #ARGV[i]
        end
        redis.call('HSET', meta, 'last', last, 'last:' .. term, last, 'bytes', bytes)
        return {'ok'}
        """

    /// Adds parts to the log. The first has the number `index`.
    package func append(term: String, index: Int64, parts: [[UInt8]]) -> Command {
        call(Self.append, term, "\(index)") + parts
    }

    private static let draft = """
        \(fenced)
        local serial, index = tonumber(ARGV[2]), tonumber(ARGV[3])
        if serial < number('drafted') or serial == number('switched') then return {'ok'} end
        if serial > number('drafted') then
          redis.call('UNLINK', draft)
          redis.call('HSET', meta, 'drafted', serial)
        end
        local present = redis.call('LLEN', draft) - index
        if present < 0 then return {'lost'} end
        for i = 4 + present, #ARGV do redis.call('RPUSH', draft, ARGV[i]) end
        return {'ok'}
        """

    /// Adds parts to the draft. `serial` counts the snapshots of the term from 1.
    package func draft(term: String, serial: Int, index: Int64, parts: [[UInt8]]) -> Command {
        call(Self.draft, term, "\(serial)", "\(index)") + parts
    }

    private static let adopt = """
        \(fenced)
        local serial, parts, base = tonumber(ARGV[2]), tonumber(ARGV[3]), tonumber(ARGV[4])
        if serial <= number('switched') then return {'ok'} end
        if serial ~= number('drafted') or redis.call('LLEN', draft) ~= parts or last < base then
          return {'lost'}
        end
        redis.call('UNLINK', snapshot)
        redis.call('RENAME', draft, snapshot)
        redis.call('HSET', meta, 'switched', serial, 'snapshot', term .. '/' .. serial, 'author', term,
          'parts', parts, 'base', base, 'baseBytes', ARGV[5], 'size', ARGV[6])
        return {'ok'}
        """

    /// Makes the draft, which has `parts` parts and `size` bytes, the snapshot for the log before `base`.
    package func adopt(
        term: String, serial: Int, parts: Int64, base: Int64, baseBytes: Int64, size: Int64
    ) -> Command {
        call(Self.adopt, term, "\(serial)", "\(parts)", "\(base)", "\(baseBytes)", "\(size)")
    }

    private static let release = """
        \(fenced)
        redis.call('UNLINK', lease, draft)
        redis.call('HDEL', meta, 'term', 'holder', 'until')
        return {'ok'}
        """

    /// Ends the term and frees the lease.
    package func release(term: String) -> Command { call(Self.release, term) }

    private static let offer = """
        \(opening)
        if text('term') ~= '' and tonumber(ARGV[2]) >= number('reach') then
          redis.call('HSET', meta, 'heir', ARGV[1], 'reach', ARGV[2])
        end
        return {'ok'}
        """

    /// Tells the leader that peers ask this standby. See `Succession`.
    func offer(holder: String, reach: Int64) -> Command { call(Self.offer, holder, "\(reach)") }

    private static let pass = """
        \(fenced)
        redis.call('UNLINK', draft)
        redis.call('HDEL', meta, 'term')
        redis.call('SET', lease, ARGV[2], 'PX', ARGV[3])
        hold(ARGV[2], ARGV[3])
        return {'ok'}
        """

    /// Ends the term, and keeps the lease for one standby: the others may be cut off as well.
    func pass(term: String, to heir: String, lease: Interval) -> Command {
        call(Self.pass, term, heir, "\(lease.wholeMilliseconds)")
    }
}
