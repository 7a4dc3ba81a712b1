-- The beginning of the scripts for queues and for topics. docs/internals/redis-broker.md describes the keys,
-- the verbs and the replies. Redis runs a script as one step, but does not undo one that fails.

local LAYOUT = '1'
local MESSAGE_BYTES_MAX = 8 * 1024 * 1024
-- Redis serves nobody else meanwhile, so one call ends after so many messages or bytes.
local STEP_MESSAGES, STEP_BYTES = 500, 4 * 1024 * 1024
-- Longer than a client may try to reach Redis.
local RECEIPT_MILLISECONDS = 3600 * 1000
local PAYLOADS = {msgpack = true, json = true, bytes = true, pickle = true}

local stream, meta, members, suspects, receipt = unpack(KEYS, 1, 5)
local verb, number, me, lease = ARGV[1], tonumber(ARGV[2]), ARGV[3], tonumber(ARGV[4])
local call = redis.call
local clock = call('TIME')
local now = clock[1] * 1000 + math.floor(clock[2] / 1000)

local function map(list)
  local found = {}
  for i = 1, #list, 2 do found[list[i]] = list[i + 1] end
  return found
end

local function whole(text) return text and #text < 16 and tonumber(text:match('^%d+$') or '') or 0 end

local function is_before(one, other)
  local a, b = one:match('(%d+)-(%d+)')
  local c, d = other:match('(%d+)-(%d+)')
  if a ~= c then return tonumber(a) < tonumber(c) end
  return tonumber(b) < tonumber(d)
end

-- Any program may have written the entry, so nothing in it is trusted.
local function parse(entry)
  local message, fields = {entry = entry[1], others = {}, bytes = 0}, entry[2]
  local own = {}
  for i = 1, #fields, 2 do
    local name, value = fields[i], fields[i + 1]
    message.bytes = message.bytes + #value
    if PAYLOADS[name] and not message.field then
      message.field, message.data = name, value
    elseif name:sub(1, 8) == 'isthmus-' then
      own[name:sub(9)] = value
    elseif #message.others < 4000 then
      -- Lua cannot pass many more arguments.
      table.insert(message.others, name)
      table.insert(message.others, value)
    end
  end
  message.id = own.id and #own.id < 42 and own.id:match('^%d+%-%d+$') or message.entry
  message.counted, message.earlier = whole(own.size), whole(own.deliveries)
  message.reason = own.reason and own.reason:sub(1, 4096)
  return message
end

local function find(key, entry)
  local found = call('XRANGE', key, entry, entry)[1]
  return found and parse(found)
end

local function after(key, entry, last)
  local found = call('XRANGE', key, '(' .. entry, last or '+', 'COUNT', 1)[1]
  return found and parse(found)
end

-- Adds the six values of a message to a reply.
local function show(reply, message, deliveries)
  local field, data = message.field, message.data
  if not field then
    field, data = 'error', 'the entry has none of the fields json, bytes, msgpack and pickle'
  elseif #data > MESSAGE_BYTES_MAX then
    field, data = 'error', 'the entry has ' .. #data .. ' bytes, and the limit is ' .. MESSAGE_BYTES_MAX
  end
  for _, value in ipairs({message.entry, message.id, deliveries, message.reason or false, field, data}) do
    reply[#reply + 1] = value
  end
end

-- Returns a function that is told each message, and says whether this call may handle another.
local function budget(count)
  local messages, bytes = math.min(count or STEP_MESSAGES, STEP_MESSAGES), STEP_BYTES
  return function(message)
    if message then messages, bytes = messages - 1, bytes - message.bytes end
    return messages > 0 and bytes > 0
  end
end

local function count_bytes(key, change)
  if change ~= 0 and call('HINCRBY', key, 'bytes', change) < 0 then call('HSET', key, 'bytes', 0) end
end

-- Calls `store(delay, first, last, bytes)` for each put in the arguments, until one returns a word.
local function each_put(store)
  local reply, at = {'ok'}, 5
  while at <= #ARGV do
    local first, last, bytes = at + 2, at + 1 + 2 * ARGV[at + 1], 0
    for i = first + 1, last, 2 do bytes = bytes + #ARGV[i] end
    local result, refusal = store(tonumber(ARGV[at]), first, last, bytes)
    if refusal then
      reply[1] = refusal
      break
    end
    reply[#reply + 1] = result
    at = last + 1
  end
  return reply
end

local function beat(...)
  call('SREM', suspects, me)
  local words = {...}
  table.insert(words, now + math.ceil(lease / 2))
  table.insert(words, me)
  call('ZADD', members, unpack(words))
end

local function forget(member)
  call('ZREM', members, member)
  call('SREM', suspects, member)
end

-- A member is dead if it has neither a heartbeat nor a connection, at two looks that are half a lease apart.
-- After a restart of Redis everybody has missed a heartbeat, and gets that time to come back.
local function each_dead(bury)
  for _, member in ipairs(call('ZRANGEBYSCORE', members, '-inf', now, 'LIMIT', 0, 100)) do
    local listeners = redis.pcall('PUBSUB', 'NUMSUB', 'isthmus:alive:' .. member)
    if (listeners[2] or 0) > 0 then
      call('SREM', suspects, member)
      call('ZADD', members, now + math.ceil(lease / 2), member)
    elseif call('SADD', suspects, member) == 1 then
      call('ZADD', members, now + math.ceil(lease / 2), member)
    elseif bury(member) then
      forget(member)
    end
  end
end

-- A verb returns its reply, and may return something smaller from which `again[verb]` makes it once more.
local function run(verbs, again)
  local layout = call('HGET', meta, 'layout')
  if layout and layout ~= LAYOUT then return {'layout', layout} end
  -- A Redis that is out of memory lets a script go on once it has written. Consumers must be able to drain.
  if verb ~= 'put' then call('SREM', suspects, me) end
  if number == 0 then return (verbs[verb]()) end
  local stored = call('GET', receipt)
  if stored then
    local last, kept = cmsgpack.unpack(stored)
    if number < last then return {'stale'} end
    if number == last then return again[verb] and again[verb](kept) or kept end
  end
  local reply, kept = verbs[verb]()
  call('SET', receipt, cmsgpack.pack(number, kept or reply), 'PX', RECEIPT_MILLISECONDS)
  return reply
end

