/** No script may do much work, use much memory, or leave any state for the next script. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { LuaScriptInterpreter } from '../../../../server/redis/lua/interpreter.ts'
import { LuaSandbox } from '../../../../server/redis/lua/sandbox.ts'
import { BatchAbortedError, ReplyError } from '../../../../server/redis/resp/reply-error.ts'
import { ReplyWriter } from '../../../../server/redis/resp/reply-writer.ts'
import { luaMeter } from '../../../support/program-host.ts'
import { SmallStore } from './small-store.ts'

const interpreter = new LuaScriptInterpreter()
const store = new SmallStore()

/** Runs a script in the shared interpreter. @returns its raw reply. */
function run(source: string): string {
  const reply = new ReplyWriter()
  interpreter.run(
    { source, keys: [], args: [] },
    (args, protocol) => store.call(args, protocol),
    reply,
    luaMeter(),
  )
  return reply.written.toString('latin1')
}

/** Checks that the shared interpreter still runs scripts. */
const expectInterpreterWorks = () => expect(run('return 7')).toBe(':7\r\n')

/** Stands for `redis.call` in scripts whose commands do not matter. */
const emptyReply = () => Buffer.from('')

/** Scripts that never end, or that build a huge string or reply. Some try to catch their own abort. */
const EXCESSIVE_SCRIPTS = [
  'while true do end',
  'while true do pcall(function() while true do end end) end',
  'return pcall(function() while true do end end)',
  'while true do coroutine.wrap(function() end)() end',
  'coroutine.wrap(function() while true do end end)()',
  'return xpcall(function() while true do end end, function() while true do end end)',
  'local t = setmetatable({}, {__index = function(t, k) return t[k + 1] end}) while true do pcall(function() return t[1] end) end',
  'while true do redis.call("echo", "a") end',
  'while true do redis.pcall("nothing") end',
  'local s = ("x"):rep(1000000) while true do s = s .. "x" end',
  'return ("x"):rep(20000000)',
  'while true do (("a"):rep(1000)):gsub("%w", "b") end',
  'local t = {} for i = 1, 20 do t = {t, t} end return t',
  'local t = {} for i = 1, 18 do t = {t, t} end return cjson.encode(t)',
  'local t = {} for i = 1, 7000 do t[i] = i end while true do unpack(t) end',
  'local function f(...) return select("#", ...) end local function g(...) while true do f(...) end end local t = {} for i = 1, 7000 do t[i] = i end g(unpack(t))',
  'load(function() return " " end)',
  'table.sort({1, 2, 3}, function() while true do end end)',
  'for _ in function() return 1 end do end',
]

test.each(EXCESSIVE_SCRIPTS)('a script that needs too much is stopped: %s', (source) => {
  expect(() => run(source)).toThrow(BatchAbortedError)
  expectInterpreterWorks()
})

test('a script that exceeds the memory limit gets an error, which pcall can catch', () => {
  const small = new LuaScriptInterpreter({ memoryBytesMax: 20 * 1024 * 1024 })
  const allocate25Megabytes = 'local t = {} for i = 1, 25 do t[i] = ("x"):rep(1000000 + i) end'
  const reply = new ReplyWriter()
  expect(() =>
    small.run({ source: allocate25Megabytes, keys: [], args: [] }, emptyReply, reply, luaMeter()),
  ).toThrow('not enough memory')

  // pcall returns false, which becomes a null in the reply, and the error.
  const source = `return {pcall(function() ${allocate25Megabytes} end)}`
  small.run({ source, keys: [], args: [] }, emptyReply, reply, luaMeter())
  expect(reply.written.toString()).toBe('*2\r\n$-1\r\n$17\r\nnot enough memory\r\n')
})

test('an exception in a command reaches the caller in spite of pcall, and the next script runs', () => {
  const reply = new ReplyWriter()
  const fail = () => {
    throw new Error('from the command')
  }
  const source = 'return pcall(redis.call, "get", "a")'
  expect(() => interpreter.run({ source, keys: [], args: [] }, fail, reply, luaMeter())).toThrow(
    'from the command',
  )
  expect(reply.length).toBe(0)
  expectInterpreterWorks()
})

