/**
 * The server's scheduler divides long work among iterations of the event loop, so that no Redis client keeps
 * others waiting. The results must stay right. Where time matters, only the server's work advances the clock.
 */

import { expect, onTestFinished, test, vi } from 'vitest'
import { MemoryStore } from '../../../chain/store/memory-store.ts'
import { asChainId, asKey } from '../../../protocol/ids.ts'
import type { RedisClientState } from '../../../server/redis/connection/client-state.ts'
import { encodePubSubMessageForServers } from '../../../server/redis/pubsub/channels.ts'
import { ReplyWriter } from '../../../server/redis/resp/reply-writer.ts'
import { loneBroker } from '../../support/lone-broker.ts'
import { encodeRequest, RedisWire } from '../../support/redis-wire.ts'
import { handScheduler } from '../../support/scheduler.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

const numbers = (count: number) => Array.from({ length: count }, (_, i) => i)

async function start() {
  const solo = await startSoloServer()
  const wire = await RedisWire.open(solo.listener.port)
  onTestFinished(async () => {
    vi.restoreAllMocks()
    wire.close()
    await solo.close()
    expect(solo.bugs).toEqual([])
  })
  return { solo, wire }
}

/** Counts the members that the store scans, and lets that count drive the clock. */
function measureScans(solo: SoloServer) {
  const beganMs = performance.now()
  const work = { scanned: 0, mostInOneIteration: 0 }
  let scannedBeforeIteration = 0
  // Each scanned member takes one microsecond.
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => beganMs + work.scanned / 1000)
  const { scan } = MemoryStore.prototype
  vi.spyOn(MemoryStore.prototype, 'scan').mockImplementation(function (this: MemoryStore, options) {
    const items = scan.call(this, options)
    work.scanned += items.length
    work.mostInOneIteration = Math.max(work.mostInOneIteration, work.scanned - scannedBeforeIteration)
    clock.mockClear() // frees the recorded calls
    return items
  })
  const { scheduler } = solo.server
  const endIteration = scheduler.endIteration.bind(scheduler)
  vi.spyOn(scheduler, 'endIteration').mockImplementation(() => {
    scannedBeforeIteration = work.scanned
    endIteration()
  })
  return work
}

test('a pipeline of 50 SINTERCARD scans at most 130,000 members in one iteration, and gets its answers', async () => {
  const MEMBERS = 15_000
  const { solo, wire } = await start()
  for (let from = 0; from < MEMBERS; from += 5000)
    await wire.ask('SADD', 's', ...numbers(5000).map((i) => `m${from + i}`))
  const work = measureScans(solo)

  // Each request has its own LIMIT, which is also its answer.
  wire.send(
    Buffer.concat(numbers(50).map((i) => encodeRequest(['SINTERCARD', '1', 's', 'LIMIT', `${MEMBERS - i}`]))),
  )
  for (const i of numbers(50)) expect(await wire.reply()).toBe(`:${MEMBERS - i}\r\n`)
  // All 50 commands scan about 750,000 members. Without the scheduler, one iteration would do all of that.
  // The bound is about a sixth of it, because work that has begun may overrun the budget of its iteration.
  expect(work.scanned).toBeGreaterThan(700_000)
  expect(work.mostInOneIteration).toBeLessThanOrEqual(130_000)
})

test('PUBLISH counts a subscriber whose pattern is the last of thousands, and messages keep their order', async () => {
  const { solo, wire } = await start()
  const subscriber = await RedisWire.open(solo.listener.port)
  onTestFinished(() => subscriber.close())
  // Only the last pattern matches the channel, whose name is 200 times `n`. Trying them all takes so long
  // that the messages are queued.
  const patterns = [...numbers(2000).map((i) => `*${i}x*`), 'n*']
  subscriber.send(encodeRequest(['PSUBSCRIBE', ...patterns]))
  for (const _ of patterns) await subscriber.reply()
  wire.send(Buffer.concat(['one', 'two'].map((word) => encodeRequest(['PUBLISH', 'n'.repeat(200), word]))))
  expect([await wire.reply(), await wire.reply()]).toEqual([':1\r\n', ':1\r\n'])
  expect(await subscriber.reply()).toContain('one')
  expect(await subscriber.reply()).toContain('two')
})

test('a refused SUBSCRIBE subscribes to nothing', async () => {
  const { wire } = await start()
  expect(await wire.ask('SUBSCRIBE', 'news', 'x'.repeat(5000))).toContain('the channel has more than')
  expect(await wire.ask('PUBSUB', 'NUMSUB', 'news')).toContain(':0\r\n')
})

/** Creates subscribers of one channel. Sending a message to each of them takes a millisecond. */
function createSubscribers(count: number) {
  const { scheduler, clock, iterate } = handScheduler()
  const channels = loneBroker(scheduler)
  const delivered: string[] = []
  const disconnectReasons: string[] = []
  for (const _ of numbers(count)) {
    const client: Partial<RedisClientState> = {
      subscriptions: { channels: new Set(), patterns: new Set(), shardChannels: new Set() },
      giveUp: (reason) => disconnectReasons.push(reason),
      sendMessage: (write) => {
        const reply = new ReplyWriter(256)
        write(reply)
        // Keep only the payload: the three letters before the final line end.
        delivered.push(Buffer.from(reply.written).toString().slice(-5, -2))
        clock.ms++
      },
    }
    channels.subscribe(client as RedisClientState, 'channels', 'news')
  }
  const receiveFromPeer = (payload: Uint8Array) =>
    channels.onMessage(encodePubSubMessageForServers('channels', 'news', payload))
  return { receiveFromPeer, iterate, delivered, disconnectReasons }
}

test('messages of other servers reach many subscribers in several iterations, in their order', () => {
  const { receiveFromPeer, iterate, delivered } = createSubscribers(100)
  for (const word of ['one', 'two']) receiveFromPeer(Buffer.from(word))
  iterate()
  // A time slice of 5 ms delivers five messages. Three slices run, because a fourth would not end before the
  // iteration's budget of 20 ms does.
  expect(delivered).toHaveLength(15)
  for (const _ of numbers(20)) iterate()
  expect(delivered).toEqual([...Array(100).fill('one'), ...Array(100).fill('two')])
})

test('subscribers are disconnected if messages for them have to be dropped', () => {
  const { receiveFromPeer, disconnectReasons } = createSubscribers(3)
  const payload = new Uint8Array(8 * 1024 * 1024)
  // No iteration runs, so all messages wait. The 16th takes the queue over its limit of 128 MiB.
  for (const _ of numbers(15)) receiveFromPeer(payload)
  expect(disconnectReasons).toEqual([])
  receiveFromPeer(payload)
  expect(disconnectReasons).toEqual(Array(3).fill('messages come faster than they can be delivered'))
})

test('if a client hangs up, its writes are carried out and its reads are not', async () => {
  const { solo } = await start()
  const { local, scheduler } = solo.server
  const [chain, key] = [asChainId('c0'), asKey('k')]
  const results: { read?: string; write?: string } = {}
  const queue = scheduler.queue(() => {
    local.read(chain, { type: 'get', keys: [key] }, ({ type }) => {
      results.read = type
    })
    local.write(chain, { type: 'increment', key, by: 1 }, ({ type }) => {
      results.write = type
    })
  })
  queue.isAbandoned = true // a connection sets this on its queue of work when its socket closes
  queue.wake()
  await expect.poll(() => results).toEqual({ read: 'failure', write: 'written' })
})
