import { describe, expect, test } from 'vitest'
import {
  coordinatorMessageToArray,
  decodeCoordinatorMessageBatch,
  encodeCoordinatorMessageBatch,
} from '../../../coordinator/process/peer-messages.ts'
import type { RaftPeerMessageCodec } from '../../../workbench/sim/coordinator/peer-transport.ts'
import { chaos } from './coordinator-chaos.ts'
import { Ensemble, type Session } from './ensemble.ts'

const CODEC: RaftPeerMessageCodec = {
  encode: ({ ensembleId, directories, messages }) =>
    encodeCoordinatorMessageBatch(ensembleId, messages.map(coordinatorMessageToArray), directories),
  decode: decodeCoordinatorMessageBatch,
}

const createMany = (session: Session, prefix: string, count: number) =>
  session.ask((client) =>
    Promise.all(Array.from({ length: count }, (_, n) => client.create(`/${prefix}${n}`, 'x'))),
  )

const pathsAt = (ensemble: Ensemble, name: string) =>
  [...(ensemble.at(name).member?.tree.nodes.keys() ?? [])].sort()

/** Waits until all three members are up and have the same tree. */
async function waitForSameTree(ensemble: Ensemble): Promise<readonly string[]> {
  const isAgreed = () => {
    const [first, ...others] = ensemble.members.map(
      (name) => ensemble.at(name).member?.applied.lastIndex ?? -1,
    )
    return first !== undefined && first > 0 && others.every((index) => index === first)
  }
  await ensemble.must('all at one index', isAgreed)
  const [paths = [], ...others] = ensemble.members.map((name) => pathsAt(ensemble, name))
  for (const other of others) expect(other).toEqual(paths)
  expect(ensemble.bugs).toEqual([])
  return paths
}

const follower = async (ensemble: Ensemble) => {
  const leader = await ensemble.elected()
  const [name = ''] = ensemble.members.filter((member) => member !== leader)
  return name
}

describe('an ensemble', () => {
  test('elects a leader and serves sessions', async () => {
    const ensemble = new Ensemble(1)
    const leader = await ensemble.elected()
    expect(ensemble.scheduler.nowUs).toBeLessThan(3_000_000)
    const one = ensemble.session('client-1')
    const other = ensemble.session('client-2')
    const seen: (readonly string[] | null)[] = []
    await other.ask(async (client) => {
      client.watchChildren('/', (children) => seen.push(children))
    })
    expect(await one.ask((client) => client.create('/a', 'one'))).toBe('/a')
    expect(await one.ask((client) => client.create('/b', null, { ephemeral: true }))).toBe('/b')
    await other.ask((client) => client.sync())
    expect(seen.at(-1)).toEqual(['a', 'b', 'zookeeper'])
    expect(ensemble.at(leader).member?.status()).toMatchObject({ role: 'leader', sessions: 2, failure: null })
    await one.ask((client) => client.close())
    await ensemble.seconds(1)
    expect(await other.ask((client) => client.exists('/b'))).toBe(null)
    await waitForSameTree(ensemble)
  })

  test('ends the session of a client that is gone, about one timeout later', async () => {
    const ensemble = new Ensemble(2)
    const leader = await ensemble.elected()
    const session = ensemble.session('client-1', { timeoutMs: 2_000 })
    await session.ask((client) => client.create('/here', null, { ephemeral: true }))
    await ensemble.seconds(30)
    expect(pathsAt(ensemble, leader)).toContain('/here')
    session.process.crash()
    const goneUs = ensemble.scheduler.nowUs
    await ensemble.must('the session ends', () => !pathsAt(ensemble, leader).includes('/here'))
    expect((ensemble.scheduler.nowUs - goneUs) / 1e6).toBeGreaterThan(1)
    expect((ensemble.scheduler.nowUs - goneUs) / 1e6).toBeLessThan(3)
  })

  test('keeps what was acknowledged when its leader dies, and the client its session', async () => {
    const ensemble = new Ensemble(3)
    const leader = await ensemble.elected()
    const session = ensemble.session('client-1')
    await createMany(session, 'a', 50)
    const { sessionId } = session.client.session
    // The leader crashes in the middle of a write and of its sync.
    session.begin(
      () => session.client.create('/last', 'x'),
      () => {},
    )
    await ensemble.seconds(0.0007)
    ensemble.processOf(leader).crash()
    await ensemble.seconds(5)
    expect(await ensemble.elected()).not.toBe(leader)
    await createMany(session, 'b', 50)
    expect(session.client.session.sessionId).toBe(sessionId)
    ensemble.at(leader).start()
    const paths = await waitForSameTree(ensemble)
    for (const prefix of ['a', 'b']) for (let n = 0; n < 50; n++) expect(paths).toContain(`/${prefix}${n}`)
  })

  test('outlives a power cut of all members', async () => {
    const ensemble = new Ensemble(4)
    await ensemble.elected()
    const session = ensemble.session('client-1')
    await createMany(session, 'a', 20)
    for (const name of ensemble.members) ensemble.processOf(name).crash('power cut')
    await ensemble.seconds(1)
    for (const name of ensemble.members) ensemble.at(name).start()
    await ensemble.elected()
    expect((await waitForSameTree(ensemble)).filter((path) => path.startsWith('/a'))).toHaveLength(20)
  })

  test('a leader that is cut off steps down and sends its clients away', async () => {
    const ensemble = new Ensemble(5)
    const leader = await ensemble.elected()
    const session = ensemble.session('client-1', { at: [leader, ...ensemble.members] })
    await createMany(session, 'a', 5)
    for (const other of ensemble.members) {
      if (other === leader) continue
      ensemble.network.cut(leader, other)
      ensemble.network.cut(other, leader)
    }
    await ensemble.seconds(3)
    expect(await ensemble.elected()).not.toBe(leader)
    expect(ensemble.at(leader).member?.status()).toMatchObject({ leader: null, connections: 0 })
    await createMany(session, 'b', 5)
    ensemble.heal()
    expect(await waitForSameTree(ensemble)).toContain('/b4')
  })

  test('a leader that stops hands over first', async () => {
    const ensemble = new Ensemble(6)
    const leader = await ensemble.elected()
    ensemble.at(leader).stop()
    await ensemble.must('it is gone', () => !ensemble.processOf(leader).alive)
    expect(await ensemble.elected()).not.toBe(leader)
  })
})

