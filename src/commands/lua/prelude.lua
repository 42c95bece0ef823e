-- The sandbox of scripts. This file runs once in the real globals, and returns a function that runs a script in an environment of its
-- own. Scripts reach none of the tables here: they see them through empty, read-only proxies.
local native = ... -- from library.rs
local error, getmetatable, next, pairs, rawget, rawset, select, setmetatable, tostring, type, xpcall =
  error, getmetatable, next, pairs, rawget, rawset, select, setmetatable, tostring, type, xpcall
local string, table, math = string, table, math

local READONLY = 'Attempt to modify a readonly table'
local function readonly()
  error(READONLY, 2)
end

local function unknown(_, name)
  error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
end

-- The metatable of each read-only proxy.
local proxies = setmetatable({}, { __mode = 'kv' })

local function protect(content)
  local metatable = { __index = content, __newindex = readonly, __metatable = false }
  local proxy = setmetatable({}, metatable)
  proxies[proxy] = metatable
  return proxy
end

-- The proxies of the libraries serve all calls, until a script gets a copy of some proxy's members, which it could change.
local libraries

-- What raw access sees of a table. For a proxy that is a copy of its content, and of the tables that the content inherits from.
local function members(value)
  local metatable = proxies[value]
  if metatable and not metatable.members then
    local copy, layer = {}, metatable.__index
    while type(layer) == 'table' do
      for name, member in next, layer do
        copy[name] = member
      end
      layer = (getmetatable(layer) or {}).__index
    end
    metatable.members, libraries = copy, nil
  end
  return metatable and metatable.members or value
end

local function writable(value)
  if proxies[value] then
    error(READONLY, 0)
  end
  return value
end

-- The time limit is not checked inside library functions, so none of them may take long.
local function length(text)
  return (type(text) == 'string' or type(text) == 'number') and #tostring(text) or 0
end
local function too_long(name)
  error('string.' .. name .. ' is not available here for so many bytes', 3)
end

local find = string.find
function string.find(text, sought, from, plain)
  if length(sought) > 0x100000 or length(text) * length(sought) > 0x10000000 then
    too_long('find')
  end
  if not plain and length(sought) > 0 and find(sought, '[%^%$%*%+%?%.%(%[%%%-]') then
    error('string.find takes no patterns here: its fourth argument must be true', 2)
  end
  return find(text, sought, from, true)
end
for _, name in pairs({ 'match', 'gmatch', 'gsub' }) do
  string[name] = function()
    error('string.' .. name .. ' is not available here: a search for a pattern may take for ever', 2)
  end
end
string.dump, string.gfind = nil, nil
local rep = string.rep
function string.rep(text, count)
  local bytes = length(text) * (tonumber(count) or 0)
  if bytes > 0x100000 then
    too_long('rep')
  end
  -- The library takes some numbers below 0 for large ones.
  return (text == '' or bytes < 0) and '' or rep(text, count)
end
local function short(name, text)
  if length(text) > 0x100000 then
    error('string.' .. name .. ' is not available here for so many bytes', 3)
  end
  return text
end
-- Lua's errors name the variable through which a function was called.
local lower, upper, reverse = string.lower, string.upper, string.reverse
function string.lower(text)
  return lower(short('lower', text))
end
function string.upper(text)
  return upper(short('upper', text))
end
function string.reverse(text)
  return reverse(short('reverse', text))
end
math.random, math.randomseed = native.random, native.randomseed
-- The library truncates numbers to 32 bits, and would then iterate over positions that the script did not intend.
local function is_position(number)
  return number > -0x80000000 and number < 0x80000000
end
-- A few sparse keys can give a list a length of up to 2^30. No real list of that many elements fits into a script's memory.
local function check_list(name, list)
  if type(list) == 'table' and #list > 0x400000 then
    error('table.' .. name .. ' is not available here for so many elements', 3)
  end
end
local insert, remove, sort, foreach, foreachi = table.insert, table.remove, table.sort, table.foreach, table.foreachi
function table.insert(list, ...)
  check_list('insert', list)
  local position = select('#', ...) > 1 and tonumber((...)) or 1
  if not (position >= 1 and is_position(position)) then
    error("bad argument #2 to 'insert' (position out of bounds)", 2)
  end
  return insert(writable(list), ...)
