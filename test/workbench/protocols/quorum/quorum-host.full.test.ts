/**
 * Tests a simulated Raft group of three. `get` and `put` return undefined if no answer arrives in time.
 * `cutOnly` isolates one member, and `cutOnly(null)` reconnects it. `world.pass` lets milliseconds pass.
 * A `Node` is a member from one start to its next restart.
 */
import { describe, expect, test } from 'vitest'
import { packRedisArguments } from '../../../../client/arguments.ts'
import { NON_USER_SESSION_OWNER } from '../../../../protocol/access.ts'
import { RESERVED_KEYS_START } from '../../../../protocol/collections.ts'
import { asKey } from '../../../../protocol/ids.ts'
import { encodeProgram } from '../../../../protocol/programs.ts'
import { QUORUM_TIMING } from '../../../../workbench/protocols/quorum/limits.ts'
import { get, NAMES, type Node, othersOf, put, QuorumWorld } from './quorum-world.ts'

/** Enough time for the leader to notice a reconnected member, and to send it a snapshot. */
const SNAPSHOT_TRANSFER_MS = 600
/** Enough time for a member to sync its log, and to tell the leader. */
const SYNC_AND_REPLY_MS = 200

const getEventual = (world: QuorumWorld, node: Node, key: string) => get(world, node, key, /* weak */ true)

const followerOf = (world: QuorumWorld, leader: Node) =>
  othersOf(world, leader)[0] ?? expect.fail('there is no follower')

/** Starts the flushes of a member's store, which are held back until the test calls this. */
function releaseFlushes(node: Node): void {
  for (const release of node.flushes.splice(0)) release()
}

/** Sets the flag that a member's store has while it holds only a part of a snapshot. */
const markPartialSnapshot = ({ host }: Node) => host.store.setMeta({ receivingSnapshot: true })

