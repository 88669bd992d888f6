import { describe, expect, test } from 'vitest'
import {
  coordinatorMessageToArray,
  decodeCoordinatorMessageBatch,
  encodeCoordinatorMessageBatch,
} from '../../../coordinator/process/peer-messages.ts'
import type { RaftMessage } from '../../../coordinator/raft/messages.ts'
import type { CoordinatorMessageCodec } from '../../../workbench/sim/coordinator/peer-transport.ts'
import { chaos } from './coordinator-chaos.ts'
import { Ensemble, type Session } from './ensemble.ts'

const CODEC: CoordinatorMessageCodec = {
  encode: ({ ensembleId, directories, messages }) =>
    encodeCoordinatorMessageBatch(ensembleId, messages.map(coordinatorMessageToArray), directories),
  decode: decodeCoordinatorMessageBatch,
}

/** An election timeout lasts 0.5 to 1 s. */
const ELECTION_TIMEOUT_SECONDS_MAX = 1
/** The first election may need several rounds, because votes can split. */
const FIRST_ELECTION_US_MAX = 3 * ELECTION_TIMEOUT_SECONDS_MAX * 1e6
/** This is enough time for a leader to notice that it has lost its majority. */
const STEP_DOWN_SECONDS = 3 * ELECTION_TIMEOUT_SECONDS_MAX
/** This is enough time for an election, and for clients to reconnect. */
const FAILOVER_SECONDS = 5 * ELECTION_TIMEOUT_SECONDS_MAX
/** This long after a client has begun a write, the write is still in progress. */
const MID_WRITE_SECONDS = 0.0007
/** A run with random faults must acknowledge more writes than this, or it has tested too little. */
const ACKNOWLEDGED_WRITES_MIN = 100

/** Creates `count` znodes. With the prefix `a`, their paths are `/a0`, `/a1`, and so on. */
const createMany = (session: Session, prefix: string, count: number) =>
  session.ask((client) =>
    Promise.all(Array.from({ length: count }, (_, n) => client.create(`/${prefix}${n}`, 'x'))),
  )

const pathsAt = (ensemble: Ensemble, name: string) =>
  [...(ensemble.at(name).member?.tree.nodes.keys() ?? [])].sort()

/** Waits until all three members are up and have the same tree. Returns the paths in that tree. */
async function waitForSameTree(ensemble: Ensemble): Promise<readonly string[]> {
  const isAgreed = () => {
    const [first, ...others] = ensemble.members.map(
      (name) => ensemble.at(name).member?.applied.lastIndex ?? -1,
    )
    return first !== undefined && first > 0 && others.every((index) => index === first)
  }
  await ensemble.waitUntil('all members have applied the same index', isAgreed)
  const [paths = [], ...others] = ensemble.members.map((name) => pathsAt(ensemble, name))
  for (const other of others) expect(other).toEqual(paths)
  expect(ensemble.bugs).toEqual([])
  return paths
}

/** Waits for an election, and returns the name of a follower. */
const waitForFollower = async (ensemble: Ensemble) => {
  const leader = await ensemble.elected()
  const [name = ''] = ensemble.members.filter((member) => member !== leader)
  return name
}

