/**
 * Stories of a head with more mirrors than its budget allows (docs/internals/mirrors.md#a-crowd-of-mirrors).
 * The budget is 100 pages a second, so 100 mirrors get one page a second each.
 */

import assert from 'node:assert/strict'
import type { EndedRecall } from '../../chain/extensions/client-caches/cache-events.ts'
import { toFeedPosition } from '../../chain/extensions/versions/versions.ts'
import type { ChainLimits } from '../../chain/limits.ts'
import type { ChangefeedPage } from '../../protocol/commands.ts'
import { asKey, asMillis, asRequestId, type FeedPosition } from '../../protocol/ids.ts'
import { fakeChain } from '../support/fake-server.ts'
import { LoneHead } from '../support/lone-head.ts'
import { committedValue, MirrorWorld, put } from './mirror-stories.ts'

const TICK_MS = 20
const FIRST_REQUEST_ID = 100

/** A client that only asks for one delegation after another. */
interface Holder {
  readonly id: number
  after: FeedPosition
  /** The round of the delegation that it uses, and when that ends. */
  held: number | null
  untilMs: number
  readonly pages: (ChangefeedPage & { readonly atMs: number; readonly waitedMs: number })[]
  isFrozen: boolean
}

/** A head, and holders that answer each page at the next tick. */
class Crowd {
  readonly head: LoneHead
  readonly holders: Holder[] = []
  readonly recalls: EndedRecall[] = []
  /** Whether the server admits the holders' next requests for a delegation. */
  mayDelegate = true
  readonly #waitMs: number
  readonly #requests = new Map<number, { holder: Holder; sentAtMs: number }>()
  #answered: Holder[] = []
  #nextRequest = FIRST_REQUEST_ID

  constructor(count: number, limits: Partial<ChainLimits> = {}, waitMs = 3000) {
    this.#waitMs = waitMs
    this.head = new LoneHead({ limits: { mirrorPagesPerSecond: 100, ...limits } })
    this.head.out.onRecallEnded = (recall) => this.recalls.push(recall)
    this.head.onReply = (request, page) => {
      const asked = this.#requests.get(request)
      if (asked === undefined || page.type !== 'changes') return
      const { holder, sentAtMs } = asked
      const delegation = page.mirror?.delegation
      holder.pages.push({ ...page, atMs: this.nowMs, waitedMs: this.nowMs - sentAtMs })
      holder.after = page.next
      holder.held = delegation === undefined ? null : request
      holder.untilMs = delegation === undefined ? 0 : sentAtMs + 0.9 * delegation.ms
      this.#answered.push(holder)
    }
    const after = toFeedPosition(this.head.replica, this.head.replica.log.commit)
    for (let id = 0; id < count; id++)
      this.holders.push({ id, after, held: null, untilMs: 0, pages: [], isFrozen: false })
    this.#answered = [...this.holders]
    this.run(4000)
  }

  get nowMs(): number {
    return this.head.replica.nowMs
  }

  get leasedCount(): number {
    return this.holders.filter(({ untilMs }) => untilMs > this.nowMs).length
  }

  /** Lets time pass. @returns the number of pages that the head has sent meanwhile. */
  run(ms: number, atEachTick: () => void = () => {}): number {
    const countPages = () => this.holders.reduce((sum, { pages }) => sum + pages.length, 0)
    const before = countPages()
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      for (const holder of this.#answered.splice(0)) if (!holder.isFrozen) this.#ask(holder)
      this.head.setClock(this.nowMs + TICK_MS)
      this.head.run({ type: 'tick' })
      this.head.commit()
      atEachTick()
    }
    return countPages() - before
  }

  #ask(holder: Holder): void {
    const round = this.#nextRequest++
    this.#requests.set(round, { holder, sentAtMs: this.nowMs })
    const { id, after, held } = holder
    const mirror = { id, round, returnsBelow: held ?? round }
    const waitMs = asMillis(this.#waitMs)
    this.head.run({
      type: 'changes',
      request: asRequestId(round),
      command: { type: 'changes', prefix: asKey('f:'), after, limit: 1024, waitMs, mirror },
      sender: { client: `c${id}`, mayDelegate: this.mayDelegate },
    })
  }