describe('a member of a Raft group', () => {
  test('the leader accepts writes, and every member answers reads and names the leader', async () => {
    const world = new QuorumWorld()
    const leader = await world.elected()
    expect(await put(world, leader, 'k', 'one')).toMatchObject({ type: 'written' })
    for (const node of world.nodes.values()) {
      expect(await get(world, node, 'k')).toBe('one')
      expect(node.host.config).toEqual(leader.host.config)
      expect(node.host.status.serving).toBe(true)
    }
    // Clients see the leader as the head of a chain, whose epoch is the term plus one.
    expect(leader.host.config?.members[0]?.server).toBe(leader.name)
    expect(leader.host.config?.epoch).toBe(1 + (leader.host.raft?.term ?? 0))
  })

  test('a follower refuses writes', async () => {
    const world = new QuorumWorld()
    const follower = followerOf(world, await world.elected())
    expect(await put(world, follower, 'k', 'two')).toMatchObject({ code: 'NOT_HEAD' })
  })

  test('the leader answers reads without a message under its lease, and stops when the lease ends', async () => {
    const world = new QuorumWorld({ leases: 'leader' })
    const leader = await world.elected()
    await put(world, leader, 'k', 'one')
    await get(world, leader, 'k') // the first read takes a round, which begins the lease
    world.cutOnly(leader)
    expect(await get(world, leader, 'k')).toBe('one')
    expect(leader.host.status.counters.localReads).toBe(1)
    await world.pass(QUORUM_TIMING.leaseMs)
    // Now a strong read gets no answer, and only an eventual read does.
    expect(await get(world, leader, 'k')).toBeUndefined()
    expect(await getEventual(world, leader, 'k')).toBe('one')
  })

  test.each([
    { cause: 'DEL', removal: ['DEL', 'h'], isImmediate: true },
    { cause: 'SET', removal: ['SET', 'h', 'plain'], isImmediate: true },
    { cause: 'the end of its time to live', removal: ['PEXPIRE', 'h', '50'], isImmediate: false },
  ])(
    'after $cause has removed a large hash, every member deletes its fields in the background',
    async ({ removal, isImmediate }) => {
      const world = new QuorumWorld()
      const leader = await world.elected()
      const call = async (...parts: string[]) => {
        const options = { keys: [asKey('h')], protocol: 3, watched: new Map() } as const
        const command = encodeProgram([packRedisArguments(parts)], options)
        const write = { type: 'write', owner: NON_USER_SESSION_OWNER, identity: null, command } as const
        expect(await world.ask(leader, (request) => ({ ...write, request }))).toMatchObject({
          type: 'read-back',
        })
      }
      // The fields of a large hash are stored under reserved keys.
      const reservedKeyCount = ({ host }: Node) =>
        host.store.scan({ prefix: RESERVED_KEYS_START, after: null, limit: 100_000 }).length

      const fieldCount = 10_000
      const fields = Array.from({ length: fieldCount }, (_, i) => [`f${i}`, 'x']).flat()
      await call('HSET', 'h', ...fields)
      await call(...removal)
      // All fields are still there, with one record that marks them for deletion. After PEXPIRE, that
      // record is written only when the hash expires.
      if (isImmediate) expect(reservedKeyCount(leader)).toBe(fieldCount + 1)

      // Once the old fields are collected, only the one field of a new hash remains. That field has the name
      // of an old one, and is so large that it gets a reserved key.
      await world.pass(2_000)
      await call('DEL', 'h')
      await call('HSET', 'h', 'f7', 'too large to be packed'.repeat(200))
      await world.pass(150) // the next heartbeat tells the followers of the commit
      for (const node of world.nodes.values()) expect(reservedKeyCount(node), node.name).toBe(1)
    },
  )

  test('without a lease, a leader answers no read while nobody confirms that it leads', async () => {
    const world = new QuorumWorld()
    const leader = await world.elected()
    await put(world, leader, 'k', 'one')
    world.cutOnly(leader)
    expect(await get(world, leader, 'k')).toBeUndefined()
  })

  test('a leader that resigns ends its open writes with an indefinite error', async () => {
    const world = new QuorumWorld()
    const leader = await world.elected()
    world.cutOnly(leader)
    const earlierAnswerCount = leader.answers.size
    expect(await put(world, leader, 'k', 'one')).toBeUndefined()
    await world.pass(4_000) // the leader hears no majority, and resigns
    const newAnswers = [...leader.answers.values()].slice(earlierAnswerCount)
    expect(newAnswers).toMatchObject([{ code: 'CONNECTION_LOST' }])
  })

  test('a restarted member recovers its state from its log', async () => {
    const world = new QuorumWorld()
    const leader = await world.elected()
    await put(world, leader, 'k', 'one')
    for (const name of NAMES) world.restart(name)
    const next = await world.elected()
    expect(next.host.raft?.term).toBeGreaterThan(leader.host.raft?.term ?? 0)
    expect(await get(world, next, 'k')).toBe('one')
  })
})

