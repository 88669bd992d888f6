/**
 * Tests a simulated Raft group of three. `get` and `put` return undefined if no answer arrives in time.
 * `cutOnly` isolates one member, and `cutOnly(null)` reconnects it.
 */
import { describe, expect, test } from 'vitest'
import { packRedisArguments } from '../../../../client/arguments.ts'
import { NON_USER_SESSION_OWNER } from '../../../../protocol/access.ts'
import { RESERVED_KEYS_START } from '../../../../protocol/collections.ts'
import { asKey } from '../../../../protocol/ids.ts'
import { encodeProgram } from '../../../../protocol/programs.ts'
import { QUORUM_TIMING } from '../../../../workbench/protocols/quorum/limits.ts'
import { get, NAMES, type Node, othersOf, put, QuorumWorld } from './quorum-world.ts'

const getEventual = (world: QuorumWorld, node: Node, key: string) => get(world, node, key, /* weak */ true)

const followerOf = (world: QuorumWorld, leader: Node) =>
  othersOf(world, leader)[0] ?? expect.fail('there is no follower')

/** Starts the flushes of a member's store, which are held back until the test calls this. */
function completeFlushes(node: Node): void {
  for (const complete of node.flushes.splice(0)) complete()
}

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
    // Clients see the leader as the head of a chain, and each term as an epoch.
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
    expect(await get(world, leader, 'k')).toBeUndefined()
    expect(await getEventual(world, leader, 'k')).toBe('one')
  })

  test.each([
    ['DEL', ['DEL', 'h']],
    ['SET', ['SET', 'h', 'plain']],
    ['the end of its time to live', ['PEXPIRE', 'h', '50']],
  ])(
    'after %s has removed a large hash, every member deletes its fields in the background',
    async (_, ending) => {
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

      const fields = Array.from({ length: 10_000 }, (_, i) => [`f${i}`, 'x']).flat()
      await call('HSET', 'h', ...fields)
      await call(...ending)
      // All 10,000 fields are still there, with one record that marks them for deletion. After PEXPIRE, the
      // hash has not expired yet.
      if (ending[0] !== 'PEXPIRE') expect(reservedKeyCount(leader)).toBe(10_001)

      // Once the old fields are collected, only the one field of a new hash remains.
      await world.pass(2_000)
      await call('DEL', 'h')
      await call('HSET', 'h', 'f7', 'too large to be packed'.repeat(200))
      await world.pass(150) // the next heartbeat tells the followers of the commit
      for (const node of world.nodes.values()) expect(reservedKeyCount(node), node.name).toBe(1)
    },
  )

  test('without a lease, the leader confirms its leadership before it answers a read', async () => {
    const world = new QuorumWorld()
    const leader = await world.elected()
    await put(world, leader, 'k', 'one')
    world.cutOnly(leader)
    expect(await get(world, leader, 'k')).toBeUndefined()
  })

  test('a leader that resigns ends its open writes with an unknown outcome', async () => {
    const world = new QuorumWorld()
    const leader = await world.elected()
    world.cutOnly(leader)
    const before = leader.answers.size
    expect(await put(world, leader, 'k', 'one')).toBeUndefined()
    await world.pass(4_000)
    expect([...leader.answers.values()].slice(before)).toMatchObject([{ code: 'CONNECTION_LOST' }])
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
  async function leftBehind() {
    const world = new QuorumWorld()
    const leader = await world.elected()
    const absent = followerOf(world, leader)
    await put(world, leader, 'before', 'x')
    world.cutOnly(absent)
    for (let i = 0; i < 20; i++) await put(world, leader, `k${i % 3}`, `value ${i}`)
    await world.pass(1_000) // the stores reach the disk
    world.cutOnly(null)
    return { world, leader, absent }
  }

  test('installs the leader’s snapshot, and confirms it once that is on its disk', async () => {
    const { world, leader, absent } = await leftBehind()
    await world.pass(600)
    expect(await getEventual(world, absent, 'k1')).toBe('value 19')
    expect(absent.host.status.receivingSnapshot).toBe(true)
    expect(absent.host.raft?.writes.durableLast).toBe(0)

    completeFlushes(absent)
    await world.scheduler.runPromises()
    await world.pass(200)
    expect(absent.host.raft?.writes.durableLast).toBe(leader.host.raft?.log.last)
    await put(world, leader, 'after', 'y')
    expect(await get(world, absent, 'after')).toBe('y')
  })

  test('makes the leader take a snapshot only once that member answers again', async () => {
    const world = new QuorumWorld()
    const leader = await world.elected()
    world.cutOnly(followerOf(world, leader))
    await world.pass(1_000)

    const { store, raft } = leader.host
    const sessionsAfter = store.sessionsAfter.bind(store)
    let snapshots = 0
    store.sessionsAfter = (after, limit) => {
      if (limit === 1) snapshots++ // a snapshot reads the sessions one by one
      return sessionsAfter(after, limit)
    }

    // Fill the follower's pipeline, so that the leader compacts entries that it has not sent yet.
    for (let i = 0; i < 12; i++) await put(world, leader, 'k', 'x'.repeat(1_000_000))
    await world.pass(1_000)
    await put(world, leader, 'k', 'last')
    const progress = raft?.role.type === 'leader' ? [...raft.role.progress.values()] : []
    expect(progress.map(({ mode }) => mode.type)).toContain('snapshot')
    expect(snapshots).toBe(0)

    // Once the follower answers again, the leader does read a snapshot.
    world.cutOnly(null)
    await world.pass(2_000)
    expect(snapshots).toBeGreaterThan(0)
  })

  test('discards a partial snapshot at a restart, but keeps its term', async () => {
    const { world, absent } = await leftBehind()
    await world.pass(600)
    const { name, host } = absent
    const term = host.raft?.term
    expect(host.store.keyCount).toBeGreaterThan(0)
    // Mark the store as it is while a snapshot is incomplete.
    host.store.setMeta({ receivingSnapshot: true })
    const restarted = world.restart(name)
    expect(restarted.host.store.keyCount).toBe(0)
    expect(restarted.host.raft).toMatchObject({ term, commit: 0 })
    expect(restarted.host.raft?.log.last).toBe(0)
  })

  test('keeps the state `receivingSnapshot` after a partial snapshot until its emptied store is on the disk', async () => {
    const { world, absent } = await leftBehind()
    world.cutOnly(absent)
    absent.host.store.setMeta({ receivingSnapshot: true })
    const { host, flushes } = world.restart(absent.name)
    // The member has emptied its store, but must not flush it yet. First its log must durably record that the
    // older log records are invalid.
    expect(flushes).toHaveLength(0)
    await world.pass(200)
    expect(flushes).toHaveLength(1)
    expect(host.status.receivingSnapshot).toBe(true)
    flushes.pop()?.()
    await world.scheduler.runPromises()
    await world.pass(200)
    expect(host.status.receivingSnapshot).toBe(false)
  })

  test('does not return to its earlier log when it restarts after a partial snapshot', async () => {
    const { world, leader, absent } = await leftBehind()
    world.cutOnly(absent)
    const term = absent.host.raft?.term
    expect(absent.host.raft?.log.last).toBeGreaterThan(0)
    absent.host.store.setMeta({ receivingSnapshot: true })
    world.restart(absent.name)
    await world.pass(200)

    // Restart a second time. The store is now empty, and no longer shows that a snapshot was interrupted. So
    // the member must learn from its log that the older records are invalid.
    const restarted = world.restart(absent.name)
    expect(restarted.host.raft).toMatchObject({ term, log: { last: 0 } })
    world.cutOnly(null)
    await world.pass(600)
    completeFlushes(restarted)
    await world.pass(200)
    await put(world, leader, 'after', 'y')
    expect(await get(world, restarted, 'before')).toBe('x')
    expect(await get(world, restarted, 'after')).toBe('y')
  })
})
