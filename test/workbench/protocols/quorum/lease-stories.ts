/** Short runs of a Raft group with leases. Each story throws if one rule of the lease is left out. */
import assert from 'node:assert/strict'
import type { LeaseHolders } from '../../../../workbench/protocols/quorum/limits.ts'
import { decodeQuorumMessage, encodeQuorumMessage } from '../../../../workbench/protocols/quorum/wire.ts'
import { get, type Node, othersOf, put, QuorumWorld } from './quorum-world.ts'

/** Starts a group, and writes the value `one` to the key `k`. `first` and `second` are the followers. */
export async function groupWithKey(leases: LeaseHolders = 'leader') {
  const world = new QuorumWorld({ leases })
  const leader = await world.elected()
  const [first, second] = othersOf(world, leader).sort((a, b) => a.name.localeCompare(b.name))
  assert(first !== undefined && second !== undefined)
  await world.pass(1_000) // outlasts the promise not to vote that a member makes at its start
  await put(world, leader, 'k', 'one')
  return { world, leader, first, second }
}

export const leaderAmong = (nodes: readonly Node[]): Node | undefined =>
  nodes.find(({ host }) => host.raft?.role.type === 'leader')

/** Waits until another member leads, and checks that the old leader's lease has ended by then. */
async function assertLeaseEndsBeforeElection(world: QuorumWorld, old: Node): Promise<void> {
  for (let ms = 0; leaderAmong(othersOf(world, old)) === undefined; ms += 5) {
    assert(ms < 3_000, 'nobody was elected')
    await world.pass(5)
  }
  assert.notEqual(await get(world, old, 'k'), 'one', 'the old leader still reads under its lease')
}

/** Gives a member wrong evidence that the process of its leader has ended. */
function misinform(world: QuorumWorld, node: Node, leader: Node): void {
  const { process, server } = world.server(node.name)
  process.run(() => server?.onDown(leader.name, /* isRefused */ true))
}

export const QUORUM_STORIES: Readonly<Record<string, () => Promise<void>>> = {
  'wrong evidence of the leader’s death elects nobody before its lease has ended': async () => {
    const { world, leader, first, second } = await groupWithKey()
    await get(world, leader, 'k')
    world.cutOnly(leader)
    for (const node of [first, second]) misinform(world, node, leader)
    await assertLeaseEndsBeforeElection(world, leader)
  },

  'a voter that restarts elects nobody before the leader’s lease has ended': async () => {
    // 1. The first follower is cut off, and has promised nothing. The second one confirms the leader's lease.
    // 2. The leader is cut off, and the second follower restarts.
    // 3. The first follower asks for votes at once, because it believes that the leader has died.
    const { world, leader, first, second } = await groupWithKey()
    world.cutOnly(first)
    await get(world, leader, 'k')
    world.cutOnly(leader)
    world.restart(second.name)
    misinform(world, first, leader)
    await assertLeaseEndsBeforeElection(world, leader)
  },

  'a member that is asked to take over waits for the end of its promise': async () => {
    const { world, leader, first } = await groupWithKey()
    const term = leader.host.raft?.term
    assert(term !== undefined)
    const payload = encodeQuorumMessage({
      message: { type: 'timeout-now', term },
      promiseMs: 0,
      isIdle: false,
    })
    const askToTakeOver = async () => {
      const { process, server } = world.server(first.name)
      process.run(() => {
        server?.tellTime()
        first.host.receive(leader.name, { type: 'encoded', payload })
      })
      await world.pass(50)
    }
    await get(world, leader, 'k')
    await askToTakeOver()
    assert.equal(leaderAmong([leader, first]), leader)
    await world.pass(3_000) // the leader has no readers, and asks for no more promises
    await askToTakeOver()
    assert.equal(leaderAmong([leader, first]), first)
  },

  'a follower reads without waiting for a confirmation round, as long as the leader has its lease':
    async () => {
      const { world, leader, first } = await groupWithKey()
      await get(world, first, 'k')
      for (let i = 0; i < 5; i++) {
        await put(world, leader, 'k', `value ${i}`)
        assert.equal(await get(world, first, 'k'), `value ${i}`)
      }
      // From now on no round is confirmed.
      const receive = leader.host.receive.bind(leader.host)
      leader.host.receive = (from, packed) => {
        if (packed.type !== 'encoded' || decodeQuorumMessage(packed.payload).message.type !== 'append-reply')
          receive(from, packed)
      }
      assert.equal(await get(world, first, 'k'), 'value 4')
      await world.pass(230) // with the 20 ms that a read takes, this is the length of the lease
      assert.equal(await get(world, first, 'k'), undefined, 'the leader has answered without its lease')
    },
}
