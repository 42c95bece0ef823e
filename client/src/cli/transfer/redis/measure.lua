-- Counts the elements of a list or a stream, from a position on, that fit into a number of bytes. Changes nothing.
local kind, from = ARGV[1], ARGV[2]
local wanted, step, room = tonumber(ARGV[3]), tonumber(ARGV[4]), tonumber(ARGV[5])
local count = 0
local function measure()
  while count < wanted do
    local elements
    local first = 1
    if kind == 'list' then
      elements = redis.call('LRANGE', KEYS[1], from + count, from + count + step - 1)
    else
      -- Before Redis 6.2, a range includes its start.
      if count > 0 then first = 2 end
      elements = redis.call('XRANGE', KEYS[1], from, '+', 'COUNT', step + first - 1)
    end
    if #elements < first then return wanted end
    for at = first, #elements do
      if kind == 'list' then
        room = room - #elements[at]
      else
        from = elements[at][1]
        for _, text in ipairs(elements[at][2]) do room = room - #text - 8 end
      end
      if room < 0 then return count end
      count = count + 1
    end
  end
  return wanted
end
local fitting = measure()
-- Some releases count Lua's garbage against maxmemory.
if room < 0 then collectgarbage() end
return fitting