end
local unpack = unpack
local function unpack_some(list, from, to)
  local first, last = tonumber(from) or 1, tonumber(to) or type(list) == 'table' and #list or 0
  if not (is_position(first) and is_position(last) and last - first < 8000) then
    error('too many results to unpack', 2)
  end
  return unpack(list, from, to)
end
local function is_less(one, other)
  return one < other
end
-- The time limit is checked only in Lua functions, so every callback of the library is wrapped in one.
function table.sort(list, less)
  check_list('sort', list)
  return sort(list, type(less) == 'function' and function(one, other) return less(one, other) end or less or is_less)
end
function table.foreach(list, run)
  return foreach(members(list), function(key, value) return run(key, value) end)
end
function table.foreachi(list, run)
  check_list('foreachi', list)
  return foreachi(list, function(at, value) return run(at, value) end)
end
function table.remove(list, ...)
  check_list('remove', list)
  return remove(list, ...)
end
getmetatable('').__metatable = false

-- A caught error as Redis would have raised it. Positions in this file mean nothing to a script.
local PRELUDE, caught, sub = 'prelude.lua:', native.caught, string.sub
local function raised(failure)
  if type(failure) == 'userdata' then
    failure = caught(failure)
  end
  -- When memory is exhausted, the time limit check fails with this error. A script that caught it would never stop.
  if failure == 'not enough memory' then
    error(failure, 0)
  end
  if type(failure) == 'string' and sub(failure, 1, #PRELUDE) == PRELUDE then
    return sub(failure, (find(failure, ' ', 1, true) or 0) + 1)
  end
  return failure
end
local pcall = pcall
-- The pcall of Redis returns the text of an error reply, not its table.
local function passed(done, ...)
  if done then
    return done, ...
  end
  local failure = raised((...))
  if type(failure) ~= 'table' then
    return done, failure
  end
  local text = failure.err
  if type(text) == 'string' or type(text) == 'number' then
    return done, text
  end
  return done, failure, text
end
-- The real xpcall runs its handler where the error is raised. If that is the time limit's hook, the handler would run without a limit.
local function handled(handler, done, ...)
  if done then
    return done, ...
  end
  local works, result = pcall(handler, raised((...)))
  if works then
    return done, result
  end
  return done, raised(result)
end

local base = {}
for _, name in pairs({ 'assert', 'error', 'getmetatable', 'ipairs', 'rawequal', 'select', 'setmetatable', 'tonumber', 'tostring', 'type',
  '_VERSION' }) do
  base[name] = _G[name]
end
base.unpack = unpack_some
function base.pcall(...)
  return passed(pcall(...))
end
function base.xpcall(run, handler)
  return handled(handler, pcall(run))
end
function base.pairs(value)
  return pairs(members(value))
end
function base.next(value, key)
  return next(members(value), key)
end
function base.rawget(value, key)
  return rawget(members(value), key)
end
function base.rawset(value, ...)
  return rawset(writable(value), ...)
end
setmetatable(base, { __index = unknown })

local constants = { REDIS_VERSION = '7.2.4', REDIS_VERSION_NUM = 0x00070204, LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2,
  LOG_WARNING = 3, REPL_NONE = 0, REPL_AOF = 1, REPL_SLAVE = 2, REPL_REPLICA = 2, REPL_ALL = 3, error_reply = native.error_reply,
  status_reply = native.status_reply }
function constants.replicate_commands()
  return true
end
function constants.breakpoint()
  return false
end
function constants.debug() end
function constants.set_repl() end
function constants.log() end

return function(script, keys, arguments, call, protected_call, setresp, sha1hex, explain)
  local redis = setmetatable({ call = call, pcall = protected_call, setresp = setresp, sha1hex = sha1hex }, { __index = constants })
  local environment
  libraries = libraries or { protect(string), protect(table), protect(math) }
  local globals = { KEYS = keys, ARGV = arguments, redis = protect(redis), string = libraries[1], table = libraries[2], math = libraries[3],
    _G = false }
  environment = protect(setmetatable(globals, { __index = base }))
  globals._G = environment
  setfenv(script, environment)
  return xpcall(script, explain)
end
