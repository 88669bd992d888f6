import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type Principal, UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import { asMillis, asSeq } from '../../../protocol/ids.ts'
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
  expect(await wire.ask('CONFIG', 'GET', 'notify-keyspace-events')).toMatch(/\$0\r\n\r\n$/)
  expect(await wire.ask('CONFIG', 'SET', 'notify-keyspace-events', '')).toBe('+OK\r\n')
  await other.close()
  expect(other.bugs).toEqual([])
})

const open = () => RedisWire.open(solo.listener.port)
/** Returns the strings in a reply, without its lengths and integers. */
const words = (reply: string) => reply.split('\r\n').filter((line) => !/^[*$>:]|^$/.test(line))

describe('channels', () => {
  test('a message reaches those who are subscribed, by name and by pattern', async () => {
    const [one, other, driver] = await Promise.all([open(), open(), open()])
    await one.ask('SUBSCRIBE', 'news')
    await other.ask('PSUBSCRIBE', 'n[ae]*')
    expect(await driver.ask('PUBLISH', 'news', 'hello')).toBe(':2\r\n')
    expect(words(await one.reply())).toEqual(['message', 'news', 'hello'])
    expect(words(await other.reply())).toEqual(['pmessage', 'n[ae]*', 'news', 'hello'])
    one.close()
    expect(await driver.ask('PUBLISH', 'nothing', 'x')).toBe(':0\r\n')
    other.close()
    driver.close()
  })

  test('what another server publishes is heard here', async () => {
    const one = await open()
    await one.ask('SUBSCRIBE', '\xffnews')
    solo.listener.channels.onMessage(
      encodePubSubMessageForServers('channels', '\xffnews', Buffer.from('one')),
    )
    expect(words(await one.reply())).toEqual(['message', '\xffnews', 'one'])
    one.close()
  })

  test('over RESP3, a pushed message stays in order with the replies', async () => {
    const wire = await open()
    await wire.ask('HELLO', '3')
    wire.send(Buffer.from('SUBSCRIBE a\r\nPUBLISH a 1\r\nPING\r\n'))
    expect(words(await wire.reply())).toEqual(['subscribe', 'a'])
    expect(words(await wire.reply())).toEqual(['message', 'a', '1'])
    expect(await wire.reply()).toBe(':1\r\n')
    expect(await wire.reply()).toBe('+PONG\r\n')
    await wire.ask('UNSUBSCRIBE')
    wire.close()
  })

  test('committed changes cause keyspace events', async () => {
    const [listener, writer] = await Promise.all([open(), open()])
    await listener.ask('PSUBSCRIBE', '__keyevent@0__:*')
    await writer.ask('SET', 'k', 'v')
    expect(words(await listener.reply()).slice(-2)).toEqual(['__keyevent@0__:set', 'k'])
    await writer.ask('SET', 'k', 'v', 'PX', '1')
    expect(words(await listener.reply()).slice(-2)).toEqual(['__keyevent@0__:set', 'k'])
    expect(words(await listener.reply()).slice(-2)).toEqual(['__keyevent@0__:expire', 'k'])
    expect(words(await listener.reply()).slice(-2)).toEqual(['__keyevent@0__:expired', 'k'])
    await writer.ask('SET', 'k', 'v')
    expect(words(await listener.reply()).slice(-2)).toEqual(['__keyevent@0__:set', 'k'])
    // A hash command causes one event, however many fields it sets. The fields cause no events of their own.
    await writer.ask('HSET', 'h', 'a', '1', 'b', '2')
    await writer.ask('PEXPIRE', 'h', '100000')
    await writer.ask('PERSIST', 'h')
    await writer.ask('HDEL', 'h', 'a')
    await writer.ask('HDEL', 'h', 'b')
    await writer.ask('HSET', 'h', 'a', '1')
    await writer.ask('PEXPIRE', 'h', '1')
    for (const event of ['hset', 'expire', 'persist', 'hdel', 'hdel', 'del', 'hset', 'expire', 'expired'])
      expect(words(await listener.reply()).slice(-2)).toEqual([`__keyevent@0__:${event}`, 'h'])
    await writer.ask('ZADD', 'z', '1', 'a', '2', 'b')
    await writer.ask('ZINCRBY', 'z', '1', 'b')
    await writer.ask('ZPOPMIN', 'z')
    await writer.ask('DEL', 'z')
    for (const event of ['zadd', 'zincr', 'zpopmin', 'del'])
      expect(words(await listener.reply()).slice(-2)).toEqual([`__keyevent@0__:${event}`, 'z'])
    // Only expiry events, which is the most common setting.
    await writer.ask('CONFIG', 'SET', 'notify-keyspace-events', 'Ex')
    await writer.ask('DEL', 'k')
    await writer.ask('SET', 'other', 'v', 'PX', '1')
    expect(words(await listener.reply()).slice(-2)).toEqual(['__keyevent@0__:expired', 'other'])
    await writer.ask('CONFIG', 'SET', 'notify-keyspace-events', 'KEA')
    listener.close()
    writer.close()
  })
})

