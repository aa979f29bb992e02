-- Returns a line for each database and key prefix, with the number of keys and a digest of their values and expiry times.
-- DUMP cannot be compared, because the order of a hash table differs between servers.

local function flatten(value)
  if type(value) ~= 'table' then return tostring(value) end

  local parts = {}
  for i, part in ipairs(value) do parts[i] = flatten(part) end
  return '[' .. table.concat(parts, ',') .. ']'
end

local function sorted(list)
  table.sort(list)
  return list
end

local read = {
  string = function(key) return redis.call('GET', key) end,
  list = function(key) return redis.call('LRANGE', key, 0, -1) end,
  set = function(key) return sorted(redis.call('SMEMBERS', key)) end,
  zset = function(key) return redis.call('ZRANGE', key, 0, -1, 'WITHSCORES') end,

  hash = function(key)
    local fields = {}
    for i, name in ipairs(sorted(redis.call('HKEYS', key))) do fields[i] = { name, redis.call('HGET', key, name) } end
    return fields
  end,

  stream = function(key)
    local content = { redis.call('XRANGE', key, '-', '+') }
    for _, group in ipairs(redis.call('XINFO', 'GROUPS', key)) do
      local name, last_delivered = group[2], group[8]
      table.insert(content, { name, last_delivered, redis.call('XPENDING', key, name) })
    end
    return content
  end,
}

local lines = {}
for database = 0, 15 do
  redis.call('SELECT', database)

  local digests = {}
  for _, key in ipairs(sorted(redis.call('KEYS', '*'))) do
    local prefix = string.match(key, '^[^:]*')
    if prefix ~= 'expiring' then
      local value = read[redis.call('TYPE', key).ok](key)
      digests[prefix] = digests[prefix] or {}
      table.insert(digests[prefix], redis.sha1hex(flatten({ key, redis.call('PEXPIRETIME', key), value })))
    end
  end

  for prefix, list in pairs(digests) do
    table.insert(lines, table.concat({ database, prefix, #list, redis.sha1hex(table.concat(list)) }, ' '))
  end
end
return sorted(lines)