describe('an ensemble', () => {
  test('elects a leader and serves sessions', async () => {
    const ensemble = new Ensemble(/* seed */ 1)
    const leader = await ensemble.elected()
    expect(ensemble.scheduler.nowUs).toBeLessThan(FIRST_ELECTION_US_MAX)
    const one = ensemble.session('client-1')
    const other = ensemble.session('client-2')
    const seen: (readonly string[] | null)[] = []
    await other.ask(async (client) => {
      client.watchChildren('/', (children) => seen.push(children))
    })
    expect(await one.ask((client) => client.create('/a', 'one'))).toBe('/a')
    expect(await one.ask((client) => client.create('/b', null, { ephemeral: true }))).toBe('/b')
    await other.ask((client) => client.sync())
    expect(seen.at(-1)).toEqual(['a', 'b', 'zookeeper']) // `/zookeeper` always exists
    expect(ensemble.at(leader).member?.status()).toMatchObject({ role: 'leader', sessions: 2, failure: null })
    await one.ask((client) => client.close())
    await ensemble.runForSeconds(1)
    expect(await other.ask((client) => client.exists('/b'))).toBe(null)
    await waitForSameTree(ensemble)
  })

  test('expires the session of a crashed client after about one session timeout', async () => {
    const timeoutSeconds = 2
    const ensemble = new Ensemble(/* seed */ 2)
    const leader = await ensemble.elected()
    const session = ensemble.session('client-1', { timeoutMs: timeoutSeconds * 1000 })
    await session.ask((client) => client.create('/here', null, { ephemeral: true }))
    await ensemble.runForSeconds(15 * timeoutSeconds) // the client's pings keep the session alive
    expect(pathsAt(ensemble, leader)).toContain('/here')
    session.process.crash()
    const crashedAtUs = ensemble.scheduler.nowUs
    await ensemble.waitUntil('the session ends', () => !pathsAt(ensemble, leader).includes('/here'))
    const elapsedSeconds = (ensemble.scheduler.nowUs - crashedAtUs) / 1e6
    expect(elapsedSeconds).toBeGreaterThan(0.5 * timeoutSeconds)
    expect(elapsedSeconds).toBeLessThan(1.5 * timeoutSeconds)
  })

  test('keeps acknowledged writes and client sessions when its leader crashes', async () => {
    const ensemble = new Ensemble(/* seed */ 3)
    const leader = await ensemble.elected()
    const session = ensemble.session('client-1')
    await createMany(session, 'a', 50)
    const { sessionId } = session.client.session
    // The leader crashes in the middle of a write and of its sync.
    session.begin(
      () => session.client.create('/last', 'x'),
      () => {},
    )
    await ensemble.runForSeconds(MID_WRITE_SECONDS)
    ensemble.processOf(leader).crash()
    await ensemble.runForSeconds(FAILOVER_SECONDS)
    expect(await ensemble.elected()).not.toBe(leader)
    await createMany(session, 'b', 50)
    expect(session.client.session.sessionId).toBe(sessionId)
    ensemble.at(leader).start()
    const paths = await waitForSameTree(ensemble)
    for (const prefix of ['a', 'b']) for (let n = 0; n < 50; n++) expect(paths).toContain(`/${prefix}${n}`)
  })

  test('keeps acknowledged writes through a power cut of all members', async () => {
    const ensemble = new Ensemble(/* seed */ 4)
    await ensemble.elected()
    const session = ensemble.session('client-1')
    await createMany(session, 'a', 20)
    for (const name of ensemble.members) ensemble.processOf(name).crash('power cut')
    await ensemble.runForSeconds(1)
    for (const name of ensemble.members) ensemble.at(name).start()
    await ensemble.elected()
    expect((await waitForSameTree(ensemble)).filter((path) => path.startsWith('/a'))).toHaveLength(20)
  })

  test('replaces a leader that is cut off, which steps down and disconnects its clients', async () => {
    const ensemble = new Ensemble(/* seed */ 5)
    const leader = await ensemble.elected()
    // The client starts at a random one of these addresses, among which the leader appears twice.
    const session = ensemble.session('client-1', { at: [leader, ...ensemble.members] })
    await createMany(session, 'a', 5)
    for (const other of ensemble.members) {
      if (other === leader) continue
      ensemble.network.cut(leader, other)
      ensemble.network.cut(other, leader)
    }
    await ensemble.runForSeconds(STEP_DOWN_SECONDS)
    expect(await ensemble.elected()).not.toBe(leader)
    expect(ensemble.at(leader).member?.status()).toMatchObject({ leader: null, connections: 0 })
    await createMany(session, 'b', 5)
    ensemble.heal()
    expect(await waitForSameTree(ensemble)).toContain('/b4')
  })

  test('transfers the leadership before a leader that is shut down exits', async () => {
    const sentTypes = new Set<RaftMessage['type']>()
    const recordingCodec: CoordinatorMessageCodec = {
      ...CODEC,
      encode: (batch) => {
        for (const sent of batch.messages) if (sent.type === 'raft') sentTypes.add(sent.message.type)
        return CODEC.encode(batch)
      },
    }
    const ensemble = new Ensemble(/* seed */ 6, { codec: recordingCodec })
    const leader = await ensemble.elected()
    sentTypes.clear()
    ensemble.at(leader).stop()
    await ensemble.waitUntil('the old leader has exited', () => !ensemble.processOf(leader).alive)
    expect(await ensemble.elected()).not.toBe(leader)
    // A transfer begins with `timeout-now`, whereas an ordinary election begins with a pre-vote.
    expect(sentTypes).toContain('timeout-now')
    expect(sentTypes).not.toContain('pre-vote-request' satisfies RaftMessage['type'])
  })
})

