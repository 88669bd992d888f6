/** Stories of the published messages (invariant MessageOrder). */
import assert from 'node:assert/strict'
import { BroadcastChain } from '../../chain/extensions/broadcast.ts'
import type { BroadcastRoute, RoutedBroadcastMessage } from '../../protocol/broadcast-messages.ts'
import { asIncarnation, asServerId, type ServerId } from '../../protocol/ids.ts'
import { attachBroadcast } from '../../server/data/network/broadcast.ts'
import { startSoloServer } from '../support/solo-server.ts'

const NAMES = ['a', 'b', 'c', 'd'].map(asServerId)
const incarnation = asIncarnation(1)
/** The longest pause before a server sends a batch again. */
const RETRY_MS_MAX = 2000

interface Envelope {
  readonly from: string
  readonly to: string
  readonly message: RoutedBroadcastMessage
}

/** Four servers. Each records its gaps and the batches that it delivers. A `!` marks a server's own batch. */
class BroadcastWorld {
  readonly delivered: Record<string, string[]> = {}
  readonly #servers = new Map<string, BroadcastChain>()
  readonly #inFlight: Envelope[] = []
  #route: BroadcastRoute = { chain: 0, epoch: 0, members: [] }

  /** Lets the chain a, b, c deliver one batch everywhere, and then clears the records. */
  constructor() {
    for (const name of NAMES) this.#servers.set(name, this.#start(name))
    this.configure('abc')
    this.publish('a', 'first')
    this.run()
    for (const name of NAMES) this.delivered[name] = []
  }

  #start(from: ServerId): BroadcastChain {
    this.delivered[from] = []
    return new BroadcastChain(from, incarnation, {
      send: (receivers, message) => {
        const outside = NAMES.filter((name) => message.route.members.every(({ server }) => server !== name))
        for (const to of receivers === 'outside' ? outside : receivers)
          this.#inFlight.push({ from, to, message })
      },
      deliver: ({ id }, isOwn) => void this.delivered[from]?.push(isOwn ? `${id}!` : id),
      gap: () => void this.delivered[from]?.push('gap'),
    })
  }

  /** Begins an epoch with these members, and announces it to the servers in `told`. */
  configure(members: string, told = 'abcd'): void {
    const list = [...members].map((name) => ({ server: asServerId(name), incarnation }))
    this.#route = { chain: 0, epoch: this.#route.epoch + 1, members: list }
    for (const name of told) this.#servers.get(name)?.onRoute(this.#route)
  }

  publish(at: string, id: string): void {
    this.#servers.get(at)?.submit({ id, messages: [] })
  }

  /**
   * Passes messages between the servers until none is left. A message is dropped if the names of its sender
   * and its receiver, such as `ab`, match `lost`.
   */
  run(lost = /^$/): void {
    for (let count = 0; count < 1000; count++) {
      const { from, to, message } = this.#inFlight.shift() ?? {}
      if (from === undefined || to === undefined || message === undefined) return
      if (!lost.test(from + to)) this.#servers.get(to)?.onMessage(asServerId(from), message)
    }
    assert.fail('the servers do not stop sending')
  }

  retry(lost?: RegExp): void {
    for (const server of this.#servers.values()) server.onTick(RETRY_MS_MAX)
    this.run(lost)
  }
}

const story = (tell: (world: BroadcastWorld) => void) => async () => tell(new BroadcastWorld())

export const BROADCAST_STORIES = {
  'a batch that is repeated at a new head is delivered once, and nobody has a gap': story((world) => {
    world.publish('c', 'x')
    world.run(/bc/)
    world.configure('bc', 'bcd')
    world.run(/a/)
    world.retry(/a/)
    assert.deepEqual(world.delivered, { a: [], b: ['x'], c: ['x!'], d: ['x'] })
  }),

  'a repeated batch whose commit was lost is delivered once': story((world) => {
    world.publish('b', 'x')
    world.run(/cb/)
    world.retry()
    assert.deepEqual(world.delivered, { a: ['x'], b: ['x!'], c: ['x'], d: ['x'] })
  }),

  'a server whose chain stays silent reports a gap to its subscribers': async () => {
    const solo = await startSoloServer({ head: { server: asServerId('silent'), redisPort: 1 } })
    const gaps: string[] = []
    const broadcast = attachBroadcast(solo.server)
    broadcast.subscribers = { isListening: true, onMessage: () => {}, onGap: (why) => void gaps.push(why) }
    broadcast.onTick(10_000)
    await solo.close()
    assert.match(gaps[0] ?? '', /has been silent/)
  },

  'a head that was replaced acknowledges no message, until it has found the new chain': story((world) => {
    world.configure('bc', 'b')
    world.publish('b', 'new')
    world.publish('a', 'old')
    world.run(/.a/)
    assert.deepEqual(world.delivered, { a: [], b: ['new!'], c: ['new'], d: ['new'] })
    world.retry()
    assert.deepEqual(world.delivered['a'], ['new', 'old!'])
    assert.deepEqual(world.delivered['d'], ['new', 'old'])
  }),

  'a head that was replaced cannot pass its entries off as those of the new epoch': story((world) => {
    world.publish('a', 'old')
    world.configure('cab', 'cb')
    world.run(/ca|.c/)
    world.retry(/c/)
    assert.deepEqual(world.delivered, { a: [], b: [], c: [], d: [] })
  }),

  'a new head that has missed messages makes every server report a gap': story((world) => {
    world.configure('ab')
    world.publish('a', 'x')
    world.run(/c|d/)
    world.configure('abc', 'abc')
    world.configure('c', 'cd')
    world.run(/a|b/)
    assert.deepEqual(world.delivered['c'], ['gap'])
    assert.deepEqual(world.delivered['d'], ['gap'])
  }),

  'a server outside the chain gets what it has missed, unless the tail has forgotten it': story((world) => {
    const publishWithoutD = (count: number) => {
      for (let i = 0; i < count; i++) {
        world.publish('a', `${count} ${i}`)
        world.run(/d/)
      }
      world.publish('b', `after ${count}`)
      world.run()
    }
    publishWithoutD(2)
    assert.deepEqual(world.delivered['d']?.splice(0), ['2 0', '2 1', 'after 2'])
    publishWithoutD(5000) // the tail keeps only 4,096 entries (`KEPT_ENTRIES_MAX`)
    assert.deepEqual(world.delivered['d'], ['gap'])
  }),

  'a head whose commits are lost learns them from the next batch': story((world) => {
    for (const id of ['x', 'y']) {
      world.publish('b', id)
      world.run(/ca/)
    }
    assert.deepEqual(world.delivered['a'], ['x'])
  }),
}
