/**
 * Tests the two ways to stop a script: the counter in the Lua code, and the timer for JavaScript functions.
 */
import { expect, test } from 'vitest'
import { LuaScriptInterpreter } from '../../../redis/lua/interpreter.ts'
import type { LuaVm } from '../../../redis/lua/lua-vm.ts'
import { nodeScriptTimer } from '../../../redis/lua/node-script-timer.ts'
import { deterministicScriptTimer, type ScriptTimer } from '../../../redis/lua/script-timer.ts'
import {
  ScriptCpuStarvedError,
  ScriptCpuTimeBudget,
  ScriptLimitError,
} from '../../../redis/lua/time-budget.ts'
import { ReplyWriter } from '../../../redis/resp/reply-writer.ts'

const LARGE = "('x'):rep(20000)"
const TOO_LONG = 'has run for more than 90 ms'

function run(
  interpreter: LuaScriptInterpreter,
  source: string,
  timer: ScriptTimer,
  onCommand = () => {},
): string {
  const reply = new ReplyWriter()
  const call = () => {
    onCommand()
    return Buffer.from('+OK\r\n')
  }
  interpreter.run({ source, keys: [], args: [] }, call, reply, new ScriptCpuTimeBudget(timer))
  return reply.written.toString('latin1')
}

/** Creates a timer that expires when it is checked for the `last`-th time. */
function upAtLook(last: number): ScriptTimer {
  let looks = 0
  return { ...deterministicScriptTimer(), nowMs: () => 10 * ++looks, cpuMs: () => (looks < last ? 0 : 1000) }
}

test.each([
  ['a search', "return (('a'):rep(1000)):find('a*b')"],
  ['a replacement', "return #(('a'):rep(500000)):gsub('.', 'b')"],
  ['a change of case', "return #(('a'):rep(1000000)):upper()"],
  ['a comparison of strings', "local a = ('a'):rep(1000000) return a .. 'b' < a .. 'c'"],
  ['the compiler', `local a = 0 ${'a = a + 1 '.repeat(10_000)}`],
])('the time is checked inside %s, which is one step of Lua or none', (_, source) => {
  expect(() => run(new LuaScriptInterpreter(), source, upAtLook(40))).toThrow(TOO_LONG)
  expect(() => run(new LuaScriptInterpreter(), source, upAtLook(1e9))).not.toThrow()
})

test('SCRIPT LOAD is stopped as well', () => {
  const source = `local a = 0 ${'a = a + 1 '.repeat(10_000)}`
  expect(() => new LuaScriptInterpreter().load(source, new ScriptCpuTimeBudget(upAtLook(40)))).toThrow(
    TOO_LONG,
  )
})

test('the real clock stops a script without an end', () => {
  expect(() => run(new LuaScriptInterpreter(), 'while true do end', nodeScriptTimer)).toThrow(TOO_LONG)
})

test.each([
  ['computes', () => performance.now()],
  ['sleeps', () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000)],
])('with the counter switched off, the timer stops a function that %s, and Lua is discarded', (_, wait) => {
  let [machines, hasEnded] = [0, false]
  const block = () => {
    for (const endsAtMs = performance.now() + 30_000; performance.now() < endsAtMs; ) wait()
    hasEnded = true
    return 0
  }
  const moreLibraries = (_: LuaVm) => {
    machines++
    return { test: { block } }
  }
  const interpreter = new LuaScriptInterpreter({ moreLibraries })
  const timer = { ...nodeScriptTimer, nowMs: () => 0 }
  expect(() => run(interpreter, `pcall(test.block, ${LARGE}) return 1`, timer)).toThrow(ScriptLimitError)
  expect(run(interpreter, 'return 7', timer)).toBe(':7\r\n')
  expect({ machines, hasEnded }).toEqual({ machines: 2, hasEnded: false })
})

test('no command runs under the timer, wherever the script calls it', () => {
  let [depth, timed] = [0, 0]
  const runFor = (_: number, work: () => number) => {
    depth++
    timed++
    try {
      return work()
    } finally {
      depth--
    }
  }
  const depths: number[] = []
  const source = `
    local function call() redis.call('set', 'k', ${LARGE}) end
    local t = setmetatable({${LARGE}}, {__index = call, __newindex = call, __tostring = call, __len = call})
    cjson.encode(t) cmsgpack.pack(t) pcall(struct.pack, 'c0', t) pcall(string.format, '%s', t)
    local replaced = (${LARGE}):gsub('^x', call)
    table.sort({${LARGE}, ${LARGE}}, call)
    pcall(call, ${LARGE})
    load(call, ${LARGE})`
  run(new LuaScriptInterpreter(), source, { ...deterministicScriptTimer(), runFor }, () => depths.push(depth))
  expect(timed).toBe(4)
  expect(depths).toEqual([0, 0, 0, 0])
})

test('a busy machine stops no script: small calls need no timer, and only CPU time counts', () => {
  let nowMs = 0
  const busy = { nowMs: () => (nowMs += 1000), cpuMs: () => nowMs / 1e6, runFor: () => null }
  const small = "for i = 1, 100 do redis.call('set', 'k', cjson.encode({i, 'text'})) end return 1"
  expect(run(new LuaScriptInterpreter(), small, busy)).toBe(':1\r\n')
  expect(() => run(new LuaScriptInterpreter(), `cjson.encode(${LARGE})`, busy)).toThrow(ScriptCpuStarvedError)
})

test.each([
  "return #('x'):rep(10 * 2^20)",
  "local s = ('x'):rep(4 * 2^20) return #cjson.encode({s, s, s})",
  "local s = ('x'):rep(4 * 2^20) return #cmsgpack.pack({s, s, s})",
  "local s = ('x'):rep(4 * 2^20) return #struct.pack('c0c0c0', s, s, s)",
  "local s = ('x'):rep(4 * 2^20) return redis.call('del', s, s, s)",
])('a size is checked before the memory is taken: %s', (source) => {
  expect(() => run(new LuaScriptInterpreter(), source, deterministicScriptTimer())).toThrow(
    'needs a string of more than',
  )
})
