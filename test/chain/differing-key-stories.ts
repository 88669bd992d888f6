/**
 * A scrub finds keys in which the members differ (docs/internals/scrub.md). scrub.test.ts runs these
 * stories, and the mutants of workbench/sim/broken/scrub-rules.ts must fail them.
 *
 * A key is *tied* if its copies differ, and neither a newer version nor a majority shows which is right. The
 * *list* holds the differing keys that a scrub has found.
 */
import assert from 'node:assert/strict'
import type { ReplicaEvent } from '../../chain/events.ts'
import { readAtOnce } from '../../chain/extensions/fast-path/fast-path.ts'
import type { ChainLimits } from '../../chain/limits.ts'
import { adoptScrubProgress } from '../../chain/recovery/differing-keys.ts'
import { discardDamagedData } from '../../chain/recovery/restore.ts'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import type { ReadCommand, WriteCommand } from '../../protocol/commands.ts'
import {
  asEpoch,
  asKey,
  asMillis,
  asSeq,
  asServerId,
  asStamp,
  asVersion,
  type Key,
  type LogPosition,
  NO_SEQ,
  type RequestId,
} from '../../protocol/ids.ts'
import { orderWithout, SCRUB_START } from '../../protocol/scrub.ts'
import type { CrashableStore } from '../../workbench/sim/server/crashable-store.ts'
import { KEYS, keyAt, ScrubbedChain } from './scrubbed-chain.ts'

/** Entry 1 opens the session, and entry 2 writes key 0. A stale row has the version before this one. */
const versionOfKeyAt = (i: number) => asSeq(i + 2)
const KEY = keyAt(5)
const KEY_VERSION = versionOfKeyAt(5)
const GET: ReadCommand = { type: 'get', keys: [KEY] }
const DIFFERING_ROW = {
  key: KEY,
  value: Uint8Array.of(1),
  version: KEY_VERSION,
  expiresAtWallMs: asMillis(0),
}
const scanOf = (prefix: string, limit = 100): ReadCommand => ({
  type: 'scan',
  prefix: asKey(prefix),
  after: null,
  limit,
})

class StoryChain extends ScrubbedChain {
  server(name: string) {
    return this.world.server(asServerId(name))
  }

  /** Returns the type of a request's result, or the code of its failure. */
  outcome(name: string, event: (request: RequestId) => ReplicaEvent): string | undefined {
    const { world } = this
    const [request, { onEffect }] = [world.nextRequest(), world]
    let outcome: string | undefined
    world.onEffect = (server, effect) => {
      onEffect?.(server, effect)
      if (effect.type === 'reply' && effect.request === request)
        outcome = effect.result.type === 'failure' ? effect.result.code : effect.result.type
    }
    this.server(name).iterate([event(request)])
    if (outcome === undefined) this.tick(0)
    world.onEffect = onEffect
    return outcome
  }

  read(name: string, command = GET, type: 'strong' | 'eventual' = 'strong') {
    const options = { consistency: { type }, atLeast: NO_SEQ }
    return this.outcome(name, (request) => ({ type: 'read', request, command, options }))
  }

  tryWrite(command: WriteCommand) {
    const write = { type: 'write', owner: NON_USER_SESSION_OWNER, identity: null, command } as const
    return this.outcome(this.head.id, (request) => ({ request, ...write }))
  }

  /** Publishes a chain of these serving members, followed by members that wait for their handoff. */
  configure(serving: readonly string[], ...appended: string[]): void {
    const { world } = this
    const members = [...serving, ...appended].map((name) => {
      const { id, incarnation } = this.server(name)
      return { server: id, incarnation, serving: serving.includes(name), leaving: false }
    })
    world.publish({ ...world.config, epoch: asEpoch(world.config.epoch + 1), members })
    for (const server of world.servers) world.tellConfig(server)
  }

  /** Lets n2 find damage in its store, leave the chain, and come back for its rebuild. */
  rejoinDamaged(): void {
    this.server('n2').reportDamage('a key fails its checksum')
    this.configure(['n1'])
    this.configure(['n1'], 'n2')
  }

  runForSeconds(count: number): void {
    for (let i = 0; i < count; i++) this.tick(1000)
  }