describe('a member that lacks compacted entries', () => {
  /** Cuts one member off while the other members write and truncate their logs, and then reconnects it. */
  async function groupWithLaggingMember() {
    const world = new QuorumWorld()
    const leader = await world.elected()
    const lagging = followerOf(world, leader)
    await put(world, leader, 'before', 'x')
    world.cutOnly(lagging)
    for (let i = 0; i < 20; i++) await put(world, leader, `k${i % 3}`, `value ${i}`)
    await world.pass(1_000) // the stores reach the disk
    world.cutOnly(null)
    return { world, leader, lagging }
  }

  test('installs the leader’s snapshot, and confirms it once that is on its disk', async () => {
    const { world, leader, lagging } = await groupWithLaggingMember()
    await world.pass(SNAPSHOT_TRANSFER_MS)
    expect(await getEventual(world, lagging, 'k1'), 'the last write that it missed').toBe('value 19')
    // The snapshot is not flushed yet, so the member reports no entry as durable.
    expect(lagging.host.status.receivingSnapshot).toBe(true)
    expect(lagging.host.raft?.writes.durableLast).toBe(0)

    releaseFlushes(lagging)
    await world.scheduler.runPromises()
    await world.pass(SYNC_AND_REPLY_MS)
    expect(lagging.host.raft?.writes.durableLast).toBe(leader.host.raft?.log.last)
    await put(world, leader, 'after', 'y')
    expect(await get(world, lagging, 'after')).toBe('y')
  })

  test('makes the leader take a snapshot only once that member answers again', async () => {
    const world = new QuorumWorld()
    const leader = await world.elected()
    world.cutOnly(followerOf(world, leader))
    await world.pass(1_000)

    const { store, raft } = leader.host
    const sessionsAfter = store.sessionsAfter.bind(store)
    let snapshotReadCount = 0
    store.sessionsAfter = (after, limit) => {
      if (limit === 1) snapshotReadCount++ // a snapshot reads the sessions one by one
      return sessionsAfter(after, limit)
    }

    // Fill the follower's pipeline, so that the leader compacts entries that it has not sent yet.
    for (let i = 0; i < 12; i++) await put(world, leader, 'k', 'x'.repeat(1_000_000))
    await world.pass(1_000)
    await put(world, leader, 'k', 'last')
    const progress = raft?.role.type === 'leader' ? [...raft.role.progress.values()] : []
    expect(progress.map(({ mode }) => mode.type)).toContain('snapshot')
    expect(snapshotReadCount).toBe(0)

    // Once the follower answers again, the leader does read a snapshot.
    world.cutOnly(null)
    await world.pass(2_000)
    expect(snapshotReadCount).toBeGreaterThan(0)
  })

  test('discards a partial snapshot at a restart, but keeps its term', async () => {
    const { world, lagging } = await groupWithLaggingMember()
    await world.pass(SNAPSHOT_TRANSFER_MS)
    const { name, host } = lagging
    const term = host.raft?.term
    expect(host.store.keyCount).toBeGreaterThan(0)
    markPartialSnapshot(lagging)
    const restarted = world.restart(name)
    expect(restarted.host.store.keyCount).toBe(0)
    expect(restarted.host.raft).toMatchObject({ term, commit: 0 })
    expect(restarted.host.raft?.log.last).toBe(0)
  })

  test('keeps the state `receivingSnapshot` after a partial snapshot until its emptied store is on the disk', async () => {
    const { world, lagging } = await groupWithLaggingMember()
    world.cutOnly(lagging)
    markPartialSnapshot(lagging)
    const restarted = world.restart(lagging.name)
    const { host, flushes } = restarted
    // The member has emptied its store, but must not flush it yet. First its log must durably record that the
    // older log records are invalid.
    expect(flushes).toHaveLength(0)
    await world.pass(SYNC_AND_REPLY_MS)
    expect(flushes).toHaveLength(1)
    expect(host.status.receivingSnapshot).toBe(true)
    releaseFlushes(restarted)
    await world.scheduler.runPromises()
    await world.pass(SYNC_AND_REPLY_MS)
    expect(host.status.receivingSnapshot).toBe(false)
  })

  test('does not return to its earlier log when it restarts after a partial snapshot', async () => {
    const { world, leader, lagging } = await groupWithLaggingMember()
    world.cutOnly(lagging)
    const term = lagging.host.raft?.term
    expect(lagging.host.raft?.log.last).toBeGreaterThan(0)
    markPartialSnapshot(lagging)
    world.restart(lagging.name)
    await world.pass(SYNC_AND_REPLY_MS)

    // Restart a second time. The store is now empty, and no longer shows that a snapshot was interrupted. So
    // the member must learn from its log that the older records are invalid.
    const restarted = world.restart(lagging.name)
    expect(restarted.host.raft).toMatchObject({ term, log: { last: 0 } })
    world.cutOnly(null)
    await world.pass(SNAPSHOT_TRANSFER_MS)
    releaseFlushes(restarted)
    await world.pass(SYNC_AND_REPLY_MS)
    await put(world, leader, 'after', 'y')
    expect(await get(world, restarted, 'before')).toBe('x')
    expect(await get(world, restarted, 'after')).toBe('y')
  })
})
