/**
 * Short runs of a Raft group with quorum leases. Each story throws if one rule of these leases is left out.
 * A *holder* is a follower with a read lease, and a *grantor* is the leader that has granted one. `get` and
 * `put` return undefined if no answer arrives in time.
 */
import assert from 'node:assert/strict'
import { packRedisArguments } from '../../../../client/arguments.ts'
import { asLogIndex, asRaftMemberId, asTerm } from '../../../../coordinator/raft/ids.ts'
import { RaftLog } from '../../../../coordinator/raft/log.ts'
import { EMPTY_SNAPSHOT_META } from '../../../../coordinator/raft/state.ts'
import { type ReadCommand, STRONG_READ_OPTIONS } from '../../../../protocol/commands.ts'
import { asKey, asMillis } from '../../../../protocol/ids.ts'
import { encodeProgram } from '../../../../protocol/programs.ts'
import { encodeQuorumCommand } from '../../../../workbench/protocols/quorum/commands.ts'
import { NO_VOTE_PROMISE_MS_MAX, QUORUM_TIMING } from '../../../../workbench/protocols/quorum/limits.ts'
import { UnappliedWrites } from '../../../../workbench/protocols/quorum/unapplied-writes.ts'
import {
  decodeQuorumMessage,
  encodeQuorumMessage,
  type QuorumMessage,
} from '../../../../workbench/protocols/quorum/wire.ts'
import { groupWithKey } from './lease-stories.ts'
import { get, type Node, put, type QuorumWorld } from './quorum-world.ts'

type Message = QuorumMessage['message']

const LONGER_THAN_LEASE_MS = QUORUM_TIMING.leaseMs + 50
const LONGER_THAN_HEARTBEAT_MS = QUORUM_TIMING.heartbeatMsMax + 50

/** Lets members read for a time, so that they ask for leases. */
async function keepReading(world: QuorumWorld, nodes: readonly Node[], ms: number): Promise<void> {
  const untilUs = world.scheduler.nowUs + 1000 * ms
  while (world.scheduler.nowUs < untilUs) for (const node of nodes) await get(world, node, 'unwritten')
}

/** Starts a group whose first follower holds a read lease. */
async function groupWithHolder() {
  const group = await groupWithKey('quorum')
  await keepReading(group.world, [group.first], 500)
  assert(hasLease(group.world, group.first))
  return group
}

/** Runs an action in a member's process, after it has read its clock. */
function runAt(world: QuorumWorld, node: Node, action: () => void): void {
  const { process, server } = world.server(node.name)
  process.run(() => {
    server?.tellTime()
    action()
  })
}

function hasLease(world: QuorumWorld, node: Node): boolean {
  runAt(world, node, () => {}) // lets the member read its clock
  return node.host.status.isLeaseValid === true
}

function deliver(world: QuorumWorld, from: Node, to: Node, message: Message): void {
  const sent = { message, promiseMs: 0, isIdle: false }
  runAt(world, to, () => to.host.step({ type: 'message', from: from.name, message: sent }))
}

/** Changes the messages that a member receives from the network. Null drops a message. */
function intercept({ host }: Node, change: (message: Message) => Message | null): void {
  const receive = host.receive.bind(host)
  host.receive = (from, packed) => {
    assert(packed.type === 'encoded')
    const sent = decodeQuorumMessage(packed.payload)
    const message = change(sent.message)
    if (message !== null)
      receive(from, { type: 'encoded', payload: encodeQuorumMessage({ ...sent, message }) })
  }
}

/** Withholds all messages of one type from a member. @returns the list that collects them. */
function withhold(node: Node, type: Message['type']): Message[] {
  const withheld: Message[] = []
  intercept(node, (message) => {
    if (message.type !== type) return message
    withheld.push(message)
    return null
  })
  return withheld
}

/** Hides commits beyond the returned index from a follower. The caller may raise that index. */
function limitCommit(node: Node): { index: number } {
  const limit = { index: node.host.raft?.commit ?? 0 }
  intercept(node, (message) =>
    message.type === 'append-entries'
      ? { ...message, commit: asLogIndex(Math.min(message.commit, limit.index)) }
      : message,
  )
  return limit
}

/** Starts a group, and returns a fresh grant that has not reached its first follower. */
async function groupWithLateGrant() {
  const group = await groupWithKey('quorum')
  const grants = withhold(group.first, 'read-lease-grant')
  await keepReading(group.world, [group.first], 500)
  const grant = grants.at(-1)
  assert(grant?.type === 'read-lease-grant' && grant.leaseMs >= QUORUM_TIMING.leaseMs)
  return { grant, ...group }
}

/** Suspends the machine of a follower until the others have committed a write without it. */
async function writeDuringSuspension(world: QuorumWorld, leader: Node, follower: Node): Promise<void> {
  const { process } = world.server(follower.name)
  world.cutOnly(follower)
  process.suspend()
  await world.pass(500)
  assert.equal((await put(world, leader, 'k', 'two'))?.type, 'written')
  process.wake()
}