describe('disks', () => {
  test('a member that was away gets a snapshot; it restarts from its own', async () => {
    const raftLimits = { retainedEntriesMax: 20, snapshotChunkBytesMax: 1_000 }
    const ensemble = new Ensemble(7, { settings: { snapshotEntries: 50, raftLimits } })
    const away = await follower(ensemble)
    ensemble.processOf(away).crash()
    const session = ensemble.session('client-1')
    await createMany(session, 'a', 200)
    await ensemble.seconds(1)
    const leader = await ensemble.elected()
    expect(ensemble.at(leader).member?.status().snapshotIndex).toBeGreaterThan(100)
    ensemble.at(away).start()
    await waitForSameTree(ensemble)
    expect(ensemble.at(away).member?.status().snapshotIndex).toBeGreaterThan(100)
    await createMany(session, 'b', 60)
    ensemble.processOf(away).crash()
    ensemble.at(away).start()
    expect(ensemble.at(away).member?.applied.lastIndex).toBeGreaterThan(200)
    expect(await waitForSameTree(ensemble)).toContain('/b59')
  })

  test('a full disk: the member says why and takes no part; with room again it comes back', async () => {
    const failures: string[] = []
    const ensemble = new Ensemble(8, { onFailure: (error) => failures.push(error.message) })
    const full = await ensemble.elected()
    const session = ensemble.session('client-1')
    ensemble.at(full).disk.full = true
    session.begin(
      () => session.client.create('/a', null),
      () => {},
    )
    await ensemble.seconds(5)
    expect(failures).toEqual([expect.stringContaining('no space left on device')])
    expect(ensemble.at(full).failure?.message).toBe(failures[0])
    expect(ensemble.processOf(full).alive).toBe(true)
    expect(await ensemble.elected()).not.toBe(full)
    await createMany(session, 'b', 10)
    ensemble.processOf(full).crash('operator')
    ensemble.at(full).disk.full = false
    ensemble.at(full).start()
    expect(await waitForSameTree(ensemble)).toContain('/b9')
  })

  test.each(['log', 'snapshot'] as const)(
    'with a corrupt %s, a member does not start until it is wiped, and returns when it is removed and added',
    async (where) => {
      const ensemble = new Ensemble(9, { settings: { snapshotEntries: 20 } })
      const corrupted = await follower(ensemble)
      const session = ensemble.session('client-1')
      await createMany(session, 'a', 100)
      await ensemble.seconds(1)
      ensemble.processOf(corrupted).crash()
      expect(ensemble.at(corrupted).rot(where)).toBe(true)
      expect(ensemble.at(corrupted).start()).toBe(false)
      expect(ensemble.at(corrupted).refusal?.message).toMatch(
        where === 'log' ? /is corrupt at byte/ : /checksum/,
      )
      expect(ensemble.processOf(corrupted).alive).toBe(false)
      ensemble.at(corrupted).wipe()
      expect(ensemble.at(corrupted).start()).toBe(true)
      const operator = ensemble.session('127.0.0.1')
      // A member's id is the digit that ends its name. `joining` takes a server line in ZooKeeper's format.
      const number = corrupted.slice(-1)
      await operator.ask((client) => client.reconfig({ leaving: number }))
      await operator.ask((client) =>
        client.reconfig({ joining: `server.${number}=${corrupted}:1:1001;${corrupted}:1` }),
      )
      expect(await waitForSameTree(ensemble)).toContain('/a99')
    },
  )
})

describe('chaos', () => {
  test.each([1, 2, 3, 4, 5, 6])('seed %i: nothing acknowledged is lost, and it recovers', async (seed) => {
    const { acknowledged, ensemble } = await chaos({ seed, seconds: 20 })
    expect(acknowledged).toBeGreaterThan(100)
    expect(ensemble.bugs).toEqual([])
  })

  test('writes are acknowledged over links that lose, repeat and delay messages', async () => {
    const messageFaults = { lose: 0.05, duplicate: 0.1, late: 0.1, lateUs: 300_000 }
    const { acknowledged } = await chaos({ seed: 11, seconds: 20, messageFaults })
    expect(acknowledged).toBeGreaterThan(100)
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
