/**
 * Stories of a head and the core of a client with a mirror. test/mutants/stories.test.ts runs them, and the
 * mutants of workbench/sim/broken/mirror-rules.ts must fail them.
 *
 * A delegation lasts 1,000 ms, and the head renews it after 250 ms. A *listing* is a strong read of all keys
 * of a mirror.
 */
import assert from 'node:assert/strict'
import type { ChainLimits } from '../../chain/limits.ts'
import { ALL_KEYS } from '../../client/core/key-range.ts'
import { MISS_GAP_MS } from '../../client/core/mirrors/shared-misses.ts'
import type { ClientMirror } from '../../client/core/state.ts'
import { readClockAndDetectSuspend } from '../../client/core/step.ts'
import type { ClientToServerMessage, ServerToClientMessage } from '../../protocol/client-messages.ts'
import { type ReadCommand, STRONG_READ_OPTIONS } from '../../protocol/commands.ts'
import { asChainId, asEpoch, asKey, asMillis, asRequestId } from '../../protocol/ids.ts'
import { SuspendDetector } from '../../protocol/suspend-detector.ts'
import { Driver } from '../client/core/driver.ts'
import { fakeChain, fakeMap } from '../support/fake-server.ts'
import { LoneHead } from '../support/lone-head.ts'

const PREFIX = asKey('f:')
/** A call's number plus this offset is its request id. The requests of `LoneHead` itself have lower ids. */
const REQUEST_ID_OFFSET = 100
const JUST_PAST_RENEWAL_MS = 260
const CLIENT_TICK_MS = 20
const MOVE = { number: 1, from: asChainId('c0'), to: asChainId('c1'), slots: [[0, 99]] } as const

/** A client that mirrors `f:`. Its messages and the head's answers move only when the story says so. */
export class MirrorWorld {
  head: LoneHead
  readonly client: Driver
  readonly mirror: ClientMirror
  readonly answers: ServerToClientMessage[] = []
  #reads = 0
  /** The values that each listing has shown at the moment when it ended. */
  readonly #listed = new Map<number, (number | undefined)[]>()

