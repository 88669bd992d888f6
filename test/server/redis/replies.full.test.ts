/** Sends the requests of commands.txt to our server and to redis-server, and compares their replies. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { splitInlineCommand } from '../../../server/redis/resp/inline-command.ts'
import { encodeRequest, type RealRedis, RedisWire, startRealRedis } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

const REQUESTS = readFileSync(join(import.meta.dirname, 'commands.txt'), 'utf8')
  .split('\n')
  .filter((line) => line !== '' && !line.startsWith('#'))

let real: RealRedis
let solo: SoloServer

beforeAll(async () => {
  real = await startRealRedis()
  solo = await startSoloServer()
})

afterAll(async () => {
  await real?.stop()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

/**
 * Rounds times to live and idle times, because time passes between requests. All such times in the file are
 * multiples of 20 s.
 */
const withRoundedTimes = (line: string, reply: string): string =>
  /^(TTL|OBJECT IDLETIME) /.test(line)
    ? reply.replace(/(?<=^:)\d+/, (seconds) => String(20 * Math.round(Number(seconds) / 20)))
    : reply

/** Returns the replies to all requests, each labelled with the request's number and text. */
async function repliesAt(port: number, protocol: string): Promise<string[]> {
  const wire = await RedisWire.open(port)
  await wire.ask('FLUSHALL')
  await wire.ask('HELLO', protocol)
  const replies: string[] = []
  for (const [i, line] of REQUESTS.entries()) {
    wire.send(encodeRequest(splitInlineCommand(line) ?? []))
    replies.push(`${i} ${line} -> ${JSON.stringify(withRoundedTimes(line, await wire.reply()))}`)
  }
  wire.close()
  return replies
}

describe('replies equal those of Redis 7', () => {
  for (const protocol of ['2', '3']) {
    test(`${REQUESTS.length} requests over RESP${protocol}, reply for reply`, async () => {
      expect(await repliesAt(solo.listener.port, protocol)).toEqual(await repliesAt(real.port, protocol))
    })
  }
})
