-- A queue is a stream with one consumer group. An entry stays until it is acknowledged.

local GROUP = 'isthmus'
-- This consumer of the group has the messages that were given back and keep their place.
local RETURNED = 'isthmus-returned'
local DEFAULTS = {max_deliveries = 5, max_messages = 10000000, max_bytes = 256 * 1024 * 1024}

local later, due, signal, dead_stream, dead_meta = unpack(KEYS, 6, 10)
local holds_dead_letters = stream:sub(-5) == '.dead'
local verbs, again = {}, {}

local function setting(name) return tonumber(call('HGET', meta, name)) or DEFAULTS[name] or 0 end

local function create(key, its_meta)
  local made = redis.pcall('XGROUP', 'CREATE', key, GROUP, '0', 'MKSTREAM')
  -- Unlike `error`, `call` fails with the code of Redis in every version.
  if made.err and not made.err:find('^BUSYGROUP') then
    call('XGROUP', 'CREATE', key, GROUP, '0', 'MKSTREAM')
  end
  call('HSETNX', its_meta, 'layout', LAYOUT)
end

-- The last entry that the group has handed out, and the number of pending ones. Nil without a stream.
local function position(key, its_meta)
  if call('EXISTS', key) == 0 then return nil end
  for _, group in ipairs(call('XINFO', 'GROUPS', key)) do
    group = map(group)
    if group.name == GROUP then return group['last-delivered-id'], group.pending end
  end
  create(key, its_meta)
  return '0-0', 0
end

-- The name of another group of the stream. It would lose the entries that the queue deletes.
local function other_group(key)
  if call('EXISTS', key) == 0 then return nil end
  for _, group in ipairs(call('XINFO', 'GROUPS', key)) do
    local name = map(group).name
    if name ~= GROUP then return name end
  end
end

local function pending(key, consumer, count)
  return call('XPENDING', key, GROUP, '-', '+', count, consumer)
end

-- Consumers wait for the stream and for this one.
local has_signalled = false
local function wake()
  if not has_signalled then call('XADD', signal, 'MAXLEN', 1, '*', 'wake', 1) end
  has_signalled = true
end

local function add(key, its_meta, message)
  local size = message.data and #message.data or 0
  local fields = {'isthmus-size', size}
  local function put(name, value)
    if not value then return end
    table.insert(fields, name)
    table.insert(fields, value)
  end
  put(message.field, message.data)
  put('isthmus-id', message.id)
  put('isthmus-deliveries', message.earlier > 0 and message.earlier)
  put('isthmus-reason', message.reason)
  for _, word in ipairs(message.others) do table.insert(fields, word) end
  local entry = call('XADD', key, '*', unpack(fields))
  count_bytes(its_meta, size)
  return entry
end

local function remove(key, its_meta, message)
  if key ~= later then call('XACK', key, GROUP, message.entry) end
  call('XDEL', key, message.entry)
  count_bytes(its_meta, -message.counted)
end

local function postpone(message, delay)
  local time, sequence = add(later, meta, message):match('(%d+)-(%d+)')
  -- Members with the same score are sorted as text.
  call('ZADD', due, now + delay + 1, string.format('%016d-%010d', time, sequence))
  wake()
end

-- Takes delayed messages out, up to the given time, and passes them to `use`.
local function each_delayed(time, more, use)
  for _, member in ipairs(call('ZRANGEBYSCORE', due, '-inf', time, 'LIMIT', 0, STEP_MESSAGES)) do
    if not more() then return end
    local message = find(later, string.format('%d-%d', member:match('(%d+)-(%d+)')))
    if message then
      use(message)
      remove(later, meta, message)
      more(message)
    end
    call('ZREM', due, member)
  end
end

-- Returns the milliseconds until the next delayed message is due, or -1.
local function promote()
  each_delayed(now, budget(), function(message) add(stream, meta, message) end)
  local time = call('ZRANGE', due, 0, 0, 'WITHSCORES')[2]
  return time and math.max(0, time - now) or -1
end

local has_plain = nil
local function has_plain_consumers()
  if has_plain == nil then
    has_plain = false
    for _, consumer in ipairs(call('XINFO', 'CONSUMERS', stream, GROUP)) do
      has_plain = has_plain or map(consumer).name:sub(1, 8) ~= 'isthmus-'
    end
  end
  return has_plain
end

-- `count` is the number of deliveries of this entry that count. A `reason` says that the last one has failed.
local function give_back(message, count, delay, reason, is_dead)
  local deliveries = message.earlier + count
  if reason and not holds_dead_letters and (is_dead or deliveries >= setting('max_deliveries')) then
    if not is_dead then
      reason = 'delivered ' .. deliveries .. ' times' .. (reason == '' and '' or ': ' .. reason)
    end
    message.earlier, message.reason = 0, reason == '' and 'rejected by its consumer' or reason
    create(dead_stream, dead_meta)
    add(dead_stream, dead_meta, message)
  elseif delay > 0 then
    message.earlier = deliveries
    postpone(message, delay)
  elseif has_plain_consumers() then
    -- They only read new entries.
    message.earlier = deliveries
    add(stream, meta, message)
  else
    call('XCLAIM', stream, GROUP, RETURNED, 0, message.entry, 'RETRYCOUNT', count, 'JUSTID')
    return wake()
  end
  remove(stream, meta, message)