describe('messages of scripts', () => {
  /**
   * A script that publishes a message. It also sets the key, to show whether the script's effects were
   * applied.
   */
  const PUBLISH_SCRIPT = "redis.call('SET', KEYS[1], 1) return redis.call('PUBLISH', 'told', ARGV[1])"

  test('are published when the script has committed', async () => {
    const [listener, driver] = await Promise.all([open(), open()])
    await listener.ask('PSUBSCRIBE', 'to*')
    const nextMessage = async () => words(await listener.reply()).at(-1)
    expect(await driver.ask('EVAL', PUBLISH_SCRIPT, '1', 'k', 'with a key')).toBe(':0\r\n')
    expect(await nextMessage()).toBe('with a key')
    expect(await driver.ask('EVAL', "redis.call('PUBLISH', 'told', 'without') return 1", '0')).toBe(':1\r\n')
    expect(await nextMessage()).toBe('without')
    // The effects of a script before an error are kept, as in Redis.
    expect(
      await driver.ask('EVAL', `${PUBLISH_SCRIPT.replace('return', '')} error('x')`, '1', 'k', 'first'),
    ).toMatch(/^-/)
    expect(await nextMessage()).toBe('first')
    await driver.ask('MULTI')
    await driver.ask('EVAL', PUBLISH_SCRIPT, '1', 'k', 'one')
    await driver.ask('EVAL', PUBLISH_SCRIPT, '1', 'k', 'two')
    expect(await driver.ask('EXEC')).toBe('*2\r\n:0\r\n:0\r\n')
    expect([await nextMessage(), await nextMessage()]).toEqual(['one', 'two'])
    for (const wire of [listener, driver]) wire.close()
  })

  test('are not published if the script has had no effect', async () => {
    const [listener, driver, other] = await Promise.all([open(), open(), open()])
    await listener.ask('SUBSCRIBE', 'told')
    const endless = `${PUBLISH_SCRIPT.replace('return', '')} while true do end`
    expect(await driver.ask('EVAL', endless, '1', 'k', 'stopped')).toMatch(/was stopped/)
    const many = "for i = 1, 30000 do redis.call('PUBLISH', 'told', i) end"
    expect(await driver.ask('EVAL', many, '0')).toMatch(/^-ERR/)
    await driver.ask('WATCH', 'k')
    await other.ask('SET', 'k', 'changed')
    await driver.ask('MULTI')
    await driver.ask('EVAL', PUBLISH_SCRIPT, '1', 'k', 'not done')
    expect(await driver.ask('EXEC')).toBe('*-1\r\n')
    await driver.ask('EVAL', PUBLISH_SCRIPT, '1', 'k', 'done')
    expect(words(await listener.reply()).at(-1)).toBe('done')
    for (const wire of [listener, driver, other]) wire.close()
  })

  test('reach the listener that has asked, also from the head of another server', () => {
    const args = RespRequestArguments.of(['EVAL', PUBLISH_SCRIPT, '1', 'k', 'news'])
    const run = (principal: Principal | null) => {
      const program = new RedisProgram([{ command: lookUpCommand(args), args }], {
        protocol: 2,
        principal,
        listener: { programServices, proxies: false },
      })
      const { type, keys, payload } = program
      const state = { newest: () => null, newestFrom: () => [], seq: asSeq(1), wallMs: asMillis(0) }
      return runProgram({ type, keys, payload }, state).reply
    }
    const message = encodePubSubMessageForServers('channels', 'told', Buffer.from('news'))
    expect(decodeProgramSideEffects(run(UNRESTRICTED_PRINCIPAL)).messages).toEqual([Uint8Array.from(message)])
    // A native client has no channels, so its script gets an error.
    expect(decodeProgramSideEffects(run(null)).messages).toEqual([])
    expect(Buffer.from(run(null)).toString()).toContain('only a client of Redis can publish')
  })
})

test('a write that replaces an expired key does not hide its expiry', async () => {
  const [listener, writer] = await Promise.all([open(), open()])
  await listener.ask('SUBSCRIBE', '__keyspace@0__:brief')
  for (const write of [
    ['SET', 'brief', 'v'],
    ['APPEND', 'brief', 'v'],
  ]) {
    await writer.ask('SET', 'brief', 'v', 'PX', '1')
    await new Promise((resolve) => setTimeout(resolve, 3))
    await writer.ask(...write)
    for (const event of ['set', 'expire', 'expired', write[0]?.toLowerCase()])
      expect(words(await listener.reply()).at(-1)).toBe(event)
  }
  for (const wire of [listener, writer]) wire.close()
})

test('a client that has turned replies off may subscribe to events', async () => {
  const wire = await open()
  wire.send(Buffer.from('CLIENT REPLY OFF\r\nPSUBSCRIBE __key*\r\n'))
  expect(words(await wire.reply())).toEqual(['psubscribe', '__key*'])
  wire.close()
})