/** Asks a member for its vote, as in a transfer of the leadership. Returns whether it gives the vote. */
function givesVote(world: QuorumWorld, candidate: Node, voter: Node): boolean {
  const { raft } = voter.host
  assert(raft !== null)
  const { last: lastIndex, lastTerm } = raft.log
  const term = asTerm(raft.term + 1)
  deliver(world, candidate, voter, { type: 'vote-request', term, lastIndex, lastTerm, transfer: true })
  return raft.votedFor === asRaftMemberId(candidate.name)
}

const read = (world: QuorumWorld, node: Node, command: ReadCommand) =>
  world.ask(node, (request) => ({ type: 'read', request, command, options: STRONG_READ_OPTIONS }))

const program = (keys: readonly string[], ...parts: string[]) =>
  encodeProgram([packRedisArguments(parts)], { keys: keys.map(asKey), protocol: 3, watched: new Map() })

/** Builds a script that reads `key`, but declares only another key of the same slot. */
const script = (key: string) => ({
  ...program([`{${key}}named`], 'EVAL_RO', `return redis.call('GET', '${key}')`, '1', `{${key}}named`),
  senderGrants: [{ role: 'read', prefix: asKey('') } as const],
})

export const READ_LEASE_STORIES: Readonly<Record<string, () => Promise<void>>> = {
  'a late or repeated grant gives no lease': async () => {
    const { world, leader, first, grant } = await groupWithLateGrant()
    deliver(world, leader, first, grant)
    assert(hasLease(world, first))
    await world.pass(LONGER_THAN_LEASE_MS)
    deliver(world, leader, first, grant)
    assert(!hasLease(world, first))
  },

  'a grant from before a restart gives no lease': async () => {
    const { world, leader, first, grant } = await groupWithLateGrant()
    const restarted = world.restart(first.name)
    assert.equal(restarted.host.raft?.log.last, grant.lastIndex)
    deliver(world, leader, restarted, grant)
    assert(!hasLease(world, restarted))
  },

  'a grant from before a suspension gives no lease': async () => {
    const { world, leader, first, grant } = await groupWithLateGrant()
    await writeDuringSuspension(world, leader, first)
    deliver(world, leader, first, grant)
    assert.equal(await get(world, first, 'k'), undefined)
  },

  'a holder gives up its read lease when its machine was suspended': async () => {
    const { world, leader, first } = await groupWithHolder()
    await writeDuringSuspension(world, leader, first)
    assert.equal(await get(world, first, 'k'), undefined)
  },

  'a read lease ends within the lease of its leader': async () => {
    const { world, leader, first } = await groupWithHolder()
    withhold(leader, 'append-reply')
    for (let i = 0; i < 50; i++) {
      await get(world, first, 'k')
      assert(hasLease(world, leader) || !hasLease(world, first))
    }
    assert(!hasLease(world, first))
  },

  'a write waits for a holder that is cut off and has a slow clock': async () => {
    const { world, leader, first } = await groupWithHolder()
    world.server(first.name).process.setClockRate(0.91) // just within the drift bound
    await keepReading(world, [first], 300)
    world.cutOnly(first)
    assert.equal(await put(world, leader, 'k', 'two'), undefined)
    for (let ms = 0; leader.host.status.dirty !== 0; ms++) {
      assert(ms < LONGER_THAN_LEASE_MS, 'the write waits for longer than the lease')
      runAt(world, leader, () => leader.host.step({ type: 'tick' }))
      await world.pass(1)
    }
    assert(!hasLease(world, first))
  },

  'a holder keeps its lease although nobody reads at the leader': async () => {
    const { world, first } = await groupWithHolder()
    const { versionQueries } = first.host.status.counters
    await keepReading(world, [first], 4_000)
    assert.equal(first.host.status.counters.versionQueries, versionQueries)
  },

  'a grantor that has stepped down votes only after its last grant has ended': async () => {
    const { world, leader, first, second } = await groupWithHolder()
    world.cutOnly(leader)
    assert(!givesVote(world, second, leader))
    const term = asTerm((leader.host.raft?.term ?? 0) + 1)
    deliver(world, second, leader, { type: 'vote-reply', term, granted: false })
    assert.equal(leader.host.status.role, 'follower')
    assert(hasLease(world, first) && !givesVote(world, second, leader))
    await world.pass(LONGER_THAN_LEASE_MS)
    assert(givesVote(world, second, leader))
  },

  'a grantor that restarts votes only after the longest grant has ended': async () => {
    const { world, leader, second } = await groupWithHolder()
    world.cutOnly(leader)
    const restarted = world.restart(leader.name)
    await world.pass(NO_VOTE_PROMISE_MS_MAX.quorum - 100)
    assert(!givesVote(world, second, restarted))
    await world.pass(200)
    assert(givesVote(world, second, restarted))
  },

  'a holder whose disk hangs stops writes only for a while': async () => {
    const { world, leader, first } = await groupWithHolder()
    world.server(first.name).disk.hang()
    assert.equal(await put(world, leader, 'k', 'two'), undefined)
    await keepReading(world, [first], 750)
    assert.equal(await get(world, leader, 'k'), 'two')
    assert.equal((await put(world, leader, 'k', 'three'))?.type, 'written')
  },

  'a lagging follower cannot delay writes for longer by asking for a very long lease': async () => {
    const { world, leader, first } = await groupWithHolder()
    intercept(leader, (message) =>
      message.type === 'read-lease-request' ? { ...message, wantedMs: 30_000 } : message,
    )
    world.server(first.name).disk.hang()
    assert.equal(await put(world, leader, 'k', 'two'), undefined)
    // The leader stops granting after at most one maximal lease. Its last grant may last as long again.
    await keepReading(world, [first], 2 * NO_VOTE_PROMISE_MS_MAX.quorum)
    assert.equal(await get(world, leader, 'k'), 'two')
  },

  'a grant counts only when the follower has the entry that it names': async () => {
    const { world, leader, first } = await groupWithKey('quorum')
    await keepReading(world, [leader], 300)
    const appends = withhold(first, 'append-entries')
    assert.equal((await put(world, leader, 'k', 'two'))?.type, 'written')
    for (let i = 0; i < 2; i++) assert.equal(await get(world, first, 'k'), undefined)
    for (const append of appends) deliver(world, leader, first, append)
    assert(hasLease(world, first))
  },

  'a holder answers no kind of read that an unapplied entry may change': async () => {
    const { world, leader, first } = await groupWithHolder()
    limitCommit(first)
    assert.equal((await put(world, leader, 'k', 'two'))?.type, 'written')
    const readsOf = (key: string): ReadCommand[] => [
      { type: 'get', keys: [asKey('other'), asKey(key)] },
      program([key], 'HGETALL', key),
      script(key),
    ]
    for (const command of readsOf('unwritten'))
      assert.equal((await read(world, first, command))?.type, 'values')
    const scan = { type: 'scan', prefix: asKey(''), after: null, limit: 10 } as const
    for (const command of [scan, ...readsOf('k')]) assert.equal(await read(world, first, command), undefined)
  },

  'a script that has waited at a holder sees the writes of keys that it does not name': async () => {
    const { world, leader, first } = await groupWithHolder()
    const limit = limitCommit(first)
    for (const key of ['{k}named', 'k']) assert.equal((await put(world, leader, key, 'two'))?.type, 'written')
    const answerCount = first.answers.size
    await read(world, first, script('k'))
    // The first commit, of the declared key, must not release the script. The second one does.
    for (const expected of [answerCount, answerCount + 1]) {
      limit.index++
      await world.pass(LONGER_THAN_HEARTBEAT_MS)
      assert.equal(first.answers.size, expected)
    }
  },

  'a read at a holder asks the leader if the entry commits late': async () => {
    const { world, leader, first, second } = await groupWithHolder()
    await keepReading(world, [first, second], 300)
    world.cutOnly(second)
    assert.equal(await put(world, leader, 'k', 'two'), undefined)
    assert.equal(await get(world, first, 'k'), 'one')
  },

  'a read at a holder ends with its entry’s commit if the leader answers late': async () => {
    const { world, leader, first } = await groupWithHolder()
    const limit = limitCommit(first)
    const replies = withhold(first, 'read-index-reply')
    await put(world, leader, 'k', 'two')
    assert.equal(await get(world, first, 'k'), undefined)
    const readCountBefore = first.host.status.counters.versionQueryReads ?? 0
    limit.index++
    await world.pass(LONGER_THAN_HEARTBEAT_MS)
    assert.equal([...first.answers.values()].at(-1)?.type, 'values')
    assert.equal(first.host.status.counters.versionQueryReads, readCountBefore + 1)
    // The leader's reply causes no second answer.
    first.answers.clear()
    for (const reply of replies) deliver(world, leader, first, reply)
    await world.pass(20)
    assert.equal(first.answers.size, 0)
  },

  'a holder learns of a commit before the next heartbeat': async () => {
    const { world, leader, first } = await groupWithHolder()
    for (let i = 0; i < 5; i++) {
      await put(world, leader, 'k', `value ${i}`)
      assert.equal(first.host.status.dirty, 0)
    }
  },

  'a holder finds the writes of entries that have replaced others': async () => {
    const entry = (term: number, key: string) => ({
      term: asTerm(term),
      index: asLogIndex(1),
      command: encodeQuorumCommand({ type: 'expire', wallMs: asMillis(1), keys: [asKey(key)] }),
    })
    const log = new RaftLog(EMPTY_SNAPSHOT_META, [entry(1, 'a')])
    const writes = new UnappliedWrites()
    const indexOfWrite = (key: string) => writes.newestWriteOf([asKey(key)], log, 0)
    assert.deepEqual({ a: indexOfWrite('a'), b: indexOfWrite('b') }, { a: 1, b: null })
    log.truncateFrom(asLogIndex(1))
    log.append([entry(2, 'b')])
    assert.deepEqual({ a: indexOfWrite('a'), b: indexOfWrite('b') }, { a: null, b: 1 })
  },
}