  /** Lets the daily scrub begin, and delivers its messages one by one until `holds`. */
  scrubUntil(holds: () => boolean): void {
    const { world } = this
    for (let i = 0; i < 10_000 && !holds(); i++) {
      const [link] = world.busyLinks()
      if (link !== undefined) link.to.iterate(world.take(link, 1))
      else if (world.servers.some(({ log }) => log.unsynced > 0)) this.syncAll()
      else {
        world.nowMs += this.progress?.isRunning ? 100 : 300_000
        for (const server of world.servers) server.iterate([{ type: 'tick' }])
      }
    }
    assert.ok(holds())
  }

  /** Runs the daily scrub until all serving members know of the difference in `key`. */
  scrubUntilFound(key = KEY): void {
    const knows = (name: string) =>
      this.store(name).meta.scrub?.differences.some(({ row }) => row.key === key)
    this.scrubUntil(() => this.world.config.members.every(({ server, serving }) => !serving || knows(server)))
  }

  /** Returns the members whose guard lets them read a key. It takes no step, so the scrub stands still. */
  membersServing(key = KEY): string[] {
    return this.world.config.members.flatMap(({ server }) =>
      this.server(server).replica?.store.refusalOf(key) === undefined ? server : [],
    )
  }

  readonly loseRepairs = (): void => {
    for (const { messages } of this.world.links)
      messages.splice(0, Infinity, ...messages.filter(({ type }) => !type.startsWith('row-')))
  }
}

/** Returns a scrubbed chain whose two members have different values with the same version. */
function tiedChain(): StoryChain {
  const chain = new StoryChain(2)
  chain.store('n2').putSnapshotItem(DIFFERING_ROW)
  chain.scrub()
  return chain
}

/** Returns a scrubbed chain in which n1 is still stale in `KEY`, and n2 in another key. */
function unrepairedChain(): StoryChain {
  const chain = new StoryChain(2)
  chain.store('n1').tamperWithRow(KEY, 'stale')
  chain.store('n2').tamperWithRow(keyAt(6), 'stale')
  const { onEffect } = chain.world
  chain.world.onEffect = (server, effect) => {
    onEffect?.(server, effect)
    chain.loseRepairs()
  }
  chain.scrub()
  chain.world.onEffect = onEffect
  assert.equal(chain.damaged.size, 0)
  return chain
}

/** Returns a chain of three in which the daily scrub has just found another value of `KEY` at one member. */
function outvotingChain(outvoted = 'n2'): StoryChain {
  const chain = new StoryChain(3)
  chain.store(outvoted).putSnapshotItem(DIFFERING_ROW)
  chain.scrubUntilFound()
  return chain
}

const hasDifferingRow = (chain: StoryChain, name: string): boolean =>
  chain.store(name).get(KEY)?.value.length === DIFFERING_ROW.value.length

/** These keys are so long that the list has room for only `LISTED_LONG_KEYS` of them. */
const LONG_KEYS = Array.from({ length: 50 }, (_, i) => asKey(`long${10 + i}`.padEnd(1000, '.')))
const LISTED_LONG_KEYS = 33
/** A scrub merges the refused ranges until at most this many are left. */
const REFUSED_RANGES_MAX = 8

/** Returns a scrubbed chain in which only n2 has the long keys. */
function overflowingChain(members: number): StoryChain {
  const chain = new StoryChain(members)
  for (const key of LONG_KEYS) chain.store('n2').putSnapshotItem({ ...DIFFERING_ROW, key })
  chain.scrub()
  return chain
}

/**
 * Returns a chain in which only n1 has the long keys, and which has rotated just when n1, as its head, had
 * found `key`. The request that tells the others is still on its way, and they drop it for its old epoch.
 */
function chainRotatedAt(key: Key, limits: Partial<ChainLimits> = {}): StoryChain {
  const chain = new StoryChain(3, {}, limits)
  for (const long of LONG_KEYS) chain.store('n1').putSnapshotItem({ ...DIFFERING_ROW, key: long })
  chain.scrubUntil(() => !chain.membersServing(key).includes('n1'))
  chain.configure(['n2', 'n3', 'n1'])
  return chain
}

/** The second key that the scrub lists, and the first one for which the list has no room. */
const LISTED_KEY_AND_RANGE = LONG_KEYS.filter((_, i) => i === 1 || i === LISTED_LONG_KEYS)

