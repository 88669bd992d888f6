/** Scripts have the replies that Redis 7.0.15 gives them, byte by byte. */
import { expect, test } from 'vitest'
import { LuaScriptInterpreter } from '../../../../server/redis/lua/interpreter.ts'
import { ReplyError } from '../../../../server/redis/resp/reply-error.ts'
import { ReplyWriter } from '../../../../server/redis/resp/reply-writer.ts'
import { luaMeter } from '../../../support/program-host.ts'
import { type RecordedScript, readScripts, SCRIPT_FILES, shown } from './recorded-scripts.ts'
import { SmallStore } from './small-store.ts'

const interpreter = new LuaScriptInterpreter()

function replyFromInterpreter(script: RecordedScript, protocol: 2 | 3): string {
  const reply = new ReplyWriter()
  reply.protocol = protocol
  const store = new SmallStore()
  try {
    interpreter.run(script, (args, scriptProtocol) => store.call(args, scriptProtocol), reply, luaMeter())
  } catch (error) {
    if (!(error instanceof ReplyError)) throw error
    reply.error(error.message)
  }
  return shown(reply.written.toString('latin1'))
}

test.each(SCRIPT_FILES)('the interpreter gives the replies that are recorded in %s', (file) => {
  const scripts = readScripts(file)
  const show = (script: RecordedScript, [resp2, resp3]: readonly [string, string]) =>
    `${script.source}\n----\n${resp2}\n---- RESP3\n${resp3}`
  expect(
    scripts.map((script) => show(script, [replyFromInterpreter(script, 2), replyFromInterpreter(script, 3)])),
  ).toEqual(scripts.map((script) => show(script, script.replies)))
})