describe('the storage of a coordinator', () => {
  test('a lagging member installs the leader’s snapshot, and later restarts from its own disk', async () => {
    const snapshotEntries = 50
    const missedWrites = 4 * snapshotEntries
    const laterWrites = snapshotEntries + 10 // enough for the member to take a snapshot of its own
    // The leader retains too few entries to send the missed writes, and its snapshot needs several chunks.
    const raftLimits = { retainedEntriesMax: 20, snapshotChunkBytesMax: 1_000 }
    const ensemble = new Ensemble(/* seed */ 7, { settings: { snapshotEntries, raftLimits } })
    const lagging = await waitForFollower(ensemble)
    ensemble.processOf(lagging).crash()
    const session = ensemble.session('client-1')
    await createMany(session, 'a', missedWrites)
    await ensemble.runForSeconds(1)
    const leader = await ensemble.elected()
    // The newest snapshot covers more than half of the missed writes.
    expect(ensemble.at(leader).member?.status().snapshotIndex).toBeGreaterThan(missedWrites / 2)
    ensemble.at(lagging).start()
    await waitForSameTree(ensemble)
    expect(ensemble.at(lagging).member?.status().snapshotIndex).toBeGreaterThan(missedWrites / 2)
    await createMany(session, 'b', laterWrites)
    ensemble.processOf(lagging).crash()
    ensemble.at(lagging).start()
    // No time has passed since the start, so this state comes from the member's own disk.
    expect(ensemble.at(lagging).member?.applied.lastIndex).toBeGreaterThan(missedWrites)
    expect(await waitForSameTree(ensemble)).toContain(`/b${laterWrites - 1}`)
  })

  test('a leader with a full disk reports that, is replaced, and rejoins once it has space', async () => {
    const failures: string[] = []
    const ensemble = new Ensemble(/* seed */ 8, { onFailure: (error) => failures.push(error.message) })
    const oldLeader = await ensemble.elected()
    const session = ensemble.session('client-1')
    ensemble.at(oldLeader).disk.full = true
    session.begin(
      () => session.client.create('/a', null),
      () => {},
    )
    await ensemble.runForSeconds(FAILOVER_SECONDS)
    expect(failures).toEqual([expect.stringContaining('no space left on device')])
    expect(ensemble.at(oldLeader).failure?.message).toBe(failures[0])
    expect(ensemble.processOf(oldLeader).alive).toBe(true)
    expect(await ensemble.elected()).not.toBe(oldLeader)
    await createMany(session, 'b', 10)
    ensemble.processOf(oldLeader).crash('operator')
    ensemble.at(oldLeader).disk.full = false
    ensemble.at(oldLeader).start()
    expect(await waitForSameTree(ensemble)).toContain('/b9')
  })

  test.each([
    ['log', /is corrupt at byte/],
    ['snapshot', /checksum/],
  ] as const)(
    'with a corrupt %s, a member does not start until it is wiped, and returns when it is removed and added',
    async (where, expectedError) => {
      const ensemble = new Ensemble(/* seed */ 9, { settings: { snapshotEntries: 20 } })
      const corrupted = await waitForFollower(ensemble)
      const session = ensemble.session('client-1')
      await createMany(session, 'a', 100)
      await ensemble.runForSeconds(1)
      ensemble.processOf(corrupted).crash()
      expect(ensemble.at(corrupted).flipBitOnDisk(where)).toBe(true)
      expect(ensemble.at(corrupted).start()).toBe(false)
      expect(ensemble.at(corrupted).refusal?.message).toMatch(expectedError)
      expect(ensemble.processOf(corrupted).alive).toBe(false)
      ensemble.at(corrupted).wipe()
      expect(ensemble.at(corrupted).start()).toBe(true)
      // A client on the coordinator's own machine needs no password to change the ensemble.
      const operator = ensemble.session('127.0.0.1')
      // A member's id is the digit that ends its name. `joining` takes a server line in ZooKeeper's format,
      // whose ports do not matter in a simulation.
      const id = corrupted.slice(-1)
      await operator.ask((client) => client.reconfig({ leaving: id }))
      await operator.ask((client) =>
        client.reconfig({ joining: `server.${id}=${corrupted}:1:1001;${corrupted}:1` }),
      )
      expect(await waitForSameTree(ensemble)).toContain('/a99')
    },
  )
})

// `chaos` throws if an acknowledged write is lost, or if the ensemble does not recover.
describe('an ensemble under random faults', () => {
  test.each([1, 2, 3, 4, 5, 6])(
    'seed %i: no acknowledged write is lost, and the ensemble recovers',
    async (seed) => {
      const { acknowledged, ensemble } = await chaos({ seed, seconds: 20 })
      expect(acknowledged).toBeGreaterThan(ACKNOWLEDGED_WRITES_MIN)
      expect(ensemble.bugs).toEqual([])
    },
  )

  test('writes are acknowledged over links that lose, repeat and delay messages', async () => {
    const messageFaults = { lose: 0.05, duplicate: 0.1, late: 0.1, lateUs: 300_000 }
    const { acknowledged } = await chaos({ seed: 11, seconds: 20, messageFaults })
    expect(acknowledged).toBeGreaterThan(ACKNOWLEDGED_WRITES_MIN)
  })

  test('the seed alone decides the run, whether or not messages between peers are encoded', async () => {
    const first = await chaos({ seed: 21, seconds: 10 })
    const again = await chaos({ seed: 21, seconds: 10 })
    const other = await chaos({ seed: 22, seconds: 10 })
    const encoded = await chaos({ seed: 21, seconds: 10, coordinator: { codec: CODEC } })
    expect(again.hash).toBe(first.hash)
    expect(other.hash).not.toBe(first.hash)
    expect(encoded.hash).toBe(first.hash)
  })
})
