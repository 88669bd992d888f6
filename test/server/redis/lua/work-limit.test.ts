/** A script is stopped after a fixed amount of work, which is counted in Lua code and in the libraries. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { LuaScriptInterpreter } from '../../../../server/redis/lua/interpreter.ts'
import { LuaVm } from '../../../../server/redis/lua/lua-vm.ts'
import { tooMuchLua, WORK_UNITS_MAX, WorkMeter } from '../../../../server/redis/programs/work-meter.ts'
import { ReplyWriter } from '../../../../server/redis/resp/reply-writer.ts'
import { luaMeter } from '../../../support/program-host.ts'

const interpreter = new LuaScriptInterpreter()

function run(source: string, meter = luaMeter(), args: string[] = []): string {
  const reply = new ReplyWriter()
  interpreter.run({ source, keys: [], args }, () => Buffer.from('+OK\r\n'), reply, meter)
  return reply.written.toString('latin1')
}

/** Creates a meter that has only 400 units of work left. */
function nearlySpent(): WorkMeter {
  const meter = luaMeter()
  meter.spend(WORK_UNITS_MAX - 400)
  return meter
}

const LONG_SOURCE = `local a = 0 ${'a = a + 1 '.repeat(10_000)}`
const NUMBERS = `[${Array(5000).fill(1)}]`

test.each([
  ['a search', "return ARGV[1]:find('a*b')", 'a'.repeat(1000)],
  ['a replacement', "return #ARGV[1]:gsub('.', 'b')", 'a'.repeat(100_000)],
  ['a change of case', 'return #ARGV[1]:upper()', 'a'.repeat(200_000)],
  ['the compiler', LONG_SOURCE, ''],
  ['decoding JSON', 'return #cjson.decode(ARGV[1])', NUMBERS],
  ['escaping JSON', 'return #cjson.encode(ARGV[1])', '\n'.repeat(20_000)],
  // The first three bytes begin a MessagePack array of 10,000 items.
  ['unpacking', 'return #cmsgpack.unpack(ARGV[1])', `\xdc\x27\x10${'\x01'.repeat(10_000)}`],
  ['a format of struct', 'return struct.size(ARGV[1])', 'b'.repeat(5000)],
  ['parsing a number', 'return tonumber(ARGV[1], 16) > 0', '1'.repeat(20_000)],
])('work is counted inside %s, and not only for Lua instructions', (_, source, argument) => {
  // The meter has enough left to pass the argument, but not for the work. A fresh meter has enough for both.
  expect(() => run('return #ARGV[1]', nearlySpent(), [argument])).not.toThrow()
  expect(() => run(source, nearlySpent(), [argument])).toThrow(tooMuchLua(WORK_UNITS_MAX))
  expect(() => run(source, luaMeter(), [argument])).not.toThrow()
})

test('a copy of a string counts at least a unit for each 4 KiB, although it is one instruction', () => {
  const meter = luaMeter()
  // The copies differ, because Lua compares an equal string byte by byte, and that would count too.
  run('for i = 1, 20 do local copy = ARGV[1] .. i end', meter, ['a'.repeat(2 ** 20)])
  expect(meter.units).toBeGreaterThan((20 * 2 ** 20) / 4096)
})

test('SCRIPT LOAD is stopped if compiling takes too much work', () => {
  expect(() => new LuaScriptInterpreter().load(LONG_SOURCE, nearlySpent())).toThrow(
    tooMuchLua(WORK_UNITS_MAX),
  )
})

/** Creates a meter whose clock advances by `msPerReport` each time that a script reports its progress. */
function slowMeter({ msPerReport }: { msPerReport: number }): WorkMeter {
  let nowMs = 0
  const onWork = () => {
    nowMs += msPerReport
  }
  return new WorkMeter({ environment: { timers: { nowMs: () => nowMs } }, onWork }, tooMuchLua)
}

test('a script finishes on a slow machine, and gets TRYAGAIN only on an extremely slow one', () => {
  // The script is stopped after 30 s. That is 300 reports at the first speed, and 3 at the second.
  const source = 'for i = 1, 1e7 do end return 1'
  expect(run(source, slowMeter({ msPerReport: 100 }))).toBe(':1\r\n')
  expect(() => run(source, slowMeter({ msPerReport: 10_000 }))).toThrow(/^TRYAGAIN .* delayed the request/)
})

// A string may have 9 MiB. The first script needs 10 MiB, and the others need 12 MiB.
test.each([
  "return #('x'):rep(10 * 2^20)",
  "local s = ('x'):rep(4 * 2^20) return #cjson.encode({s, s, s})",
  "local s = ('x'):rep(4 * 2^20) return #cmsgpack.pack({s, s, s})",
  "local s = ('x'):rep(4 * 2^20) return #struct.pack('c0c0c0', s, s, s)",
  "local s = ('x'):rep(4 * 2^20) return redis.call('del', s, s, s)",
])('a script is stopped if a library function would build too long a string: %s', (source) => {
  expect(() => run(source)).toThrow('needs a string of more than')
})

test('the Lua VM does not keep the meter of a script that does not compile', () => {
  // The VM is private to the interpreter. The spy reveals it, as the `this` of the call.
  const begin = vi.spyOn(LuaVm.prototype, 'begin')
  onTestFinished(() => begin.mockRestore())
  expect(() => run('return (')).toThrow('Error compiling script')
  expect(begin.mock.contexts[0]).toHaveProperty('meter', null)
})