end

-- Calls `use(message, count)` for the messages of a consumer. Returns whether that was all of them.
local function each_held(key, consumer, more, use)
  local rows = pending(key, consumer, STEP_MESSAGES)
  for _, row in ipairs(rows) do
    if not more() then return false end
    local message = find(key, row[1])
    if message then use(message, row[4]) else call('XACK', key, GROUP, row[1]) end
    more(message)
  end
  return #rows < STEP_MESSAGES
end

-- Calls `use(message, count)` for the messages that are ready, in their order.
local function each_ready(key, its_meta, more, use)
  local last = position(key, its_meta)
  if not last then return end
  each_held(key, RETURNED, more, use)
  while more() do
    local message = after(key, last)
    if not message then return end
    last = message.entry
    use(message, 0)
    more(message)
  end
end

-- Only the oldest message counts as a failed delivery. The others were most likely only prefetched.
local function bury(consumer)
  if not position(stream, meta) then return true end
  local reason = 'its consumer has ended'
  each_held(stream, consumer, function() return true end, function(message, count)
    give_back(message, reason and count or count - 1, 0, reason, false)
    reason = nil
  end)
  if #pending(stream, consumer, 1) > 0 then return false end
  call('XGROUP', 'DELCONSUMER', stream, GROUP, consumer)
  return true
end

-- XACK leaves an entry in the stream. This deletes those that were handed out and are no longer pending. It
-- reads only the gaps between pending entries. Returns whether it has come to the end.
local function sweep(key, its_meta)
  local last = position(key, its_meta)
  if not last or other_group(key) then return true end
  local start = call('HGET', its_meta, 'swept')
  local at, more = start or '0-0', budget()
  local rows = call('XPENDING', key, GROUP, '(' .. at, '+', STEP_MESSAGES)
  local is_all = #rows < STEP_MESSAGES
  for i = 1, #rows + (is_all and 1 or 0) do
    local limit = rows[i] and '(' .. rows[i][1] or last
    local message = after(key, at, limit)
    while message and more() do
      remove(key, its_meta, message)
      more(message)
      at = message.entry
      message = after(key, at, limit)
    end
    if message then
      is_all = false
      break
    end
    at = rows[i] and rows[i][1] or at
  end
  if not is_all then
    call('HSET', its_meta, 'swept', at)
  elseif start then
    call('HDEL', its_meta, 'swept')
  end
  return is_all
end

local function size() return call('XLEN', stream) + call('ZCARD', due) end

local function refusal(count, bytes)
  if bytes > setting('max_bytes') and count == 1 then return 'large' end
  local function fits()
    local kept = size()
    -- Entries that other programs have deleted were never subtracted.
    if kept == 0 and setting('bytes') > 0 then call('HDEL', meta, 'bytes') end
    return kept == 0
      or kept + count <= setting('max_messages') and setting('bytes') + bytes <= setting('max_bytes')
  end
  if fits() then return nil end
  sweep(stream, meta)
  return not fits() and 'full' or nil
end

function verbs.open()
  if not holds_dead_letters then call('XLEN', dead_stream) end
  create(stream, meta)
  if #ARGV > 4 then call('HSET', meta, unpack(ARGV, 5)) end
  return {'ok'}
end

function verbs.room() return {refusal(tonumber(ARGV[5]), tonumber(ARGV[6])) or 'ok'} end

