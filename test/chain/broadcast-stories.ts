/** Stories of the published messages (invariant MessageOrder). */
import assert from 'node:assert/strict'
import { BroadcastChain } from '../../chain/extensions/broadcast.ts'
import type { BroadcastRoute, RoutedBroadcastMessage } from '../../protocol/broadcast-messages.ts'
import { asIncarnation, asServerId, type ServerId } from '../../protocol/ids.ts'
import { attachBroadcast } from '../../server/data/network/broadcast.ts'
import { startSoloServer } from '../support/solo-server.ts'

const NAMES = ['a', 'b', 'c', 'd'].map(asServerId)
const incarnation = asIncarnation(1)

interface Letter {
  readonly from: string
  readonly to: string
  readonly message: RoutedBroadcastMessage
}

/** Four servers. Each notes the batches that it delivers, with a `!` for its own, and its gaps. */
class BroadcastWorld {
  readonly heard: Record<string, string[]> = {}
  readonly #servers = new Map<string, BroadcastChain>()
  readonly #letters: Letter[] = []
  #route: BroadcastRoute = { chain: 0, epoch: 0, members: [] }

  /** Lets the chain a, b, c deliver one batch everywhere, and then forgets what was heard. */
  constructor() {
    for (const name of NAMES) this.#servers.set(name, this.#start(name))
    this.configure('abc')
    this.publish('a', 'first')
    this.run()
    for (const name of NAMES) this.heard[name] = []
  }

  #start(from: ServerId): BroadcastChain {
    this.heard[from] = []
    return new BroadcastChain(from, incarnation, {
      send: (named, message) => {
        const outside = NAMES.filter((name) => message.route.members.every(({ server }) => server !== name))
        for (const to of named === 'outside' ? outside : named) this.#letters.push({ from, to, message })
      },
      deliver: ({ id }, isOwn) => void this.heard[from]?.push(isOwn ? `${id}!` : id),
      gap: () => void this.heard[from]?.push('gap'),
    })
  }

  /** Begins an epoch with these members, and tells some servers. */
  configure(members: string, told = 'abcd'): void {
    const list = [...members].map((name) => ({ server: asServerId(name), incarnation }))
    this.#route = { chain: 0, epoch: this.#route.epoch + 1, members: list }
    for (const name of told) this.#servers.get(name)?.onRoute(this.#route)
  }

  publish(at: string, id: string): void {
    this.#servers.get(at)?.submit({ id, messages: [] })
  }

  /**
   * Delivers messages until none is left. Those whose sender and receiver match `lost`, such as `ab`, are
   * lost.
   */
  run(lost = /^$/): void {
    for (let count = 0; count < 1000; count++) {
      const { from, to, message } = this.#letters.shift() ?? {}
      if (from === undefined || to === undefined || message === undefined) return
      if (!lost.test(from + to)) this.#servers.get(to)?.onMessage(asServerId(from), message)
    }
    assert.fail('the servers do not stop sending')
  }

  retry(lost?: RegExp): void {
    for (const server of this.#servers.values()) server.onTick(2000)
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
    assert.deepEqual(world.heard, { a: [], b: ['x'], c: ['x!'], d: ['x'] })
  }),

  'a repeated batch whose commit was lost is delivered once': story((world) => {
    world.publish('b', 'x')
    world.run(/cb/)
    world.retry()
    assert.deepEqual(world.heard, { a: ['x'], b: ['x!'], c: ['x'], d: ['x'] })
  }),

  'a server whose chain stays silent closes its subscribers': async () => {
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
    assert.deepEqual(world.heard, { a: [], b: ['new!'], c: ['new'], d: ['new'] })
    world.retry()
    assert.deepEqual(
      [world.heard['a'], world.heard['d']],
      [
        ['new', 'old!'],
        ['new', 'old'],
      ],
    )
  }),

  'a head that was replaced cannot pass its entries off as those of the new epoch': story((world) => {
    world.publish('a', 'old')
    world.configure('cab', 'cb')
    world.run(/ca|.c/)
    world.retry(/c/)
    assert.deepEqual(world.heard, { a: [], b: [], c: [], d: [] })
  }),

  'a new head that has missed messages makes every server report a gap': story((world) => {
    world.configure('ab')
    world.publish('a', 'x')
    world.run(/c|d/)
    world.configure('abc', 'abc')
    world.configure('c', 'cd')
    world.run(/a|b/)
    assert.deepEqual(world.heard['c'], ['gap'])
    assert.deepEqual(world.heard['d'], ['gap'])
  }),

  'a server outside the chain gets what it has missed, unless the tail has forgotten it': story((world) => {
    const publishUnheard = (count: number) => {
      for (let i = 0; i < count; i++) {
        world.publish('a', `${count} ${i}`)
        world.run(/d/)
      }
      world.publish('b', `after ${count}`)
      world.run()
    }
    publishUnheard(2)
    assert.deepEqual(world.heard['d']?.splice(0), ['2 0', '2 1', 'after 2'])
    publishUnheard(5000)
    assert.deepEqual(world.heard['d'], ['gap'])
  }),

  'a head whose commits are lost learns them from the next batch': story((world) => {
    for (const id of ['x', 'y']) {
      world.publish('b', id)
      world.run(/ca/)
    }
    assert.deepEqual(world.heard['a'], ['x'])
  }),
}