/** Lets the scrub go on until it has accused n1, which must refuse its wrong row of `key` all the time. */
function refuseUntilRebuilt(chain: StoryChain, key: Key): void {
  chain.scrubUntil(() => {
    assert.ok(!chain.membersServing(key).includes('n1'), 'n1 serves its wrong row again')
    return chain.damaged.size > 0
  })
  assert.deepEqual([...chain.damaged.keys()], ['n1'])
}

const countRefusedLongKeys = (chain: StoryChain, name: string): number =>
  LONG_KEYS.filter((key) => chain.read(name, { type: 'get', keys: [key] }) === 'DAMAGED').length

function deleteListedKeys(chain: StoryChain): void {
  for (const { row } of chain.progress?.differences ?? [])
    assert.equal(chain.tryWrite({ type: 'delete', key: row.key, condition: null }), 'written')
}

export const DIFFERING_KEY_STORIES: Readonly<Record<string, () => Promise<void>>> = {
  async 'two members that each have the only good copy of many keys repair each other'() {
    const chain = new StoryChain(2)
    // n2 gets 260 stale rows, which is more than the 256 that the list holds. n1 gets the other ten.
    for (let i = 0; i < 270; i++) chain.put(i)
    chain.tick()
    const rowsAt = (name: string) => chain.store(name).scan({ prefix: asKey('k'), after: null, limit: 1000 })
    const goodRows = rowsAt('n1')
    for (const [i, { key }] of goodRows.entries())
      chain.store(i < 260 ? 'n2' : 'n1').tamperWithRow(key, 'stale')
    chain.scrub()
    assert.deepEqual(rowsAt('n1'), goodRows)
    assert.deepEqual(rowsAt('n2'), goodRows)
    assert.equal(chain.damaged.size, 0)
    for (const name of ['n1', 'n2']) assert.equal(chain.read(name, scanOf('k')), 'page')
  },

  async 'a member that lacks a row shares its newer rows before its row count marks it as damaged'() {
    const chain = new StoryChain(2)
    chain.store('n1').tamperWithRow(keyAt(1), 'missing')
    chain.store('n2').tamperWithRow(KEY, 'stale')
    chain.scrub()
    assert.deepEqual([...chain.damaged.keys()], ['n1'])
    assert.equal(chain.store('n2').get(KEY)?.version, KEY_VERSION)
  },

  async 'a member with a stale row is not rebuilt while it may be right in a tied key'() {
    const chain = tiedChain()
    chain.store('n2').tamperWithRow(keyAt(9), 'stale')
    chain.scrub()
    assert.equal(chain.damaged.size, 0)
    assert.equal(chain.store('n2').get(keyAt(9))?.version, versionOfKeyAt(9))
  },

  async 'a tied key is refused by every member, also in writes that read it, until it is overwritten'() {
    const chain = tiedChain()
    for (const name of ['n1', 'n2']) {
      for (const command of [GET, scanOf('k')])
        for (const type of ['strong', 'eventual'] as const)
          assert.equal(chain.read(name, command, type), 'DAMAGED')
      assert.equal(readAtOnce(chain.server(name).replica ?? assert.fail(), KEY), undefined)
      for (const scanWithoutKey of [scanOf('k1'), scanOf('k', 3)])
        assert.equal(chain.read(name, scanWithoutKey), 'page')
    }
    assert.equal(chain.tryWrite({ type: 'increment', key: KEY, by: 1 }), 'DAMAGED')
    assert.equal(chain.tryWrite({ type: 'delete', key: KEY, condition: { type: 'present' } }), 'DAMAGED')
    assert.equal(chain.tryWrite({ type: 'delete', key: KEY, condition: null }), 'written')
    assert.equal(chain.read('n1'), 'values')
    assert.equal(chain.read('n2'), 'values')
    assert.deepEqual(chain.progress?.differences, [])
  },

  async 'a list that arrives after the deletion of its key does not refuse that key again'() {
    const chain = tiedChain()
    const progress = chain.progress ?? assert.fail()
    chain.tryWrite({ type: 'delete', key: KEY, condition: null })
    const message = { type: 'scrub-ended', epoch: chain.world.config.epoch, progress } as const
    chain.server('n2').iterate([{ type: 'message', from: chain.head.id, message }])
    assert.equal(chain.read('n2'), 'values')
  },

  async 'a key that one member lacks is not shown as absent, by a scan or to a joiner'() {
    const chain = new StoryChain(2, { servers: 3 })
    chain.store('n2').deleteSnapshotItem(keyAt(39))
    chain.scrub()
    for (const prefix of ['k3', 'k39']) assert.equal(chain.read('n2', scanOf(prefix)), 'DAMAGED')
    chain.server('n3').reportDamage('it needs a snapshot')
    chain.tick()
    chain.configure(['n1', 'n2'], 'n3')
    for (let i = 0; i < 5; i++) chain.tick()
    assert.equal(chain.server('n3').replica?.incoming?.state, 'copying')
  },

  async 'a tied key stays refused after a failover, a new scrub and a restart'() {
    const chain = tiedChain()
    chain.dropHead()
    chain.scrub()
    assert.equal(chain.read('n2'), 'DAMAGED')
    const { world, head } = chain
    world.flushStore(head)
    world.crash(head)
    world.start(head)
    assert.throws(() => head.replica?.store.get(KEY), /the members differ/)
  },

  async 'StaleRowRefused: a stale member refuses its row, also when it is left alone'() {
    const chain = unrepairedChain()
    assert.equal(chain.read('n1'), 'NOT_SERVING')
    assert.equal(chain.read('n2'), 'values')
    chain.configure(['n1'])
    chain.scrub()
    assert.equal(chain.read('n1'), 'DAMAGED')
  },

  async 'a damaged server hands over the only good copy of a row before it is rebuilt'() {
    const chain = unrepairedChain()
    chain.rejoinDamaged()
    chain.tick()
    assert.equal(chain.read('n1'), 'values')
    assert.equal(chain.store('n1').get(KEY)?.version, KEY_VERSION)
  },

  async 'more tied keys than the list holds are all refused, and are listed when it has room'() {
    const chain = overflowingChain(2)
    chain.scrub()
    assert.ok((chain.progress?.refusedRanges?.length ?? 0) <= REFUSED_RANGES_MAX)
    for (const name of ['n1', 'n2']) {
      assert.equal(countRefusedLongKeys(chain, name), LONG_KEYS.length)
      assert.equal(chain.read(name, scanOf('long58')), 'DAMAGED')
      for (const otherPrefix of ['k', 'm']) assert.equal(chain.read(name, scanOf(otherPrefix)), 'page')
    }
    deleteListedKeys(chain)
    chain.runForSeconds(70)
    assert.deepEqual(chain.progress?.refusedRanges, [])
    assert.equal(countRefusedLongKeys(chain, 'n2'), LONG_KEYS.length - LISTED_LONG_KEYS)
    deleteListedKeys(chain)
    assert.equal(countRefusedLongKeys(chain, 'n2'), 0)
  },

  async 'a refused range outlasts a failover, until the operator gives up the lost server'() {
    const chain = overflowingChain(2)
    chain.dropHead()
    chain.scrub()
    assert.equal(countRefusedLongKeys(chain, 'n2'), LONG_KEYS.length)
    chain.scrub(undefined, orderWithout('order', 'n1'))
    assert.equal(countRefusedLongKeys(chain, 'n2'), 0)
  },

  async 'refused ranges end without the operator if a majority outvotes one member'() {
    const chain = overflowingChain(3)
    assert.deepEqual([...chain.damaged.keys()], ['n2'])
    chain.configure(['n1', 'n3'])
    chain.runForSeconds(10)
    assert.equal(countRefusedLongKeys(chain, 'n3'), 0)
  },

  async 'MajorityServes: a majority serves a key at once, wherever the outvoted member is and whatever it has'() {
    const faults = [
      (store: CrashableStore) => store.putSnapshotItem(DIFFERING_ROW),
      (store: CrashableStore) => store.tamperWithRow(KEY, 'missing'),
    ]
    for (const outvoted of ['n1', 'n2', 'n3'])
      for (const fault of faults) {
        const chain = new StoryChain(3)
        fault(chain.store(outvoted))
        chain.scrubUntilFound()
        assert.deepEqual(
          chain.membersServing(),
          ['n1', 'n2', 'n3'].filter((name) => name !== outvoted),
        )
        assert.equal(chain.membersServing(keyAt(6)).length, 3)
        assert.equal(chain.read(outvoted), 'NOT_SERVING')
      }
  },

  async 'a majority serves a range, and the outvoted member sends its readers to the others'() {
    const chain = overflowingChain(3)
    const get = { type: 'get', keys: LONG_KEYS.slice(-1) } as const
    assert.ok(chain.progress?.refusedRanges?.length)
    for (const name of ['n1', 'n3'])
      for (const command of [get, scanOf('long')]) assert.match(`${chain.read(name, command)}`, /values|page/)
    assert.deepEqual(chain.membersServing(LONG_KEYS.at(-1)), ['n1', 'n3'])
  },

  async 'a head that cannot hand over computes no write from its outvoted row, and takes the other writes'() {
    const chain = outvotingChain('n1')
    assert.equal(chain.head.replica?.lastReport?.isOutvoted, true)
    assert.equal(chain.tryWrite({ type: 'increment', key: KEY, by: 1 }), 'NOT_SERVING')
    assert.equal(chain.tryWrite({ type: 'delete', key: KEY, condition: null }), 'NOT_SERVING')
    const last = chain.head.replica?.log.last ?? 0
    chain.put(5)
    assert.equal(chain.head.replica?.log.last, last + 1)
  },

  async 'a former head goes on refusing a key or a range of which its successor has not heard'() {
    for (const key of LISTED_KEY_AND_RANGE) refuseUntilRebuilt(chainRotatedAt(key), key)
  },

  async 'a former head keeps such a refusal when a new scrub is ordered'() {
    for (const key of LISTED_KEY_AND_RANGE) {
      const chain = chainRotatedAt(key)
      chain.world.scrubOrder = 'another order'
      refuseUntilRebuilt(chain, key)
    }
  },

  async 'a former head keeps such a refusal through a restart, while the scrub passes the key without it'() {
    for (const key of LISTED_KEY_AND_RANGE) {
      const chain = chainRotatedAt(key)
      const { world } = chain
      chain.settle()
      world.flushStore(chain.server('n1'))
      world.crash(chain.server('n1'))
      chain.configure(['n2', 'n3'])
      chain.scrubUntil(() => chain.progress?.cursor?.table !== 'items')
      world.start(chain.server('n1'))
      chain.configure(['n2', 'n3'], 'n1')
      chain.settle()
      chain.configure(['n2', 'n3', 'n1'])
      refuseUntilRebuilt(chain, key)
    }
  },

  async 'a former head serves such a key again as soon as it is overwritten'() {
    const key = LONG_KEYS[1] ?? assert.fail()
    const chain = chainRotatedAt(key)
    chain.settle()
    assert.deepEqual(chain.membersServing(key), ['n2', 'n3'])
    const expiry = { type: 'set', atWallMs: asMillis(0) } as const
    chain.write({ type: 'put', key, value: Uint8Array.of(2), expiry, condition: null })
    chain.settle()
    assert.deepEqual(chain.membersServing(key), ['n2', 'n3', 'n1'])
  },

  async 'a former head keeps no such refusal through a snapshot, which may bring a newer row'() {
    const key = LONG_KEYS[1] ?? assert.fail()
    const chain = chainRotatedAt(key, { retainedBytesMax: 1 })
    chain.settle()
    chain.configure(['n2', 'n3'])
    // The first key is listed, and would hold up the snapshot until the majority has counted its rows.
    deleteListedKeys(chain)
    const expiry = { type: 'set', atWallMs: asMillis(0) } as const
    chain.tryWrite({ type: 'put', key, value: Uint8Array.of(2), expiry, condition: null })
    for (let i = 10; i < 20; i++) chain.put(i)
    chain.runForSeconds(5)
    for (const server of chain.world.servers) chain.world.flushStore(server)
    chain.configure(['n2', 'n3'], 'n1')
    chain.settle()
    assert.equal(chain.store('n1').get(LONG_KEYS[2] ?? assert.fail()), null, 'n1 has had no snapshot')
    assert.deepEqual(chain.membersServing(key), ['n2', 'n3', 'n1'])
  },

  async 'an older list does not make a member forget that copies must begin again'() {
    const chain = tiedChain()
    const replica = chain.server('n2').replica ?? assert.fail()
    const { copiesFrom, ...progress } = chain.progress ?? assert.fail()
    adoptScrubProgress(replica, { ...progress, isRunning: true, cursor: SCRUB_START, differences: [] })
    assert.equal(replica.store.meta.scrub?.copiesFrom, copiesFrom ?? assert.fail())
  },

  async 'an outvoted member answers no scan, because it may have more wrong rows'() {
    assert.equal(outvotingChain().read('n2', scanOf('k3')), 'NOT_SERVING')
  },

  async 'a scrub that has outvoted a member is not paced, also beside busy clients'() {
    const chain = new StoryChain(3)
    for (const server of chain.world.servers)
      Object.defineProperty(server, 'scrubConditions', {
        value: { order: null, isBusy: true, runningCount: 1 },
      })
    chain.store('n2').putSnapshotItem(DIFFERING_ROW)
    chain.scrubUntilFound()
    chain.tick(1)
    assert.deepEqual([...chain.damaged.keys()], ['n2'])
  },

  async 'copies begin again once, however many keys of an outvoted member are found'() {
    const entriesBefore = new StoryChain(3).head.replica?.log.last ?? 0
    assert.equal(overflowingChain(3).progress?.copiesFrom, entriesBefore + 1)
  },

  async 'a failed count in the majority makes a tie, and the outvoted row is kept'() {
    const chain = new StoryChain(3)
    chain.store('n1').deleteSnapshotItem(KEY)
    chain.store('n3').tamperWithRow(KEY, 'missing')
    chain.scrubUntilFound()
    assert.deepEqual(chain.membersServing(), ['n1', 'n3'])
    const { copiesFrom = 0 } = chain.progress ?? {}
    chain.scrubUntil(() => chain.damaged.has('n3'))
    // n3 comes back for its rebuild before the head has heard of its damage.
    chain.configure(['n1', 'n2'])
    chain.configure(['n1', 'n2'], 'n3')
    chain.settle()
    assert.equal(chain.server('n3').replica?.incoming, null)
    chain.runForSeconds(5)
    for (const name of ['n1', 'n2']) assert.equal(chain.read(name), 'DAMAGED')
    assert.ok((chain.progress?.copiesFrom ?? 0) > copiesFrom)
    assert.deepEqual([...chain.damaged.keys()], ['n3'])
  },

  async 'two members that fail their counts leave the key to the one that they had outvoted'() {
    const chain = new StoryChain(3)
    for (const name of ['n2', 'n3']) chain.store(name).tamperWithRow(KEY, 'missing')
    chain.scrubUntil(() => chain.damaged.size === 2)
    chain.configure(['n1'])
    chain.runForSeconds(5)
    assert.equal(chain.read('n1'), 'values')
  },

  async 'a majority goes on serving while one of it is away, and the rebuild waits for its count'() {
    const chain = outvotingChain()
    chain.configure(['n1', 'n2'])
    chain.runForSeconds(70)
    assert.deepEqual([chain.read('n1'), chain.read('n2')], ['values', 'NOT_SERVING'])
    assert.equal(chain.damaged.size, 0)
    chain.configure(['n1', 'n2', 'n3'])
    chain.runForSeconds(5)
    assert.deepEqual([...chain.damaged.keys()], ['n2'])
  },

  async 'a key that is found while one of the majority is away is decided when it returns'() {
    const chain = outvotingChain()
    const key = keyAt(30)
    chain.store('n2').deleteSnapshotItem(key)
    chain.configure(['n1', 'n2'])
    chain.runForSeconds(70)
    assert.deepEqual(chain.membersServing(key), [])
    chain.configure(['n1', 'n2', 'n3'])
    chain.runForSeconds(5)
    assert.deepEqual(chain.membersServing(key), ['n1', 'n3'])
    assert.deepEqual([...chain.damaged.keys()], ['n2'])
  },

  async 'the operator decides for the rest of a majority if one of it is gone for good'() {
    const chain = new StoryChain(3)
    for (const key of LONG_KEYS) chain.store('n2').putSnapshotItem({ ...DIFFERING_ROW, key })
    chain.scrubUntil(() => (chain.progress?.refusedRanges?.length ?? 0) > 2)
    chain.configure(['n1', 'n2'])
    chain.runForSeconds(5)
    assert.ok(countRefusedLongKeys(chain, 'n1') > 0)
    Object.assign(chain.server('n2'), { isMarkedByOperator: () => true }).reportDamage('it was outvoted')
    chain.configure(['n1'])
    chain.runForSeconds(5)
    chain.world.scrubOrder = orderWithout('order', 'n3')
    chain.runForSeconds(5)
    assert.equal(countRefusedLongKeys(chain, 'n1'), 0)
    assert.deepEqual(chain.progress?.differences, [])
  },

  async 'an outvoted member that was away when the scrub ended is compared again'() {
    const chain = outvotingChain()
    chain.scrubUntil(() => chain.progress?.cursor === null)
    chain.configure(['n1', 'n3'])
    chain.runForSeconds(5)
    assert.deepEqual(chain.progress?.differences, [])
    chain.configure(['n1', 'n3', 'n2'])
    chain.runForSeconds(20)
    assert.deepEqual([...chain.damaged.keys()], ['n2'])
  },

  async 'no snapshot replaces an outvoted row before the counts'() {
    for (const isDamaged of [true, false]) {
      const chain = new StoryChain(3, {}, { retainedBytesMax: 1 })
      chain.store('n2').putSnapshotItem(DIFFERING_ROW)
      chain.scrubUntilFound()
      if (isDamaged) chain.server('n2').reportDamage('a key fails its checksum')
      chain.configure(['n1'])
      for (let i = 10; i < 20; i++) chain.put(i)
      chain.runForSeconds(5)
      for (const server of chain.world.servers) chain.world.flushStore(server)
      chain.configure(['n1'], 'n2')
      chain.runForSeconds(5)
      assert.ok(hasDifferingRow(chain, 'n2'))
      assert.equal(chain.read('n1'), 'values')
    }
  },

  async 'a tied member that finds damage keeps its vote and its row, until the key is overwritten'() {
    const chain = tiedChain()
    chain.rejoinDamaged()
    chain.runForSeconds(5)
    assert.equal(chain.read('n1'), 'DAMAGED')
    assert.deepEqual(chain.store('n2').get(KEY)?.value, DIFFERING_ROW.value)
    chain.configure(['n1'])
    deleteListedKeys(chain)
    chain.configure(['n1'], 'n2')
    chain.runForSeconds(5)
    assert.equal(chain.store('n2').get(KEY), null)
    assert.equal(chain.store('n2').keyCount, KEYS - 1)
  },

  async 'a replaced server keeps a tied row in its store if it cannot set the store aside'() {
    const server = tiedChain().server('n2')
    const causes: string[] = []
    const setStoreAside = (cause: string) => {
      causes.push(cause)
      return false
    }
    discardDamagedData(server.replica ?? assert.fail(), Object.assign(server, { setStoreAside }))
    assert.deepEqual(causes, ['diverged'])
    assert.deepEqual(server.store.get(KEY)?.value, DIFFERING_ROW.value)
  },

  async 'a rebuild waits until the newest version of a row has arrived at a member'() {
    const chain = unrepairedChain()
    const { world } = chain
    const { onEffect } = world
    world.onEffect = chain.loseRepairs
    chain.rejoinDamaged()
    chain.tick(100, chain.loseRepairs)
    assert.equal(chain.store('n1').get(KEY)?.version, KEY_VERSION - 1)
    assert.equal(chain.store('n2').get(KEY)?.version, KEY_VERSION)
    world.onEffect = onEffect
    chain.runForSeconds(5)
    assert.equal(chain.store('n1').get(KEY)?.version, KEY_VERSION)
    assert.equal(chain.store('n2').get(keyAt(6))?.version, versionOfKeyAt(6))
  },

  async 'a server that was away refuses a tied key from its first read on'() {
    const chain = new StoryChain(3)
    chain.configure(['n1', 'n2'])
    chain.store('n2').putSnapshotItem(DIFFERING_ROW)
    chain.scrub()
    chain.configure(['n1', 'n2'], 'n3')
    // No time passes, so the head begins no scrub step that could tell n3 about the key.
    chain.settle()
    assert.equal(chain.read('n3'), 'DAMAGED')
  },

  async 'a mirror reads its keys again after a scrub has repaired a row'() {
    const chain = new StoryChain(2)
    const commit = () => chain.head.replica?.log.commit ?? assert.fail()
    const follow = ({ epoch, seq }: LogPosition) => {
      const after = { stamp: asStamp(epoch), version: asVersion(seq) }
      const mirror = { id: 1, round: 0, returnsBelow: 0 }
      const command = {
        type: 'changes',
        prefix: asKey('k'),
        after,
        limit: 9,
        waitMs: asMillis(0),
        mirror,
      } as const
      return chain.outcome('n1', (request) => ({ type: 'changes', request, command }))
    }
    const before = commit()
    chain.store('n2').tamperWithRow(KEY, 'stale')
    chain.scrub()
    assert.equal(follow(before), 'POSITION_LOST')
    assert.equal(follow(commit()), 'changes')
  },
}
