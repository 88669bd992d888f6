/**
 * Short runs of a head and the core of a client with a mirror. stories.test.ts runs them, and the mutants of
 * workbench/sim/broken/mirror-rules.ts must fail them.
 */
import assert from 'node:assert/strict'
import type { ChainLimits } from '../../chain/limits.ts'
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
const MOVE = { number: 1, from: asChainId('c0'), to: asChainId('c1'), slots: [[0, 99]] } as const

/** A client that mirrors `f:`. Its messages and the head's answers move only when the story says so. */
class Mirroring {
  head: LoneHead
  readonly client = Driver.knowing(fakeMap([fakeChain({ chain: 'c0', servers: ['n1'] })]))
  readonly mirror: ClientMirror
  readonly answers: ServerToClientMessage[] = []
  #reads = 0
  /** The values that each listing has shown at the moment when it ended. */
  readonly #listed = new Map<number, (number | undefined)[]>()

  constructor(head: LoneHead, bytesMax = Infinity) {
    this.head = head
    this.connectTo(head)
    const complete = this.client.complete.bind(this.client)
    this.client.complete = (id, result) => {
      if (result.type === 'mirrored')
        this.#listed.set(
          id,
          result.items.names.map((name) => result.items.byName.get(name)?.value[0]),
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
    // The requests of `LoneHead` itself have the ids 1 and 2.
    head.onReply = (request, result) => {
      const call = request - 100
      if (call < 0) return
      if (result.type === 'failure') this.answers.push({ type: 'failed', call, failure: result, map: null })
      else if (result.type === 'changes') this.answers.push({ type: 'changes-reply', call, result })
      else if (result.type === 'page' || result.type === 'values')
        this.answers.push({ type: 'read-reply', call, result })
    }
  }

  /** Starts with the key `f:k`, whose value is 1, and a mirror that answers from memory. */
  static start(options: { limits?: Partial<ChainLimits>; expiresAt?: number } = {}): Mirroring {
    const head = new LoneHead({ limits: options.limits ?? {} })
    put(head, 'f:k', 1, options.expiresAt)
    head.commit()
    const run = new Mirroring(head)
    run.exchange()
    assert.equal(run.local('k'), 1)
    return run
  }

  /** Passes the client's messages to the head. Those that fail the test stay on their way. */
  send(test: (message: ClientToServerMessage) => boolean = () => true): void {
    const all = this.client.take()
    this.client.sent = all.filter(({ message }) => !test(message))
    for (const { message } of all.filter(({ message }) => test(message))) {
      const request = asRequestId(100 + message.call)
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
      this.client.after(20)
    }
  }

  /** Lets time pass at both. The client handles nothing, as if it were frozen. */
  pass(ms: number): void {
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
  read(command: ReadCommand): () => (number | undefined)[] | null {
    const id = asRequestId(++this.#reads)
    const how = {
      consistency: STRONG_READ_OPTIONS.consistency,
      policy: 'spread',
      timeoutMs: 5000,
      bytes: 1,
    } as const
    const destination = { type: 'slot', slot: 0 } as const
    this.client.step({
      type: 'submit',
      operation: { type: 'read', id, destination, command, mirror: this.mirror.handle, ...how },
    })
    return () => {
      const result = this.client.results.get(id)
      return result?.type === 'values'
        ? result.values.map((item) => item?.value[0])
        : (this.#listed.get(id) ?? null)
    }
  }

  list() {
    return this.read({ type: 'scan', prefix: PREFIX, after: null, limit: Infinity })
  }
}

function put(head: LoneHead, key: string, value: number, expiresAt = 0): void {
  const expiry = { type: 'set', atWallMs: asMillis(expiresAt) } as const
  head.write({ type: 'put', key: asKey(key), value: Uint8Array.of(value), expiry, condition: null })
}

const committed = ({ store }: LoneHead, key: string) => store.get(asKey(key))?.value[0] ?? null
const isSideRequest = (message: ClientToServerMessage) =>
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
function unreadMirror(): Mirroring {
  const run = Mirroring.start()
  for (let ms = 0; ms <= run.client.state.limits.mirrorUnreadMs; ms += 260) {
    assert.equal(run.head.replica.delegations.count, 1)
    run.pass(260)
    run.exchange()
  }
  assert.equal(run.head.replica.delegations.count, 0)
  return run
}

/** Returns a mirror that has read `f:later`. Its lease has ended, and its next request is on its way. */
function mirrorBeforeOutage(): Mirroring {
  const run = new Mirroring(headAfterOutage(2000, ['f:later']))
  run.exchange()
  assert.equal(run.local('later'), 2)
  run.pass(300)
  run.pass(1000)
  run.receive()
  return run
}

export const MIRROR_STORIES = {
  async 'a mirror from another history reads its keys again, although epoch and seq repeat'() {
    const run = mirrorBeforeOutage()
    run.connectTo(headAfterOutage(3000, ['f:k', 'other']))
    run.settle()
    assert.equal(run.local('k'), 2)
    assert.equal(run.local('later'), null)
  },

  async 'a snapshot from another history is read again'() {
    const run = new Mirroring(headAfterOutage(2000, ['f:later']))
    run.send()
    run.connectTo(headAfterOutage(3000, ['f:k', 'other']))
    run.settle()
    assert.equal(run.local('k'), 2)
    assert.equal(run.local('later'), null)
  },

  async 'a listing shows no copy from another history'() {
    const run = mirrorBeforeOutage()
    run.connectTo(headAfterOutage(3000, []))
    const listed = run.list()
    run.send(isSideRequest)
    run.settle()
    assert.deepEqual(listed(), [1])
  },

  async 'an outage that loses nothing costs a mirror no snapshot'() {
    const run = mirrorBeforeOutage()
    const head = headAfterOutage(2000, ['f:later'])
    head.configure({ histories: [...historiesWith(2000), { since: asEpoch(3), id: 3000 }] })
    put(head, 'f:k', 3)
    head.commit()
    run.connectTo(head)
    run.settle()
    assert.equal(run.local('k'), 3)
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
    const run = Mirroring.start()
    const { head } = run
    put(head, 'f:k', 2)
    assert.equal(head.entries.length, 1, 'the write is not held')
    run.exchange()
    assert.equal(head.entries.length, 2)
    assert.equal(run.local('k'), 'asks')
    assert.equal(run.local('absent'), null)
    assert.equal(run.mirror.items.byName.get('k')?.value[0], 1, 'the mirror has an uncommitted value')
    const read = run.read({ type: 'get', keys: [asKey('f:k')] })
    run.client.take() // the chain's answer does not come
    head.commit()
    assert.equal(run.local('k'), 'asks')
    run.receive()
    assert.equal(run.local('k'), 2)
    assert.deepEqual(read(), [2])
  },

  async 'a page for a mirror has no uncommitted change'() {
    const run = Mirroring.start()
    put(run.head, 'f:k', 2)
    run.exchange()
    run.pass(300)
    run.head.run({ type: 'flush' })
    put(run.head, 'f:other', 1)
    run.exchange()
    assert.equal(run.mirror.items.byName.get('k')?.value[0], 1)
  },

  async 'a frozen mirror delays only the writes of its prefix, once, and catches up by itself'() {
    const run = Mirroring.start()
    const { head } = run
    put(head, 'f:k', 2)
    put(head, 'other', 1)
    head.commit()
    assert.equal(committed(head, 'f:k'), 1)
    assert.equal(committed(head, 'other'), 1)
    run.pass(1000)
    put(head, 'f:new', 3)
    head.commit()
    assert.equal(committed(head, 'f:k'), 2)
    assert.equal(committed(head, 'f:new'), 3)
    run.receive() // this delegation has waited in the socket
    assert.equal(run.local('k'), 'asks')
    assert.equal(run.local('new'), 'asks')
    run.exchange()
    assert.equal(run.local('k'), 2)
    assert.equal(run.local('new'), 3)
  },

  async 'a new mirror is told of the writes that are under way'() {
    const head = new LoneHead()
    put(head, 'f:k', 1)
    const run = new Mirroring(head)
    run.exchange()
    head.commit()
    assert.equal(run.local('k'), 'asks')
  },

  async 'a mirror opens at an idle chain that has no lease, as while the coordinators are down'() {
    const head = new LoneHead()
    put(head, 'f:k', 1)
    head.commit()
    head.run({ type: 'lease', untilMs: asMillis(0) })
    const run = new Mirroring(head)
    const listed = run.list()
    run.exchange()
    assert.deepEqual(listed(), [1])
    assert.equal(run.local('k'), 'asks')
  },

  async 'a mirror that only gets pages grows old and is cut off, until its chain confirms it'() {
    const run = Mirroring.start()
    const currentAtMs = run.mirror.currentAtMs
    put(run.head, 'f:k', 2) // the key stays dirty, and the tail may have acknowledged the write
    run.exchange()
    const follow = (test?: (message: ClientToServerMessage) => boolean) => {
      for (let round = 0; round < 25; round++) {
        run.pass(100)
        run.client.after(0)
        run.send(test)
        run.receive()
      }
    }
    follow((message) => message.type !== 'changes' || message.command.after !== null)
    assert.deepEqual([run.mirror.condition.type, run.mirror.currentAtMs], ['cut-off', currentAtMs])
    run.head.commit()
    follow()
    assert.equal(run.mirror.condition.type, 'current')
    assert.ok(run.mirror.currentAtMs > currentAtMs)
  },

  async 'a mirror over its limit holds no delegation, tries less and less often, and recovers'() {
    const head = new LoneHead()
    for (const key of ['f:k', 'f:other']) put(head, key, 1)
    head.commit()
    const run = new Mirroring(head, 600)
    const countSnapshotsIn = (seconds: number) => {
      const { length } = head.replies
      for (let round = 0; round < 4 * seconds; round++) {
        run.client.after(250)
        run.exchange()
      }
      return head.replies.slice(length).filter(({ type }) => type === 'page').length
    }
    assert.ok(countSnapshotsIn(32) >= 6)
    assert.ok(countSnapshotsIn(30) <= 2)
    assert.equal(run.mirror.condition.error?.code, 'TOO_LARGE')
    assert.equal(run.local('absent'), 'asks')
    assert.equal(head.replica.delegations.count, 0)
    head.write({ type: 'delete', key: asKey('f:other'), condition: null })
    head.commit()
    assert.equal(countSnapshotsIn(31), 1)
    assert.deepEqual([run.mirror.hasCopy, run.mirror.items.names], [true, ['k']])
  },

  async 'a mirror that is behind gets no delegation'() {
    const run = Mirroring.start({ limits: { changesPageBytes: 1 } })
    run.pass(1000)
    run.receive()
    run.pass(1000)
    for (const key of ['f:other', 'f:k']) put(run.head, key, 2)
    run.head.commit()
    run.client.take()
    run.client.after(1000) // the lost request is repeated
    assert.equal(run.local('k'), 'asks')
    run.client.after(1000)
    let pagesBehind = 0
    for (let round = 0; round < 8; round++) {
      // Only the requests that ask for a delegation arrive, so that no other one lets the mirror catch up.
      run.send((message) => message.type === 'changes' && (message.command.mirror?.round ?? 0) > 0)
      for (const answer of run.answers) {
        if (answer.type !== 'changes-reply' || answer.result.next.seq === run.head.replica.log.commit.seq)
          continue
        pagesBehind++
        assert.equal(answer.result.mirror?.delegation, undefined)
      }
      run.receive()
    }
    assert.ok(pagesBehind > 0)
    assert.equal(run.local('k'), 2)
  },

  async 'a mirror stops answering before the lease of its head ends'() {
    const head = new LoneHead()
    head.run({ type: 'lease', untilMs: asMillis(head.replica.nowMs + 300) })
    const run = new Mirroring(head)
    run.exchange()
    assert.equal(run.local('k'), null)
    run.client.nowMs += 300
    assert.equal(run.local('k'), 'asks')
  },

  async 'a mirror does not answer after its machine was suspended'() {
    const run = Mirroring.start()
    const { client } = run
    let sleptMs = 0
    const clock = new SuspendDetector({
      monotonicMs: () => client.nowMs,
      wallMs: () => client.nowMs + sleptMs,
    })
    readClockAndDetectSuspend(client.state, clock, client)
    assert.equal(run.local('k'), 1)
    sleptMs = 5000
    readClockAndDetectSuspend(client.state, clock, client)
    assert.equal(run.local('k'), 'asks')
  },

  async 'the deletion of an expired key does not wait for a dead mirror, which no longer shows it'() {
    const run = Mirroring.start({ expiresAt: 1500 })
    run.pass(400)
    assert.equal(run.local('k'), 1)
    run.pass(100)
    run.head.tick()
    assert.equal(committed(run.head, 'f:k'), null)
    assert.equal(run.local('k'), 'asks')
  },

  async 'after a jump of the wall clock, that deletion commits only when the mirror has heard of it'() {
    const run = Mirroring.start({ expiresAt: 60_000 })
    const { head } = run
    head.run({ type: 'clock', nowMs: head.replica.nowMs, wallMs: asMillis(70_000) })
    head.tick()
    assert.equal(head.entries.length, 2)
    assert.equal(committed(head, 'f:k'), 1)
    assert.equal(run.local('k'), 1)
    run.exchange()
    assert.equal(committed(head, 'f:k'), null)
    assert.equal(run.local('k'), null)
  },

  async 'a listing waits for the commit point, and not for a write that is held'() {
    const run = Mirroring.start()
    const { head } = run
    put(head, 'f:k', 2)
    run.exchange()
    head.commit()
    run.answers.length = 0 // the page with the change is lost
    const holder = { client: 'dead', call: 1 }
    const command = { type: 'get', keys: [asKey('f:held')] } as const
    head.run({ type: 'read', request: asRequestId(1), command, options: STRONG_READ_OPTIONS, holder })
    put(head, 'f:held', 3)
    const listed = run.list()
    assert.equal(listed(), null)
    run.exchange()
    assert.deepEqual(listed(), [2])
  },

  async 'many waiting syncs share a few reads, but none that began before them'() {
    const run = Mirroring.start()
    put(run.head, 'f:k', 2)
    run.exchange()
    const early = Array.from({ length: 100 }, () => run.list())
    assert.ok(run.client.sent.length <= 10, `${run.client.sent.length} reads were sent`)
    run.send()
    const answersBeforeCommit = run.answers.length
    run.head.commit()
    run.answers.length = answersBeforeCommit // the page with the change is lost
    const late = run.list()
    run.exchange()
    assert.deepEqual(early[0]?.(), [1])
    assert.ok(early.every((listed) => listed() !== null))
    assert.deepEqual(late(), [2])
  },

  async 'a key that a listing has brought up to date is not local under an older delegation'() {
    const run = Mirroring.start({ expiresAt: 1100 })
    const { head } = run
    run.pass(100) // the deletion enters the log, and the mirror misses its notice
    const deletion = head.replica.log.lastPosition
    put(head, 'f:k', 2)
    head.run({ type: 'durable', position: deletion, rewrites: 0 })
    run.answers.length = 0
    const listed = run.list()
    for (let round = 0; round < 4; round++) {
      run.send(isSideRequest)
      run.receive()
    }
    assert.deepEqual(listed(), [])
    head.commit()
    assert.equal(committed(head, 'f:k'), 2)
    assert.equal(run.local('k'), 'asks')
  },

  async 'a mirror returns its delegation before slots are handed over, and gets none for its old slots'() {
    const run = Mirroring.start()
    run.head.configure({ moving: { ...MOVE, handover: true } })
    run.pass(300)
    run.exchange()
    assert.equal(run.local('k'), 'asks')
    assert.equal(run.head.replica.delegations.count, 0)
    run.head.configure({ slots: [[100, 16_383]], moved: { number: 1, with: MOVE.to } })
    run.pass(100)
    run.exchange()
    assert.equal(run.local('k'), 'asks')
  },

  async 'during an import, a mirror reads at the chain and delays no write'() {
    const run = Mirroring.start()
    const expiry = { type: 'keep' } as const
    const writes = Array.from(
      { length: 5000 },
      (_, n) => ({ type: 'put', key: asKey(`f:${n}`), value: Uint8Array.of(2), expiry }) as const,
    )
    run.head.write({ type: 'transaction', compares: [], reads: [], writes })
    run.exchange()
    assert.equal(run.head.replica.delegations.count, 0)
    assert.equal(run.local('k'), 'asks')
    run.head.commit()
    run.exchange()
    assert.equal(run.local('4999'), 2)
  },

  async 'an unread mirror delays no write, and gets each change at once'() {
    const run = unreadMirror()
    for (const value of [2, 3]) {
      put(run.head, 'f:k', value)
      run.head.commit()
      assert.equal(committed(run.head, 'f:k'), value)
      run.exchange()
      assert.equal(run.mirror.items.byName.get('k')?.value[0], value)
    }
  },

  async 'the first read of an unread mirror asks the chain, and the next tick brings a delegation'() {
    const run = unreadMirror()
    assert.equal(run.local('k'), 'asks')
    run.client.after(20)
    run.exchange()
    assert.equal(run.local('k'), 1)
  },

  async 'a listing of an unread mirror has the change that the mirror has missed, and brings a delegation'() {
    const run = unreadMirror()
    put(run.head, 'f:k', 2)
    run.head.commit()
    run.answers.length = 0
    const listed = run.list()
    run.exchange()
    assert.deepEqual(listed(), [2])
    assert.equal(run.local('k'), 2)
  },

  async 'reads from memory keep the delegation of a mirror'() {
    const run = Mirroring.start()
    for (let round = 0; round < 20; round++) {
      run.pass(260)
      run.exchange()
      assert.ok(round < 10 ? run.local('k') === 1 : run.mirror.trySync(run.client.nowMs))
    }
  },

  async 'a closed mirror keeps no write waiting'() {
    const run = Mirroring.start()
    run.client.step({ type: 'mirror', mirror: run.mirror.handle, isOpen: false })
    run.send()
    run.pass(300)
    put(run.head, 'f:k', 2)
    assert.equal(run.head.entries.length, 2)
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
    const run = new Mirroring(head)
    run.exchange()
    head.write({ type: 'call', keys: [asKey('declared')], payload: new Uint8Array(0) })
    run.exchange()
    head.commit()
    run.pass(100)
    run.exchange()
    assert.equal(head.entries.length, 1)
    assert.equal(run.local(`${runs - 1}`), 1)
  },

  async 'a mirror whose position is lost reads its keys again'() {
    const run = Mirroring.start({ limits: { retainedBytesMax: 300 } })
    run.pass(300)
    run.pass(1000)
    run.head.write({ type: 'delete', key: asKey('f:k'), condition: null })
    for (let value = 1; value <= 50; value++) put(run.head, 'f:new', value)
    run.head.commit()
    run.settle()
    assert.equal(run.local('k'), null)
    assert.equal(run.local('new'), 50)
  },
}
