-- A topic is a stream of its latest messages, and a position in it for each subscriber.

local MESSAGES_MAX, BYTES_MAX = 100000, 64 * 1024 * 1024
-- Plain subscribers are not known, so what all others have read still stays for this time.
local KEEP_MILLISECONDS = 60 * 1000
-- The keys of a topic that nobody has open vanish after this time.
local EXPIRY_MILLISECONDS = 24 * 3600 * 1000

local subscribers = KEYS[6]
local verbs, again = {}, {}

-- `sent` is the last entry that a subscriber was sent, and `received` the last that is known to have arrived.
local function load(text)
  local when_slow, sent, received, missed = text:match('(%S+) (%S+) (%S+) (%S+)')
  return {when_slow = when_slow, sent = sent, received = received, missed = tonumber(missed)}
end

local function save(name, one)
  local text = table.concat({one.when_slow, one.sent, one.received, one.missed}, ' ')
  call('HSET', subscribers, name, text)
end

local function renew()
  call('HSETNX', meta, 'layout', LAYOUT)
  for _, key in ipairs({stream, meta, members, suspects, subscribers}) do
    call('PEXPIRE', key, EXPIRY_MILLISECONDS)
  end
end

-- Drops the oldest messages until there is room. Returns 'full' if a subscriber holds them back, and 'more'
-- if one call may not drop so many.
local function make_room(count, bytes, drops_old)
  local all, word, dropped = nil, nil, 0
  while true do
    local kept = call('XLEN', stream)
    local kept_bytes = whole(call('HGET', meta, 'bytes'))
    -- Entries that other programs have deleted were never subtracted.
    if kept == 0 and kept_bytes > 0 then call('HDEL', meta, 'bytes') end
    local is_needed = kept + count > MESSAGES_MAX or kept_bytes + bytes > BYTES_MAX
    if kept == 0 or not (is_needed or drops_old) then break end
    if dropped == 4 * STEP_MESSAGES then
      word = 'more'
      break
    end
    if not all then
      all = map(call('HGETALL', subscribers))
      for name, text in pairs(all) do all[name] = load(text) end
    end
    local oldest = after(stream, '0-0')
    if not is_needed and not is_before(oldest.entry, (now - KEEP_MILLISECONDS) .. '-0') then break end
    for _, one in pairs(all) do
      if (one.when_slow == 'wait' or not is_needed) and is_before(one.received, oldest.entry) then
        word = 'full'
      end
    end
    if word then break end
    for _, one in pairs(all) do
      if is_before(one.sent, oldest.entry) then one.missed, one.has_changed = one.missed + 1, true end
    end
    call('XDEL', stream, oldest.entry)
    count_bytes(meta, -oldest.counted)
    dropped = dropped + 1
  end
  for name, one in pairs(all or {}) do
    if one.has_changed then save(name, one) end
  end
  return word
end

local function bury(member)
  for _, name in ipairs(call('HKEYS', subscribers)) do
    if name:sub(1, #member + 1) == member .. '/' then call('HDEL', subscribers, name) end
  end
  return true
end

function verbs.open()
  call('XLEN', stream)
  return {'ok'}
end

function verbs.room() return {make_room(tonumber(ARGV[5]), tonumber(ARGV[6])) and 'full' or 'ok'} end

function verbs.put()
  local reply = each_put(function(_, first, last, bytes)
    if make_room((last - first + 1) / 2, bytes) then return nil, 'full' end
    for i = first, last, 2 do
      call('XADD', stream, '*', ARGV[i], ARGV[i + 1], 'isthmus-size', #ARGV[i + 1])
    end
    count_bytes(meta, bytes)
    return call('HLEN', subscribers)
  end)
  renew()
  return reply
end

function verbs.subscribe()
  beat()
  local newest = call('XREVRANGE', stream, '+', '-', 'COUNT', 1)[1]
  local entry = newest and newest[1] or '0-0'
  save(me .. '/' .. ARGV[5], {when_slow = ARGV[6], sent = entry, received = entry, missed = 0})
  renew()
  return {'ok'}
end

function verbs.unsubscribe()
  call('HDEL', subscribers, me .. '/' .. ARGV[5])
  return {'ok'}
end

function verbs.take()
  local name = me .. '/' .. ARGV[6]
  local text = call('HGET', subscribers, name)
  if not text then return {'lost'} end
  local one, more = load(text), budget(tonumber(ARGV[5]))
  local reply, taken = {'ok', one.missed, '', ''}, {}
  one.received, one.missed = one.sent, 0
  while more() do
    local message = after(stream, one.sent)
    if not message then break end
    show(reply, message, 1)
    table.insert(taken, message.entry)
    one.sent = message.entry
    more(message)
  end
  save(name, one)
  reply[3] = one.sent
  return reply, {reply[2], one.sent, taken}
end

function again.take(kept)
  local reply = {'ok', kept[1], kept[2], ''}
  for _, entry in ipairs(kept[3]) do
    local message = find(stream, entry)
    if message then show(reply, message, 1) else reply[2] = reply[2] + 1 end
  end
  return reply
end

function verbs.tidy()
  beat('XX')
  each_dead(bury)
  local word = make_room(0, 0, true)
  if call('EXISTS', stream, subscribers) > 0 then renew() end
  return {'ok', word == 'more' and 0 or -1}
end

function verbs.leave()
  bury(me)
  forget(me)
  call('DEL', receipt)
  return {'ok'}
end

return run(verbs, again)
