/** Tests pub/sub at one server: channels, keyspace events, and the messages that scripts publish. */
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { type Principal, UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import { asMillis, asVersion } from '../../../protocol/ids.ts'
import { decodeProgramSideEffects } from '../../../protocol/programs.ts'
import { RedisProgram } from '../../../server/redis/programs/program.ts'
import { encodePubSubMessageForServers } from '../../../server/redis/pubsub/channels.ts'
import { lookUpCommand } from '../../../server/redis/registry.ts'
import { RespRequestArguments } from '../../../server/redis/resp/request-reader.ts'
import { programServices, runProgram } from '../../support/program-host.ts'
import { protocolOf } from '../../support/protocols.ts'
import { RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

let solo: SoloServer

beforeAll(async () => {
  solo = await startSoloServer()
})

afterAll(async () => {
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

test('a replication protocol without a change feed does not promise keyspace events', async () => {
  const other = await startSoloServer({
    protocol: protocolOf('primary-backup'),
  })
  const wire = await RedisWire.open(other.listener.port)
  expect(await wire.ask('CONFIG', 'SET', 'notify-keyspace-events', 'Ex')).toMatch(
    /^-ERR .* no keyspace events/,
  )
  // The setting is still the empty string, which turns all events off. Only that value may be set.
  expect(await wire.ask('CONFIG', 'GET', 'notify-keyspace-events')).toMatch(/\$0\r\n\r\n$/)
  expect(await wire.ask('CONFIG', 'SET', 'notify-keyspace-events', '')).toBe('+OK\r\n')
  await other.close()
  expect(other.bugs).toEqual([])
})

const open = () => RedisWire.open(solo.listener.port)
/** Returns the strings in a reply, without its lengths and integers. */
const stringsIn = (reply: string) => reply.split('\r\n').filter((line) => !/^[*$>:]|^$/.test(line))

describe('channels', () => {
  test('a message reaches those who are subscribed, by name and by pattern', async () => {
    const [subscriber, other, publisher] = await Promise.all([open(), open(), open()])
    await subscriber.ask('SUBSCRIBE', 'news')
    await other.ask('PSUBSCRIBE', 'n[ae]*')
    expect(await publisher.ask('PUBLISH', 'news', 'hello')).toBe(':2\r\n')
    expect(stringsIn(await subscriber.reply())).toEqual(['message', 'news', 'hello'])
    expect(stringsIn(await other.reply())).toEqual(['pmessage', 'n[ae]*', 'news', 'hello'])
    expect(await publisher.ask('PUBLISH', 'nothing', 'x')).toBe(':0\r\n')
    subscriber.close()
    other.close()
    publisher.close()
  })

  test('a message from another server reaches a local subscriber', async () => {
    const subscriber = await open()
    const channel = '\xffnews' // a name need not be valid UTF-8
    await subscriber.ask('SUBSCRIBE', channel)
    solo.listener.channels.onMessage(encodePubSubMessageForServers('channels', channel, Buffer.from('one')))
    expect(stringsIn(await subscriber.reply())).toEqual(['message', channel, 'one'])
    subscriber.close()
  })

  test('over RESP3, a pushed message stays in order with the replies', async () => {
    const wire = await open()
    await wire.ask('HELLO', '3')
    wire.send(Buffer.from('SUBSCRIBE a\r\nPUBLISH a 1\r\nPING\r\n'))
    expect(stringsIn(await wire.reply())).toEqual(['subscribe', 'a'])
    expect(stringsIn(await wire.reply())).toEqual(['message', 'a', '1'])
    expect(await wire.reply()).toBe(':1\r\n')
    expect(await wire.reply()).toBe('+PONG\r\n')
    await wire.ask('UNSUBSCRIBE')
    wire.close()
  })
})

describe('keyspace events', () => {
  let subscriber: RedisWire
  let writer: RedisWire

  beforeAll(async () => {
    subscriber = await open()
    writer = await open()
    await subscriber.ask('PSUBSCRIBE', '__keyevent@0__:*')
  })

  afterAll(() => {
    subscriber.close()
    writer.close()
  })

  async function expectEvents(key: string, events: readonly string[]): Promise<void> {
    for (const event of events)
      expect(stringsIn(await subscriber.reply())).toEqual([
        'pmessage',
        '__keyevent@0__:*',
        `__keyevent@0__:${event}`,
        key,
      ])
  }

  test('the writes and the expiry of a string cause events', async () => {
    await writer.ask('SET', 'k', 'v')
    await expectEvents('k', ['set'])
    await writer.ask('SET', 'k', 'v', 'PX', '1')
    await expectEvents('k', ['set', 'expire', 'expired'])
  })

  test('commands on a hash cause events for its key, and not for each field', async () => {
    await writer.ask('HSET', 'h', 'a', '1', 'b', '2')
    await expectEvents('h', ['hset'])
    await writer.ask('PEXPIRE', 'h', '100000')
    await writer.ask('PERSIST', 'h')
    await expectEvents('h', ['expire', 'persist'])

    // The removal of the last field also deletes the key.
    await writer.ask('HDEL', 'h', 'a')
    await writer.ask('HDEL', 'h', 'b')
    await expectEvents('h', ['hdel', 'hdel', 'del'])

    await writer.ask('HSET', 'h', 'a', '1')
    await writer.ask('PEXPIRE', 'h', '1')
    await expectEvents('h', ['hset', 'expire', 'expired'])
  })

  test('commands on a sorted set cause the events zadd, zincr, zpopmin and del', async () => {
    await writer.ask('ZADD', 'z', '1', 'a', '2', 'b')
    await writer.ask('ZINCRBY', 'z', '1', 'b')
    // An option may be repeated, so INCR must be found at any position.
    await writer.ask('ZADD', 'z', 'XX', 'XX', 'XX', 'XX', 'XX', 'INCR', '1', 'b')
    await writer.ask('ZPOPMIN', 'z')
    await writer.ask('DEL', 'z')
    await expectEvents('z', ['zadd', 'zincr', 'zincr', 'zpopmin', 'del'])
  })

  test('with the setting Ex, only an expiry causes an event', async () => {
    await writer.ask('SET', 'k', 'v')
    await expectEvents('k', ['set'])

    await writer.ask('CONFIG', 'SET', 'notify-keyspace-events', 'Ex')
    await writer.ask('DEL', 'k')
    await writer.ask('SET', 'other', 'v', 'PX', '1')
    await expectEvents('other', ['expired'])

    // Later tests need all events again.
    await writer.ask('CONFIG', 'SET', 'notify-keyspace-events', 'KEA')
  })
})

describe('messages of scripts', () => {
  /** Lua statements that set the script's key, and publish its argument. More statements can follow. */
  const PUBLISH_STATEMENTS = "redis.call('SET', KEYS[1], 1) redis.call('PUBLISH', 'topic', ARGV[1])"
  /** A script that does the same, and returns the reply of PUBLISH. */
  const PUBLISH_SCRIPT = "redis.call('SET', KEYS[1], 1) return redis.call('PUBLISH', 'topic', ARGV[1])"

  test('are published when the script has committed', async () => {
    const [subscriber, publisher] = await Promise.all([open(), open()])
    await subscriber.ask('PSUBSCRIBE', 'to*')
    const nextMessage = async () => stringsIn(await subscriber.reply()).at(-1)

    // Inside a script PUBLISH returns 0, because the message is sent only later.
    expect(await publisher.ask('EVAL', PUBLISH_SCRIPT, '1', 'k', 'with a key')).toBe(':0\r\n')
    expect(await nextMessage()).toBe('with a key')
    const keyless = "redis.call('PUBLISH', 'topic', 'without a key') return 1"
    expect(await publisher.ask('EVAL', keyless, '0')).toBe(':1\r\n')
    expect(await nextMessage()).toBe('without a key')

    // The effects of a script before an error are kept, as in Redis.
    const failing = `${PUBLISH_STATEMENTS} error('on purpose')`
    expect(await publisher.ask('EVAL', failing, '1', 'k', 'before an error')).toMatch(/^-.*on purpose/)
    expect(await nextMessage()).toBe('before an error')

    // The messages of a transaction keep their order.
    await publisher.ask('MULTI')
    await publisher.ask('EVAL', PUBLISH_SCRIPT, '1', 'k', 'one')
    await publisher.ask('EVAL', PUBLISH_SCRIPT, '1', 'k', 'two')
    expect(await publisher.ask('EXEC')).toBe('*2\r\n:0\r\n:0\r\n')
    expect([await nextMessage(), await nextMessage()]).toEqual(['one', 'two'])
    for (const wire of [subscriber, publisher]) wire.close()
  })

  test('are not published if the script is stopped or refused, or its transaction is aborted', async () => {
    const [subscriber, publisher, other] = await Promise.all([open(), open(), open()])
    await subscriber.ask('SUBSCRIBE', 'topic')

    // The script is stopped, because it runs for too long.
    const endless = `${PUBLISH_STATEMENTS} while true do end`
    expect(await publisher.ask('EVAL', endless, '1', 'k', 'stopped')).toMatch(/was stopped/)

    // Each message counts as work, so this script is refused for exceeding a limit on work.
    const many = "for i = 1, 30000 do redis.call('PUBLISH', 'topic', i) end"
    expect(await publisher.ask('EVAL', many, '0')).toMatch(/^-ERR .* units of work/)

    // The transaction is aborted, because a watched key has changed.
    await publisher.ask('WATCH', 'k')
    await other.ask('SET', 'k', 'changed')
    await publisher.ask('MULTI')
    await publisher.ask('EVAL', PUBLISH_SCRIPT, '1', 'k', 'not done')
    expect(await publisher.ask('EXEC')).toBe('*-1\r\n')

    // The first message that arrives is from the script that succeeds.
    await publisher.ask('EVAL', PUBLISH_SCRIPT, '1', 'k', 'done')
    expect(stringsIn(await subscriber.reply()).at(-1)).toBe('done')
    for (const wire of [subscriber, publisher, other]) wire.close()
  })

  test('travel in the reply of the program, so that the listener of any server can publish them', () => {
    const args = RespRequestArguments.of(['EVAL', PUBLISH_SCRIPT, '1', 'k', 'news'])
    /** Runs the script for a Redis client's `principal`, or for a native client if it is null. */
    const run = (principal: Principal | null) => {
      const program = new RedisProgram([{ command: lookUpCommand(args), args }], {
        protocol: 2,
        principal,
        listener: { programServices, proxies: false },
      })
      const { type, keys, payload } = program
      const state = { newest: () => null, newestFrom: () => [], version: asVersion(1), wallMs: asMillis(0) }
      return runProgram({ type, keys, payload }, state).reply
    }
    const message = encodePubSubMessageForServers('channels', 'topic', Buffer.from('news'))
    expect(decodeProgramSideEffects(run(UNRESTRICTED_PRINCIPAL)).messages).toEqual([Uint8Array.from(message)])
    // A native client has no channels, so its script gets an error.
    expect(decodeProgramSideEffects(run(null)).messages).toEqual([])
    expect(Buffer.from(run(null)).toString()).toContain('only a client of Redis can publish')
  })
})

test('a write that replaces an expired key does not hide its expiry', async () => {
  const [subscriber, writer] = await Promise.all([open(), open()])
  await subscriber.ask('SUBSCRIBE', '__keyspace@0__:brief')
  for (const command of ['SET', 'APPEND']) {
    await writer.ask('SET', 'brief', 'v', 'PX', '1')
    // The key expires by the wall clock. Do not poll the key, because a read could cause the expiry event.
    const expiredAtMs = Date.now() + 2
    await vi.waitUntil(() => Date.now() > expiredAtMs, { interval: 1, timeout: 60_000 })
    await writer.ask(command, 'brief', 'v')
    for (const event of ['set', 'expire', 'expired', command.toLowerCase()])
      expect(stringsIn(await subscriber.reply()).at(-1)).toBe(event)
  }
  for (const wire of [subscriber, writer]) wire.close()
})

test('a client that has turned replies off may subscribe to events', async () => {
  const wire = await open()
  wire.send(Buffer.from('CLIENT REPLY OFF\r\nPSUBSCRIBE __key*\r\n'))
  expect(stringsIn(await wire.reply())).toEqual(['psubscribe', '__key*'])
  wire.close()
})
