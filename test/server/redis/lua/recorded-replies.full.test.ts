/** Checks that the recorded replies are those of redis-server. `REWRITE=1` records them again. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type RealRedis, RedisWire, startRealRedis } from '../../../support/redis-wire.ts'
import { type RecordedScript, readScripts, SCRIPT_FILES, shown, writeReplies } from './recorded-scripts.ts'

let redis: RealRedis | undefined
beforeAll(async () => {
  redis = await startRealRedis({ cluster: false })
})
afterAll(() => redis?.stop())

async function repliesFromRedis(scripts: readonly RecordedScript[], protocol: 2 | 3): Promise<string[]> {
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

test.each(SCRIPT_FILES)('%s has the replies of redis-server', async (file) => {
  const scripts = readScripts(file)
  const [resp2, resp3] = [await repliesFromRedis(scripts, 2), await repliesFromRedis(scripts, 3)]
  const replies = scripts.map((_, index) => [resp2[index] ?? '', resp3[index] ?? ''] as const)
  if (process.env['REWRITE'] === '1') writeReplies(file, replies)
  else expect(replies).toEqual(scripts.map((script) => script.replies))
})
