/** Tests how scripts see and return the types of reply that a command can have. */
import { expect, test } from 'vitest'
import { LuaScriptInterpreter } from '../../../../server/redis/lua/interpreter.ts'
import { ReplyWriter } from '../../../../server/redis/resp/reply-writer.ts'
import { luaMeter } from '../../../support/program-host.ts'

const interpreter = new LuaScriptInterpreter()

/**
 * Runs a script whose commands all get `commandReply`.
 * @returns the script's own reply, in the RESP version `protocol`.
 */
function run(source: string, commandReply: string, protocol: 2 | 3): string {
  const reply = new ReplyWriter()
  reply.protocol = protocol
  const runCommand = () => Buffer.from(commandReply, 'latin1')
  interpreter.run({ source, keys: [], args: [] }, runCommand, reply, luaMeter())
  return reply.written.toString('latin1')
}

/**
 * The reply to a command, and the Lua value that the script gets. Redis 7.0.15 gives the same values. A value
 * is written as `type:value`, and a table as `{key=value,key=value}`.
 */
const REPLIES = [
  [':12345\r\n', 'number:12345'],
  [':-9007199254740992\r\n', 'number:-9.007199254741e+15'],
  ['$3\r\na\0b\r\n', 'string:a\0b'],
  ['_\r\n', 'nil:nil'],
  ['#t\r\n', 'boolean:true'],
  ['#f\r\n', 'boolean:false'],
  [',3.141\r\n', '{string:double=number:3.141}'],
  [',-inf\r\n', '{string:double=number:-inf}'],
  ['(12345678901234567890\r\n', '{string:big_number=string:12345678901234567890}'],
  ['=9\r\ntxt:hello\r\n', '{string:verbatim_string={string:format=string:txt,string:string=string:hello}}'],
  ['~1\r\n:1\r\n', '{string:set={number:1=boolean:true}}'],
  ['%1\r\n$1\r\na\r\n#f\r\n', '{string:map={string:a=boolean:false}}'],
  ['*2\r\n:1\r\n*1\r\n+OK\r\n', '{number:1=number:1,number:2={number:1={string:ok=string:OK}}}'],
  ['*0\r\n', '{}'],
] as const

/** A script that calls a command, and describes the Lua value that it gets. */
const SHOW = `
  local function show(value)
    if type(value) ~= 'table' then return type(value) .. ':' .. tostring(value) end
    local fields = {}
    for key, field in pairs(value) do fields[#fields + 1] = show(key) .. '=' .. show(field) end
    table.sort(fields)
    return '{' .. table.concat(fields, ',') .. '}'
  end
  return show(redis.call('get', 'a'))
`

test.each(REPLIES)('a script sees %j as %s, and can return it', (commandReply, seen) => {
  expect(run(SHOW, commandReply, 2)).toBe(`$${seen.length}\r\n${seen}\r\n`)
  expect(run("redis.setresp(3) return redis.call('get', 'a')", commandReply, 3)).toBe(commandReply)
})

test('a script sees the null replies of RESP2 as false, and that of RESP3 as nil', () => {
  expect(run(SHOW, '$-1\r\n', 2)).toContain('boolean:false')
  expect(run(SHOW, '*-1\r\n', 2)).toContain('boolean:false')
  expect(run(SHOW, '_\r\n', 2)).toContain('nil:nil')
})
