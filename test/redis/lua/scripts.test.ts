/** Scripts have the replies that Redis 7.0.15 gives them, byte by byte. */
import { spawnSync } from 'node:child_process'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Interpreter } from '../../../redis/lua/interpreter.ts'
import { ReplyError } from '../../../redis/resp/reply-error.ts'
import { ReplyWriter } from '../../../redis/resp/reply-writer.ts'
import { type RealRedis, RedisWire, startRealRedis } from '../../support/redis-wire.ts'
import { countedTime } from './counted-time.ts'
import { type RecordedScript, readScripts, shown, writeReplies } from './recorded-scripts.ts'
import { SmallStore } from './small-store.ts'

const FILES = ['scripts.txt', 'libraries.txt', 'applications.txt'].map(
  (name) => new URL(name, import.meta.url),
)
const isInstalled = spawnSync('redis-server', ['--version']).status === 0

const interpreter = new Interpreter()

function ours(script: RecordedScript, protocol: 2 | 3): string {
  const reply = new ReplyWriter()
  reply.protocol = protocol
  const store = new SmallStore()
  try {
    interpreter.run(script, (args, version) => store.call(args, version), reply, countedTime())
  } catch (error) {
    if (!(error instanceof ReplyError)) throw error
    reply.error(error.message)
  }
  return shown(reply.written.toString('latin1'))
}

let redis: RealRedis | undefined
beforeAll(async () => {
  if (isInstalled) redis = await startRealRedis({ cluster: false })
})
afterAll(() => redis?.stop())

async function theirs(scripts: readonly RecordedScript[], protocol: 2 | 3): Promise<string[]> {
  const wire = await RedisWire.open(redis?.port ?? 0)
  await wire.ask('HELLO', String(protocol))
  const replies: string[] = []
  for (const { source, keys, args } of scripts) {
    await wire.ask('FLUSHALL')
    replies.push(shown(await wire.ask('EVAL', source, String(keys.length), ...keys, ...args)))
  }
  wire.close()
  return replies
}

test.runIf(isInstalled).each(FILES)('%s has the replies of redis-server', async (file) => {
  const scripts = readScripts(file)
  const [second, third] = [await theirs(scripts, 2), await theirs(scripts, 3)]
  const replies = scripts.map((_, index) => [second[index] ?? '', third[index] ?? ''] as const)
  if (process.env['REWRITE'] === '1') writeReplies(file, replies)
  else expect(replies).toEqual(scripts.map((script) => script.replies))
})

test.each(FILES)('%s has the replies of the interpreter', (file) => {
  const scripts = readScripts(file)
  const show = (script: RecordedScript, [second, third]: readonly [string, string]) =>
    `${script.source}\n----\n${second}\n---- RESP3\n${third}`
  expect(scripts.map((script) => show(script, [ours(script, 2), ours(script, 3)]))).toEqual(
    scripts.map((script) => show(script, script.replies)),
  )
})