function verbs.put()
  if call('EXISTS', stream, meta) < 2 then create(stream, meta) end
  return each_put(function(delay, first, last, bytes)
    local word, first_id = refusal((last - first + 1) / 2, bytes), nil
    if word then return nil, word end
    for i = first, last, 2 do
      local id
      if delay > 0 then
        -- The stream gives out the id, so that no other message has the same.
        id = call('XADD', stream, '*', 'reserved', 1)
        call('XDEL', stream, id)
        postpone({field = ARGV[i], data = ARGV[i + 1], id = id, earlier = 0, others = {}}, delay)
      else
        id = call('XADD', stream, '*', ARGV[i], ARGV[i + 1], 'isthmus-size', #ARGV[i + 1])
      end
      first_id = first_id or id
    end
    if delay == 0 then count_bytes(meta, bytes) end
    return first_id
  end)
end

function verbs.take()
  beat()
  local reply, taken, more = {'ok', promote(), '0-0', '0-0'}, {}, budget(tonumber(ARGV[5]))
  local function hand_out(message, count)
    show(reply, message, message.earlier + count)
    table.insert(taken, message.entry)
  end
  if position(stream, meta) then
    each_held(stream, RETURNED, more, function(message, count)
      call('XCLAIM', stream, GROUP, me, 0, message.entry, 'RETRYCOUNT', count + 1, 'JUSTID')
      hand_out(message, count + 1)
    end)
    while more() do
      local read = call('XREADGROUP', 'GROUP', GROUP, me, 'COUNT', 1, 'STREAMS', stream, '>')
      if not read then break end
      local message = parse(read[1][2][1])
      hand_out(message, 1)
      more(message)
    end
    reply[3] = position(stream, meta)
  end
  local last_signal = call('XREVRANGE', signal, '+', '-', 'COUNT', 1)[1]
  reply[4] = last_signal and last_signal[1] or '0-0'
  return reply, taken
end

-- The message and the number of its deliveries as this entry, if the caller holds it.
local function held(entry)
  local row = redis.pcall('XPENDING', stream, GROUP, entry, entry, 1, me)[1]
  local message = row and find(stream, entry)
  if row and not message then call('XACK', stream, GROUP, entry) end
  return message, row and row[4]
end

function again.take(taken)
  local reply = {'ok', 0, '0-0', '0-0'}
  for _, entry in ipairs(taken) do
    local message, count = held(entry)
    if message then show(reply, message, message.earlier + count) end
  end
  return reply
end

-- Four arguments for each message: its entry, one of ack, nack, dead and unread, a delay, and a reason.
function verbs.settle()
  local reply = {'ok'}
  for i = 5, #ARGV, 4 do
    local how, message, count = ARGV[i + 1], held(ARGV[i])
    if not message then
      table.insert(reply, ARGV[i])
    elseif how == 'ack' then
      remove(stream, meta, message)
    elseif how == 'unread' then
      give_back(message, count - 1, 0, nil, false)
    else
      give_back(message, count, tonumber(ARGV[i + 2]), ARGV[i + 3], how == 'dead')
    end
  end
  return reply
end

function verbs.tidy()
  beat('XX')
  each_dead(bury)
  local wait, is_done = promote(), sweep(stream, meta)
  if position(stream, meta) and #pending(stream, RETURNED, 1) > 0 and has_plain_consumers() then
    local function move(message, count) give_back(message, count, 0, nil, false) end
    is_done = each_held(stream, RETURNED, budget(), move) and is_done
  end
  return {'ok', is_done and wait or 0}
end

function verbs.leave()
  if bury(me) then forget(me) end
  call('DEL', receipt)
  return {'ok'}
end

function verbs.peek()
  local reply = {'ok'}
  promote()
  each_ready(stream, meta, budget(tonumber(ARGV[5])), function(message, count)
    show(reply, message, message.earlier + count + 1)
  end)
  return reply
end

function verbs.purge()
  local count, more = 0, budget(tonumber(ARGV[5]))
  each_ready(stream, meta, more, function(message)
    remove(stream, meta, message)
    count = count + 1
  end)
  each_delayed('+inf', more, function() count = count + 1 end)
  return {'ok', count}
end

function verbs.refill()
  local count = 0
  create(stream, meta)
  each_ready(dead_stream, dead_meta, budget(tonumber(ARGV[5])), function(message)
    message.earlier, message.reason = 0, nil
    add(stream, meta, message)
    remove(dead_stream, dead_meta, message)
    count = count + 1
  end)
  return {'ok', count}
end

function verbs.delete()
  call('HDEL', meta, 'max_deliveries', 'max_messages', 'max_bytes')
  if size() == 0 then call('DEL', stream, meta, later, signal) end
  return {'ok'}
end

-- The numbers of ready and of held messages, and of consumers.
local function census(key, its_meta)
  local last, held_count = position(key, its_meta)
  if not last then return 0, 0, 0 end
  local consumers = 0
  for _, consumer in ipairs(call('XINFO', 'CONSUMERS', key, GROUP)) do
    consumer = map(consumer)
    if consumer.name == RETURNED then
      held_count = held_count - consumer.pending
    else
      consumers = consumers + 1
    end
  end
  return math.max(0, call('XLEN', key) - held_count), held_count, consumers
end

function verbs.status()
  promote()
  local is_exact = sweep(stream, meta) and (holds_dead_letters or sweep(dead_stream, dead_meta))
  local ready, held_count, consumers = census(stream, meta)
  local dead = holds_dead_letters and 0 or census(dead_stream, dead_meta)
  return {
    is_exact and 'ok' or 'more', ready, call('ZCARD', due), held_count, dead, setting('bytes'), consumers,
    setting('max_deliveries'), setting('max_messages'), setting('max_bytes'),
  }
end

local emptied = ({open = stream, take = stream, purge = stream, delete = stream, refill = dead_stream})[verb]
local other = emptied and other_group(emptied)
if other then
  return redis.error_reply(string.format(
    "ERR the stream '%s' has the consumer group '%s', so it cannot be a queue, which deletes entries that " ..
    'this group has not read. Choose another name, or remove the group with XGROUP DESTROY', emptied, other))
end

return run(verbs, again)