  put(key: string, value = 1): void {
    const put = { type: 'put', key: asKey(key), value: Uint8Array.of(value), condition: null } as const
    this.head.write({ ...put, expiry: { type: 'keep' } }, asRequestId(this.#nextRequest++))
  }

  /** Writes a key of the prefix. @returns the time until the write has committed. */
  timeWrite(value: number): number {
    const beganMs = this.nowMs
    this.put('f:k', value)
    this.head.commit()
    while (committedValue(this.head, 'f:k') !== value && this.nowMs < beganMs + 10_000) this.run(TICK_MS)
    return this.nowMs - beganMs
  }

  /** The longest time for which the latest delegations last after their pages. */
  get delegationMs(): number {
    const lengths = this.holders.map(({ pages }) => {
      const { mirror, waitedMs = 0 } = pages.at(-1) ?? {}
      return (mirror?.delegation?.ms ?? waitedMs) - waitedMs
    })
    return Math.max(...lengths)
  }
}

export const CROWD_STORIES = {
  async 'within its budget, a head answers at once, and its delegations keep their length'() {
    const crowd = new Crowd(20)
    assert.ok(crowd.timeWrite(1) <= 2 * TICK_MS)
    assert.equal(crowd.delegationMs, 1000)
    assert.ok(crowd.holders.every(({ pages }) => pages.every(({ paceMs }) => paceMs === undefined)))
  },

  async 'a crowd keeps its delegations, and costs the same number of pages with and without writes'() {
    const crowd = new Crowd(100)
    let writes = 0
    const checkTick = () => assert.equal(crowd.leasedCount, 100)
    assert.equal(crowd.run(5000, checkTick), 500)
    const pages = crowd.run(5000, () => {
      checkTick()
      crowd.put(`f:${writes++}`)
    })
    assert.equal(pages, 500)
    assert.equal(crowd.delegationMs, 2500)
    assert.ok(crowd.timeWrite(1) <= 1000 + 2 * TICK_MS)
    // The holders have arrived together, but their pages are spread over the interval.
    for (let tick = 0; tick < 50; tick++) assert.ok(crowd.run(TICK_MS) <= 4)
  },

  async 'many writes make a head pace a few mirrors, until the writes end'() {
    const crowd = new Crowd(20)
    let writes = 0
    const write = () => crowd.put(`f:${writes++}`)
    crowd.run(2000, write)
    assert.ok(crowd.run(2000, write) <= 200)
    crowd.run(30_000)
    assert.ok(crowd.timeWrite(1) <= 2 * TICK_MS)
  },

  async 'the delegations of a crowd grow to 3 s, but not beyond the lease of the head, and 0 stays 0'() {
    const crowd = new Crowd(200)
    assert.equal(crowd.delegationMs, 3000)
    const renewLease = () => crowd.head.run({ type: 'lease', untilMs: asMillis(crowd.nowMs + 1000) })
    crowd.run(4000, renewLease)
    assert.ok(crowd.delegationMs <= 1000)
    assert.equal(crowd.leasedCount, 200)
    assert.equal(new Crowd(200, { delegationMs: 0 }).leasedCount, 0)
  },

  async 'a pacing head answers within the time that a request allows'() {
    const crowd = new Crowd(100, {}, 500)
    for (const { pages } of crowd.holders) assert.ok(pages.every(({ waitedMs }) => waitedMs <= 500))
    assert.equal(crowd.leasedCount, 100)
  },

  async 'a paced page has all changes of its prefix, however many other entries have committed'() {
    const crowd = new Crowd(100)
    const keys: string[] = []
    crowd.run(2000, () => {
      for (let count = 0; count < 200; count++) crowd.put('other')
      keys.push(`f:${keys.length}`)
      crowd.put(keys.at(-1) as string)
      assert.equal(crowd.leasedCount, 100)
    })
    crowd.run(3000)
    for (const { pages } of crowd.holders)
      assert.deepEqual(
        pages.flatMap(({ changes }) => changes.map(({ key }) => key)),
        keys,
      )
  },

  async 'a pacing head recalls its crowd at once if it must give its delegations up'() {
    const crowd = new Crowd(100)
    crowd.head.run({ type: 'lease', untilMs: asMillis(0) })
    crowd.run(2 * TICK_MS)
    assert.equal(crowd.head.replica.delegations.count, 0)
  },

  async 'a pacing server that stops granting, as before it stops, has no delegation after one interval'() {
    const crowd = new Crowd(100)
    crowd.mayDelegate = false
    crowd.run(1000 + 20 * TICK_MS)
    assert.equal(crowd.head.replica.delegations.count, 0)
    assert.ok(crowd.run(2000) <= 200) // the mirrors without a delegation are still paced
  },

  async 'a paced mirror is late only from the page that carries the notice'() {
    const crowd = new Crowd(100)
    crowd.timeWrite(1)
    assert.ok(crowd.recalls.length >= 100)
    assert.ok(crowd.recalls.every(({ waitedMs }) => waitedMs <= TICK_MS))
    const [frozen] = crowd.holders
    assert.ok(frozen)
    frozen.isFrozen = true
    crowd.recalls.length = 0
    assert.ok(crowd.timeWrite(2) <= 2500 + TICK_MS)
    const late = crowd.recalls.filter(({ waitedMs }) => waitedMs > TICK_MS)
    assert.deepEqual([...new Set(late.map(({ client }) => client))], ['c0'])
    assert.ok(late.some(({ waitedMs }) => waitedMs >= 1500))
  },

  async 'a head refuses the mirrors that it cannot carry, and more of them if it gets less CPU time'() {
    const crowd = new Crowd(100, { mirrorsMax: 60 })
    const refusedCount = () =>
      crowd.holders.filter(({ pages }) => pages.at(-1)?.cacheRefusal === 'crowd').length
    assert.deepEqual([crowd.leasedCount, refusedCount()], [60, 40])
    crowd.head.out.cpuShareForMirrors = () => 1 / 3
    crowd.run(10_000)
    assert.deepEqual([crowd.leasedCount, refusedCount()], [30, 70])
  },

  async 'a paced mirror reads a dirty key less often, and not at the head'() {
    const head = new LoneHead({ limits: { mirrorPagesPerSecond: 1 } })
    const world = new MirrorWorld(head, Infinity, fakeChain({ chain: 'c0', servers: ['n1', 'n2', 'n3'] }))
    const readTargets: string[] = []
    const readFor = (ms: number) => {
      for (let tick = 0; tick < ms / TICK_MS; tick++) {
        world.passTime(TICK_MS)
        world.get('k')
        world.client.after(0)
        for (const { to, message } of world.client.sent) if (message.type === 'read') readTargets.push(to)
        world.exchange()
      }
    }
    readFor(3000)
    put(head, 'f:k', 1)
    readFor(2000)
    readTargets.length = 0
    readFor(2000)
    assert.ok(readTargets.length >= 5 && readTargets.length <= 6, `${readTargets.length} reads`)
    assert.ok(!readTargets.includes('n1'))
  },

  async 'a refused mirror says why, leaves the head alone for a while, and then gets its delegation'() {
    const head = new LoneHead()
    head.replica.delegations.pace.mirrorsMax = 0 // until the next tick
    const world = new MirrorWorld(head)
    world.exchange()
    assert.equal(world.mirror.refusal, 'crowd')
    const readFor = (seconds: number) => {
      for (let tick = 0; tick < 10 * seconds; tick++) {
        world.passTime(100)
        world.get('k')
        world.client.after(0)
        world.exchange()
      }
    }
    readFor(9)
    assert.deepEqual([world.mirror.refusal, world.local('k')], ['crowd', 'asks'])
    readFor(12)
    assert.deepEqual([world.mirror.refusal, world.local('k')], [null, null])
  },
}