test('a full cache keeps the newest script, and the oldest is compiled again for its next run', () => {
  // These scripts have 6 MB together, and the cache holds 2 MiB.
  const scriptCount = 1500
  const source = (number: number) => `local a = '${'x'.repeat(4000)}' return ${number}`
  for (let i = 0; i < scriptCount; i++) expect(run(source(i))).toBe(`:${i}\r\n`)
  const compile = vi.spyOn(LuaSandbox.prototype, 'compile')
  onTestFinished(() => compile.mockRestore())

  run(source(scriptCount - 1))
  expect(compile).not.toHaveBeenCalled()

  expect(run(source(0))).toBe(':0\r\n')
  expect(compile).toHaveBeenCalledTimes(1)
})

/** Lua statements that try to leave state behind for later scripts. */
const STATE_CHANGING_SCRIPTS = [
  'x = 1',
  'rawset(_G, "x", 1)',
  'rawset(math, "x", 1)',
  'table.insert(math, 1)',
  'table.insert(_G, 1)',
  'setmetatable(_G, {__index = {x = 1}})',
  'setmetatable(string, nil)',
  'getmetatable("").__index = {}',
  'getmetatable("").__index.upper = nil',
  'getmetatable("").__add = function() return 1 end',
  'string.upper = string.lower',
  'rawget(_G, "math").floor = nil',
  'for name, library in pairs(_G) do if type(library) == "table" then library.x = 1 end end',
  'for name, library in pairs(_G) do pcall(rawset, library, "x", 1) end',
  'local _, library = next(_G) library.x = 1',
  'KEYS.x = 1 ARGV.x = 1 KEYS[9] = "a"',
  'redis.setresp(3)',
  'math.randomseed(5) math.random()',
  'cjson.encode_max_depth(1) cjson.encode_sparse_array(true)',
  'collectgarbage("stop")',
  'coroutine.wrap(function() coroutine.yield() x = 1 end)()',
  'error(math)',
  'error(setmetatable({}, {__index = function() x = 1 end}))',
  'error(setmetatable({err = "a"}, {__newindex = function() x = 1 end}))',
  'loadstring("x = 1")()',
  'return setmetatable({}, {__index = function() x = 1 end})',
]

/**
 * A script that returns the state that scripts share: every global and library entry, and then some values
 * that show changes of KEYS, of the strings' metatable, of cjson's settings and of the RESP version.
 */
const DUMP_SHARED_STATE = `
  local seen = {}
  local function show(name, value)
    seen[#seen + 1] = name .. ' ' .. (type(value) == 'table' and 'table' or tostring(value))
    if type(value) == 'table' and name ~= '_G' then
      for key, entry in pairs(value) do show(name .. '.' .. tostring(key), entry) end
    end
  end
  for name, value in pairs(_G) do show(name, value) end
  table.sort(seen)
  return {seen, #KEYS, #_G, ('a'):upper(), tostring(getmetatable('').__add), cjson.encode({[100] = {{}}, a = 1}), true}
`

test.each(STATE_CHANGING_SCRIPTS)('a script leaves nothing behind: %s', (source) => {
  const fresh = new LuaScriptInterpreter()
  const dumpSharedState = () => {
    const reply = new ReplyWriter()
    fresh.run({ source: DUMP_SHARED_STATE, keys: ['k'], args: [] }, emptyReply, reply, luaMeter())
    return reply.written.toString('latin1')
  }
  const before = dumpSharedState()
  expect(before).toContain('string.upper function')
  try {
    fresh.run({ source, keys: [], args: [] }, emptyReply, new ReplyWriter(), luaMeter())
  } catch (error) {
    // The attempt may fail, but it must have compiled and run.
    expect(error).toBeInstanceOf(ReplyError)
    expect(String(error)).not.toContain('Error compiling')
  }
  expect(dumpSharedState()).toBe(before)
})