  constructor(head: LoneHead, bytesMax = Infinity, chain = fakeChain({ chain: 'c0', servers: ['n1'] })) {
    this.client = Driver.knowing(fakeMap([chain]))
    this.head = head
    this.connectTo(head)
    const complete = this.client.complete.bind(this.client)
    this.client.complete = (id, result) => {
      if (result.type === 'mirrored')
        this.#listed.set(
          id,
          Array.from(result.items.namesIn(ALL_KEYS), (name) => result.items.byName.get(name)?.value[0]),
        )
      complete(id, result)
    }
    const handle = { prefix: PREFIX, bytesMax }
    this.client.step({ type: 'mirror', mirror: handle, isOpen: true })
    this.mirror = this.client.state.mirrors.get(handle) as ClientMirror
  }

  /** Lets this head get the client's messages from now on. */
  connectTo(head: LoneHead): void {
    this.head = head
    head.onReply = (request, result) => {
      const call = request - REQUEST_ID_OFFSET
      if (call < 0) return
      if (result.type === 'failure') this.answers.push({ type: 'failed', call, failure: result, map: null })
      else if (result.type === 'changes') this.answers.push({ type: 'changes-reply', call, result })
      else if (result.type === 'page' || result.type === 'values')
        this.answers.push({ type: 'read-reply', call, result })
    }
  }

  /** Starts with the key `f:k`, whose value is 1, and a mirror that answers from memory. */
  static start(options: { limits?: Partial<ChainLimits>; expiresAt?: number } = {}): MirrorWorld {
    const head = new LoneHead({ limits: options.limits ?? {} })
    put(head, 'f:k', 1, options.expiresAt)
    head.commit()
    const world = new MirrorWorld(head)
    world.exchange()
    assert.equal(world.local('k'), 1)
    return world
  }

  /** Passes the client's messages to the head. Those that `arrives` rejects stay in flight. */
  send(arrives: (message: ClientToServerMessage) => boolean = () => true): void {
    const all = this.client.take()
    this.client.sent = all.filter(({ message }) => !arrives(message))
    for (const { message } of all.filter(({ message }) => arrives(message))) {
      const request = asRequestId(REQUEST_ID_OFFSET + message.call)
      const sender = { client: 'app', mayDelegate: true }
      if (message.type === 'changes')
        this.head.run({ type: 'changes', request, command: message.command, sender })
      if (message.type === 'read')
        this.head.run({ type: 'read', request, command: message.command, options: message.options })
      if (message.type === 'returned')
        this.head.run({ type: 'returned', key: message.key, holder: { client: 'app', call: message.call } })
    }
  }

  receive(): void {
    for (const answer of this.answers.splice(0)) this.client.reply('n1', answer)
  }

  exchange(): void {
    for (let round = 0; round < 8; round++) {
      this.receive()
      this.send()
    }
  }

  /** Exchanges messages, with the ticks at which a mirror replaces a lost copy. */
  settle(): void {
    for (let round = 0; round < 3; round++) {
      this.exchange()
      this.client.after(CLIENT_TICK_MS)
    }
  }

  /** Lets time pass at the head and at the client. The client handles nothing, as if it were frozen. */
  passTime(ms: number): void {
    this.client.nowMs += ms
    this.head.setClock(this.head.replica.nowMs + ms)
    this.head.run({ type: 'tick' })
  }

  /** Returns what the mirror answers by itself: the first byte, null if absent, or `asks`. */
  local(name: string): number | null | 'asks' {
    const item = this.mirror.find(name, this.client.nowMs)
    return item === undefined ? 'asks' : (item?.value[0] ?? null)
  }

  /** Begins a read through the mirror. @returns a function that gives its values, or null while it waits. */
  read(command: ReadCommand, timeoutMs = 5000): () => (number | undefined)[] | null {
    const id = asRequestId(++this.#reads)
    const options = {
      consistency: STRONG_READ_OPTIONS.consistency,
      policy: 'spread',
      timeoutMs,
      bytes: 1,
    } as const
    const destination = { type: 'slot', slot: 0 } as const
    this.client.step({
      type: 'submit',
      isAbortable: true,
      operation: { type: 'read', id, destination, command, mirror: this.mirror.handle, ...options },
    })
    return () => {
      const result = this.client.results.get(id)
      return result?.type === 'values'
        ? result.values.map((item) => item?.value[0])
        : (this.#listed.get(id) ?? null)
    }
  }

  get(name: string) {
    return this.read({ type: 'get', keys: [asKey(PREFIX + name)] })
  }

  list() {
    return this.read({ type: 'scan', prefix: PREFIX, after: null, limit: Infinity })
  }
}

export function put(head: LoneHead, key: string, value: number, expiresAt = 0): void {
  const expiry = { type: 'set', atWallMs: asMillis(expiresAt) } as const
  head.write({ type: 'put', key: asKey(key), value: Uint8Array.of(value), expiry, condition: null })
}

export const committedValue = ({ store }: LoneHead, key: string) => store.get(asKey(key))?.value[0] ?? null
/** Whether the message is anything but a request for changes that asks for a delegation. */
const asksForNoDelegation = (message: ClientToServerMessage) =>
  message.type !== 'changes' || !message.command.mirror?.round

const historiesWith = (id: number) => [
  { since: asEpoch(1), id: 1000 },
  { since: asEpoch(2), id },
]

/** Returns a head that has come back with `f:k` = 1 in a new history, and has then set these keys to 2. */
function headAfterOutage(historyId: number, keys: readonly string[]): LoneHead {
  const head = new LoneHead()
  put(head, 'f:k', 1)
  head.configure({ histories: historiesWith(historyId) })
  for (const key of keys) put(head, key, 2)
  head.commit()
  return head
}

/** Returns a mirror that nobody has read, and that has just returned its delegations. */
function unreadMirror(): MirrorWorld {
  const world = MirrorWorld.start()
  for (let ms = 0; ms <= world.client.state.limits.mirrorUnreadMs; ms += JUST_PAST_RENEWAL_MS) {
    assert.equal(world.head.replica.delegations.count, 1)
    world.passTime(JUST_PAST_RENEWAL_MS)
    world.exchange()
  }
  assert.equal(world.head.replica.delegations.count, 0)
  return world
}

/** Returns a mirror that knows of an uncommitted write, which sets `f:k` to 2. */
function dirtyMirror(): MirrorWorld {
  const world = MirrorWorld.start()
  put(world.head, 'f:k', 2)
  world.exchange()
  return world
}

const sentReads = ({ client }: MirrorWorld) =>
  client.sent.filter(({ message }) => message.type === 'read').length

/** Returns a mirror that has read `f:later`. Its delegation has ended, and its next request is on its way. */
function mirrorBeforeOutage(): MirrorWorld {
  const world = new MirrorWorld(headAfterOutage(2000, ['f:later']))
  world.exchange()
  assert.equal(world.local('later'), 2)
  world.passTime(300)
  world.passTime(1000)
  world.receive()
  return world
}

export const MIRROR_STORIES = {
  async 'a mirror from another history reads its keys again, although epoch and seq repeat'() {
    const world = mirrorBeforeOutage()
    world.connectTo(headAfterOutage(3000, ['f:k', 'other']))
    world.settle()
    assert.equal(world.local('k'), 2)
    assert.equal(world.local('later'), null)
  },

  async 'a snapshot from another history is read again'() {
    const world = new MirrorWorld(headAfterOutage(2000, ['f:later']))
    world.send()
    world.connectTo(headAfterOutage(3000, ['f:k', 'other']))
    world.settle()
    assert.equal(world.local('k'), 2)
    assert.equal(world.local('later'), null)
  },

  async 'a listing shows no copy from another history'() {
    const world = mirrorBeforeOutage()
    world.connectTo(headAfterOutage(3000, []))
    const listed = world.list()
    world.send(asksForNoDelegation)
    world.settle()
    assert.deepEqual(listed(), [1])
  },

  async 'an outage that loses nothing costs a mirror no snapshot'() {
    const world = mirrorBeforeOutage()
    const head = headAfterOutage(2000, ['f:later'])
    head.configure({ histories: [...historiesWith(2000), { since: asEpoch(3), id: 3000 }] })
    put(head, 'f:k', 3)
    head.commit()
    world.connectTo(head)
    world.settle()
    assert.equal(world.local('k'), 3)
    assert.equal(
      head.replies.some(({ type }) => type === 'page'),
      false,
    )
  },

  async 'a client follows a later history, although its epoch is lower'() {
    const mapOf = (server: string, epoch: number, id: number) =>
      fakeMap([
        {
          ...fakeChain({ chain: 'c0', servers: [server] }),
          epoch: asEpoch(epoch),
          histories: historiesWith(id),
        },
      ])
    const client = Driver.knowing(mapOf('n1', 9, 2000))
    for (const map of [mapOf('n2', 4, 3000), mapOf('n3', 3, 3000), mapOf('n1', 3, 2000)]) {
      client.reply('n1', { type: 'map-reply', call: 0, map })
      assert.equal(client.state.routing.route(asChainId('c0'))?.head, 'n2')
    }
  },

  async 'a mirrored key is dirty from its notice to its commit, and all others stay local'() {
    const world = MirrorWorld.start()
    const { head } = world
    put(head, 'f:k', 2)
    assert.equal(head.entries.length, 1, 'the write must be held')
    world.exchange()
    assert.equal(head.entries.length, 2)
    assert.equal(world.local('k'), 'asks')
    assert.equal(world.local('absent'), null)
    assert.equal(world.mirror.items.byName.get('k')?.value[0], 1, 'the mirror must keep the old value')
    const read = world.read({ type: 'get', keys: [asKey('f:k')] })
    world.client.take() // the chain's answer does not come
    head.commit()
    assert.equal(world.local('k'), 'asks')
    world.receive()
    assert.equal(world.local('k'), 2)
    assert.deepEqual(read(), [2])
  },

  async 'a page for a mirror has no uncommitted change'() {
    const world = MirrorWorld.start()
    put(world.head, 'f:k', 2)
    world.exchange()
    world.passTime(300)
    world.head.run({ type: 'flush' })
    put(world.head, 'f:other', 1)
    world.exchange()
    assert.equal(world.mirror.items.byName.get('k')?.value[0], 1)
  },

  async 'a frozen mirror delays only the writes of its prefix, once, and catches up by itself'() {
    const world = MirrorWorld.start()
    const { head } = world
    put(head, 'f:k', 2)
    put(head, 'other', 1)
    head.commit()
    assert.equal(committedValue(head, 'f:k'), 1)
    assert.equal(committedValue(head, 'other'), 1)
    world.passTime(1000)
    put(head, 'f:new', 3)
    head.commit()
    assert.equal(committedValue(head, 'f:k'), 2)
    assert.equal(committedValue(head, 'f:new'), 3)
    world.receive() // this delegation has waited in the socket
    assert.equal(world.local('k'), 'asks')
    assert.equal(world.local('new'), 'asks')
    world.exchange()
    assert.equal(world.local('k'), 2)
    assert.equal(world.local('new'), 3)
  },

  async 'a new mirror is told of the writes that are under way'() {
    const head = new LoneHead()
    put(head, 'f:k', 1)
    const world = new MirrorWorld(head)
    world.exchange()
    head.commit()
    assert.equal(world.local('k'), 'asks')
  },

  async 'a mirror opens at an idle chain that has no lease, as while the coordinators are down'() {
    const head = new LoneHead()
    put(head, 'f:k', 1)
    head.commit()
    head.run({ type: 'lease', untilMs: asMillis(0) })
    const world = new MirrorWorld(head)
    const listed = world.list()
    world.exchange()
    assert.deepEqual(listed(), [1])
    assert.equal(world.local('k'), 'asks')
  },

  async 'a mirror that only gets pages grows old and is cut off, until its chain confirms it'() {
    const world = MirrorWorld.start()
    const currentAtMs = world.mirror.currentAtMs
    put(world.head, 'f:k', 2) // the key stays dirty, and the tail may have acknowledged the write
    world.exchange()
    const follow = (arrives?: (message: ClientToServerMessage) => boolean) => {
      for (let round = 0; round < 25; round++) {
        world.passTime(100)
        world.client.after(0)
        world.send(arrives)
        world.receive()
      }
    }
    // A request without a position would let the chain confirm the copy, so it does not arrive.
    follow((message) => message.type !== 'changes' || message.command.after !== null)
    assert.equal(world.mirror.condition.type, 'cut-off')
    assert.equal(world.mirror.currentAtMs, currentAtMs)
    world.head.commit()
    follow()
    assert.equal(world.mirror.condition.type, 'current')
    assert.ok(world.mirror.currentAtMs > currentAtMs)
  },

  async 'a mirror over its limit holds no delegation, tries less and less often, and recovers'() {
    const head = new LoneHead()
    for (const key of ['f:k', 'f:other']) put(head, key, 1)
    head.commit()
    const world = new MirrorWorld(head, 200)
    const countSnapshotsIn = (seconds: number) => {
      const { length } = head.replies
      for (let round = 0; round < 4 * seconds; round++) {
        world.client.after(250)
        world.exchange()
      }
      return head.replies.slice(length).filter(({ type }) => type === 'page').length
    }
    // The pause between two attempts doubles from half a second up to 30 seconds.
    assert.ok(countSnapshotsIn(32) >= 6)
    assert.ok(countSnapshotsIn(30) <= 2)
    assert.equal(world.mirror.condition.error?.code, 'TOO_LARGE')
    assert.equal(world.local('absent'), 'asks')
    assert.equal(head.replica.delegations.count, 0)
    head.write({ type: 'delete', key: asKey('f:other'), condition: null })
    head.commit()
    assert.equal(countSnapshotsIn(31), 1)
    assert.ok(world.mirror.hasCopy)
    assert.deepEqual([...world.mirror.items.namesIn(ALL_KEYS)], ['k'])
  },

  async 'a mirror that is behind gets no delegation'() {
    const world = MirrorWorld.start({ limits: { changesPageBytes: 1 } })
    world.passTime(1000)
    world.receive()
    world.passTime(1000)
    for (const key of ['f:other', 'f:k']) put(world.head, key, 2)
    world.head.commit()
    world.client.take()
    world.client.after(1000) // the lost request is repeated
    assert.equal(world.local('k'), 'asks')
    for (const name of ['k', 'other']) world.get(name)
    world.client.after(1000)
    let pagesBehind = 0
    for (let round = 0; round < 8; round++) {
      // Only the requests that ask for a delegation arrive, so that no other one lets the mirror catch up.
      world.send((message) => message.type === 'changes' && (message.command.mirror?.round ?? 0) > 0)
      for (const answer of world.answers) {
        if (
          answer.type !== 'changes-reply' ||
          answer.result.next.version === world.head.replica.log.commit.seq
        )
          continue
        pagesBehind++
        assert.equal(answer.result.mirror?.delegation, undefined)
      }
      world.receive()
    }
    assert.ok(pagesBehind > 0)
    assert.equal(world.local('k'), 2)
  },

  async 'a mirror stops answering before the lease of its head ends'() {
    const head = new LoneHead()
    head.run({ type: 'lease', untilMs: asMillis(head.replica.nowMs + 300) })
    const world = new MirrorWorld(head)
    world.exchange()
    assert.equal(world.local('k'), null)
    world.client.nowMs += 300
    assert.equal(world.local('k'), 'asks')
  },

  async 'a mirror does not answer after its machine was suspended'() {
    const world = MirrorWorld.start()
    const { client } = world
    let sleptMs = 0
    const clock = new SuspendDetector({
      monotonicMs: () => client.nowMs,
      wallMs: () => client.nowMs + sleptMs,
    })
    readClockAndDetectSuspend(client.state, clock, client)
    assert.equal(world.local('k'), 1)
    sleptMs = 5000
    readClockAndDetectSuspend(client.state, clock, client)
    assert.equal(world.local('k'), 'asks')
  },

  async 'the deletion of an expired key does not wait for a dead mirror, which no longer shows it'() {
    const world = MirrorWorld.start({ expiresAt: 1500 })
    world.passTime(400)
    assert.equal(world.local('k'), 1)
    world.passTime(100)
    world.head.tick()
    assert.equal(committedValue(world.head, 'f:k'), null)
    assert.equal(world.local('k'), 'asks')
  },

  async 'after a jump of the wall clock, an expired key is deleted only once the mirror has its notice'() {
    const world = MirrorWorld.start({ expiresAt: 60_000 })
    const { head } = world
    head.run({ type: 'clock', nowMs: head.replica.nowMs, wallMs: asMillis(70_000) })
    head.tick()
    assert.equal(head.entries.length, 2)
    assert.equal(committedValue(head, 'f:k'), 1)
    assert.equal(world.local('k'), 1)
    world.exchange()
    assert.equal(committedValue(head, 'f:k'), null)
    assert.equal(world.local('k'), null)
  },

  async 'a listing waits for the commit point, and not for a write that is held'() {
    const world = MirrorWorld.start()
    const { head } = world
    put(head, 'f:k', 2)
    world.exchange()
    head.commit()
    world.answers.length = 0 // the page with the change is lost
    const holder = { client: 'dead', call: 1 }
    const command = { type: 'get', keys: [asKey('f:held')] } as const
    head.run({ type: 'read', request: asRequestId(1), command, options: STRONG_READ_OPTIONS, holder })
    put(head, 'f:held', 3)
    const listed = world.list()
    assert.equal(listed(), null)
    world.exchange()
    assert.deepEqual(listed(), [2])
  },

  async 'many waiting listings share a few reads, and none uses a read that began before it'() {
    const world = MirrorWorld.start()
    put(world.head, 'f:k', 2)
    world.exchange()
    const early = Array.from({ length: 100 }, () => world.list())
    assert.equal(world.client.sent.length, 1)
    world.send()
    const answersBeforeCommit = world.answers.length
    world.head.commit()
    world.answers.length = answersBeforeCommit // the page with the change is lost
    const late = world.list()
    world.exchange()
    world.client.after(MISS_GAP_MS)
    world.exchange()
    assert.deepEqual(early[0]?.(), [1])
    assert.ok(early.every((listed) => listed() !== null))
    assert.deepEqual(late(), [2])
  },

  async 'a key that a listing has brought up to date is not local under an older delegation'() {
    const world = MirrorWorld.start({ expiresAt: 1100 })
    const { head } = world
    world.passTime(100) // the deletion enters the log, and the mirror misses its notice
    const deletion = head.replica.log.lastPosition
    put(head, 'f:k', 2)
    head.run({ type: 'durable', position: deletion, rewrites: 0 })
    world.answers.length = 0
    const listed = world.list()
    for (let round = 0; round < 4; round++) {
      world.send(asksForNoDelegation)
      world.receive()
    }
    assert.deepEqual(listed(), [])
    head.commit()
    assert.equal(committedValue(head, 'f:k'), 2)
    assert.equal(world.local('k'), 'asks')
  },

  async 'a mirror returns its delegation before slots are handed over, and gets none for its old slots'() {
    const world = MirrorWorld.start()
    world.head.configure({ moving: { ...MOVE, handover: true } })
    world.passTime(300)
    world.exchange()
    assert.equal(world.local('k'), 'asks')
    assert.equal(world.head.replica.delegations.count, 0)
    world.head.configure({ slots: [[100, 16_383]], moved: { number: 1, with: MOVE.to } })
    world.passTime(100)
    world.exchange()
    assert.equal(world.local('k'), 'asks')
  },

  async 'a mirror that knows only one of two chains answers only for that chain'() {
    // Such a map comes from a server that has restarted while the coordinators are down.
    const world = new MirrorWorld(
      new LoneHead(),
      Infinity,
      fakeChain({ chain: 'c0', servers: ['n1'], share: [0, 2] }),
    )
    const listed = world.list()
    world.settle()
    // Only the slot of `f:b` belongs to c0.
    assert.deepEqual([world.local('a'), world.local('b')], ['asks', null])
    assert.equal(world.mirror.trySync(world.client.nowMs), false)
    assert.equal(listed(), null)
  },

  async 'during an import, a mirror reads at the chain and delays no write'() {
    const world = MirrorWorld.start()
    const expiry = { type: 'keep' } as const
    const writes = Array.from(
      { length: 5000 },
      (_, n) => ({ type: 'put', key: asKey(`f:${n}`), value: Uint8Array.of(2), expiry }) as const,
    )
    world.head.write({ type: 'transaction', compares: [], reads: [], writes })
    world.exchange()
    assert.equal(world.head.replica.delegations.count, 0)
    assert.equal(world.local('k'), 'asks')
    world.head.commit()
    world.exchange()
    assert.equal(world.local('4999'), 2)
  },

  async 'an unread mirror delays no write, and gets each change at once'() {
    const world = unreadMirror()
    for (const value of [2, 3]) {
      put(world.head, 'f:k', value)
      world.head.commit()
      assert.equal(committedValue(world.head, 'f:k'), value)
      world.exchange()
      assert.equal(world.mirror.items.byName.get('k')?.value[0], value)
    }
  },

  async 'the second read of an unread mirror brings a delegation at the next tick, and rare reads bring none'() {
    const world = unreadMirror()
    const readAndTick = () => {
      const read = world.get('k')
      world.client.after(CLIENT_TICK_MS)
      world.exchange()
      assert.deepEqual(read(), [1])
    }
    for (let round = 0; round < 3; round++) {
      world.passTime(world.client.state.limits.mirrorUnreadMs)
      world.exchange()
      readAndTick()
      assert.equal(world.head.replica.delegations.count, 0)
    }
    readAndTick()
    assert.equal(world.local('k'), 1)
  },

  async 'a listing of an unread mirror has the change that the mirror has missed'() {
    const world = unreadMirror()
    put(world.head, 'f:k', 2)
    world.head.commit()
    world.answers.length = 0
    const listed = world.list()
    world.exchange()
    assert.deepEqual(listed(), [2])
  },

  async 'reads of a dirty key share the next request, and never one that has left before they began'() {
    const world = dirtyMirror()
    const first = world.get('k')
    world.send() // the answer, which has the old value, is still on its way
    world.head.commit()
    world.answers.length = 1 // the page with the change is lost
    const later = Array.from({ length: 100 }, () => world.get('k'))
    world.receive()
    assert.deepEqual(first(), [1])
    world.client.after(MISS_GAP_MS - 1)
    assert.equal(sentReads(world), 0)
    world.client.after(1)
    assert.equal(sentReads(world), 1)
    world.exchange()
    for (const read of later) assert.deepEqual(read(), [2])
  },

  async 'reads that share a request go on if its own read is aborted, or the mirror is closed'() {
    const world = dirtyMirror()
    const reads = [world.get('k'), world.get('k'), world.get('k')]
    world.client.after(MISS_GAP_MS)
    world.client.take()
    world.client.step({ type: 'abort', ids: [asRequestId(reads.length)], reason: null })
    world.client.after(MISS_GAP_MS)
    world.exchange()
    assert.deepEqual(reads[1]?.(), [1])
    const waiting = [world.get('k'), world.get('k')]
    world.client.step({ type: 'mirror', mirror: world.mirror.handle, isOpen: false })
    world.exchange()
    for (const read of waiting) assert.deepEqual(read(), [1])
  },

  async 'a refusal of a shared request fails all its reads'() {
    const world = dirtyMirror()
    for (let count = 0; count < 5; count++) world.get('k')
    world.client.after(MISS_GAP_MS)
    const failure = { type: 'failure', code: 'FORBIDDEN', message: 'no grant' } as const
    for (const { message } of world.client.take())
      world.client.reply('n1', { type: 'failed', call: message.call, failure, map: null })
    assert.deepEqual(
      [...world.client.errors.values()].map(({ code }) => code),
      Array(5).fill('FORBIDDEN'),
    )
  },

  async 'a read with a short timeout does not wait for the next request of a dirty key'() {
    const world = dirtyMirror()
    world.get('k')
    world.exchange()
    const read = world.read({ type: 'get', keys: [asKey('f:k')] }, 2 * CLIENT_TICK_MS)
    world.client.after(CLIENT_TICK_MS)
    world.exchange()
    assert.deepEqual(read(), [1])
  },

  async 'reads from memory keep the delegation of a mirror'() {
    const world = MirrorWorld.start()
    for (let round = 0; round < 20; round++) {
      world.passTime(JUST_PAST_RENEWAL_MS)
      world.exchange()
      // The first ten rounds read one key, and the others call `sync`. Either must count as a read.
      assert.ok(round < 10 ? world.local('k') === 1 : world.mirror.trySync(world.client.nowMs))
    }
  },

  async 'a closed mirror keeps no write waiting'() {
    const world = MirrorWorld.start()
    world.client.step({ type: 'mirror', mirror: world.mirror.handle, isOpen: false })
    world.send()
    world.passTime(300)
    put(world.head, 'f:k', 2)
    assert.equal(world.head.entries.length, 2)
  },

  async 'a script that writes another mirrored key in each run is not starved'() {
    let runs = 0
    const expiry = { type: 'set', atWallMs: asMillis(0) } as const
    const head = new LoneHead({
      programRunner: () => ({
        writes: [{ type: 'put', key: asKey(`f:${runs++}`), value: Uint8Array.of(1), expiry }],
        reply: new Uint8Array(0),
      }),
    })
    const world = new MirrorWorld(head)
    world.exchange()
    head.write({ type: 'call', keys: [asKey('declared')], payload: new Uint8Array(0) })
    world.exchange()
    head.commit()
    world.passTime(100)
    world.exchange()
    assert.equal(head.entries.length, 1)
    assert.equal(world.local(`${runs - 1}`), 1)
  },

  async 'a mirror whose position is lost reads its keys again'() {
    const world = MirrorWorld.start({ limits: { retainedBytesMax: 300 } })
    world.passTime(300)
    world.passTime(1000)
    world.head.write({ type: 'delete', key: asKey('f:k'), condition: null })
    for (let value = 1; value <= 50; value++) put(world.head, 'f:new', value)
    world.head.commit()
    world.settle()
    assert.equal(world.local('k'), null)
    assert.equal(world.local('new'), 50)
  },
}
