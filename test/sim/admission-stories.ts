/**
 * Short, deterministic runs in which a coordinator starts with an empty directory. admission.test.ts runs
 * them, and some mutants of sim/broken/raft-rules.ts must fail them.
 */
import assert from 'node:assert/strict'
import {
  coordinatorMessageToArray,
  decodeCoordinatorMessageBatch,
  encodeCoordinatorMessageBatch,
} from '../../coordinator/process/peer-messages.ts'
import { admittedDirectory } from '../../coordinator/raft/directories.ts'
import { asRaftMemberId } from '../../coordinator/raft/ids.ts'
import type { RaftMessage } from '../../coordinator/raft/messages.ts'
import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import type { RaftPeerMessageCodec } from '../../sim/coordinator/peers.ts'
import { Ensemble } from './ensemble.ts'

const [ONE, TWO, THREE, FOUR] = ['coordinator-1', 'coordinator-2', 'coordinator-3', 'coordinator-4'] as const
/** Only a client on the same machine may reconfigure without a login. */
const OPERATOR = '127.0.0.1'
const SNAPSHOTS_OFTEN = { snapshotEntries: 10, raftLimits: { retainedEntriesMax: 2 } }

function memberOf(world: Ensemble, name: string) {
  const { member } = world.at(name)
  assert.ok(member !== null, `${name} is down`)
  return member
}

const allServe = (world: Ensemble, names: readonly string[]) =>
  world.must(`${names.join(', ')} serve`, () => names.every((name) => memberOf(world, name).isServing))
const allHave = (world: Ensemble, names: readonly string[], path: string) =>
  world.must(`all have ${path}`, () => names.every((name) => memberOf(world, name).tree.nodes.has(path)))
const row = (name: string, role = 'participant') => `server.${name.at(-1)}=${name}:1:1001:${role};${name}:1`

function assertAbstains(world: Ensemble, name: string, admission: 'waiting' | 'refused'): void {
  const status = memberOf(world, name).status()
  assert.deepEqual([status.admission, status.votedFor, status.lastIndex], [admission, null, 0])
  assert.deepEqual(world.bugs, [])
}

/** Only 1 and 2 have a znode. Then 2 is emptied, 1 stops, and 3 returns. They must elect nobody. */
async function emptyBesideStale(world: Ensemble, admission: 'waiting' | 'refused'): Promise<void> {
  await allServe(world, [ONE, TWO, THREE])
  await world.seconds(1)
  world.processOf(THREE).crash()
  await world.session('writer', { at: [ONE] }).ask((client) => client.create('/acknowledged', 'yes'))
  world.processOf(ONE).crash()
  world.empty(TWO)
  world.at(THREE).start()
  await world.seconds(10)
  assertAbstains(world, TWO, admission)
  assert.equal(world.leader(), null)
  world.at(ONE).start()
  await allHave(world, [ONE, THREE], '/acknowledged')
}

/** Founds an ensemble whose members name no directories, and then lets them do so, as after an upgrade. */
async function upgradedEnsemble(): Promise<Ensemble> {
  let isUpgraded = false
  const codec: RaftPeerMessageCodec = {
    encode: ({ ensembleId, directories, messages }) =>
      encodeCoordinatorMessageBatch(
        ensembleId,
        messages.map(coordinatorMessageToArray),
        isUpgraded ? directories : undefined,
      ),
    decode: decodeCoordinatorMessageBatch,
  }
  const world = new Ensemble(1, { codec })
  await allServe(world, [ONE, TWO, THREE])
  isUpgraded = true
  return world
}

export const ADMISSION_STORIES: Readonly<Record<string, () => Promise<void>>> = {
  'an emptied coordinator elects nobody who lacks a znode, and is replaced': async () => {
    const world = new Ensemble(1, { spares: 1 })
    await emptyBesideStale(world, 'refused')
    await world.seconds(2)
    assertAbstains(world, TWO, 'refused')
    await world.session(OPERATOR).ask((client) => client.reconfig({ joining: row(FOUR), leaving: '2' }))
    world.processOf(ONE).crash()
    await world.session('client-2', { at: [FOUR] }).ask((client) => client.create('/later', null))
    await allHave(world, [THREE, FOUR], '/acknowledged')
    assert.deepEqual(world.bugs, [])
  },

  'the first entry of an ensemble admits its founders': async () => {
    const world = new Ensemble(2, { absent: [THREE] })
    await world.must('a first entry is committed', () =>
      [ONE, TWO].some((name) => memberOf(world, name).raft.commit > 0),
    )
    const follower = world.leader() === ONE ? TWO : ONE
    world.empty(follower)
    await world.seconds(5)
    const { lastIndex, votedFor } = memberOf(world, follower).status()
    assert.deepEqual([lastIndex, votedFor, world.leader(), world.bugs], [0, null, null, []])
  },

  'a late first start is admitted, gets a snapshot, and then votes': async () => {
    const world = new Ensemble(3, { absent: [THREE], settings: SNAPSHOTS_OFTEN })
    await world.elected()
    const session = world.session('client-1')
    for (let n = 0; n < 30; n++) await session.ask((client) => client.create(`/a${n}`, null))
    const version = () => memberOf(world, ONE).tree.nodes.get('/zookeeper/config')?.mzxid
    const before = version()
    world.at(THREE).start()
    await allHave(world, [THREE], '/a29')
    await world.seconds(1)
    assert.ok(memberOf(world, THREE).status().snapshotIndex > 0)
    assert.equal(version(), before, 'an admission has changed /zookeeper/config')
    const leader = await world.elected()
    world.processOf(leader).crash()
    await world.elected()
    // The snapshots have the directories, too.
    for (const name of world.members) world.processOf(name).crash()
    world.empty(leader)
    for (const name of world.members) if (name !== leader) world.at(name).start()
    await world.seconds(5)
    assertAbstains(world, leader, 'refused')
  },

  'a late first start waits for a leader, because it may have been admitted and emptied': async () => {
    const world = new Ensemble(4, { absent: [THREE] })
    await allServe(world, [ONE, TWO])
    world.processOf(ONE).crash()
    await world.seconds(2)
    world.at(THREE).start()
    await world.seconds(5)
    assertAbstains(world, THREE, 'waiting')
    world.at(ONE).start()
    await allServe(world, [ONE, TWO, THREE])
    assert.equal(memberOf(world, THREE).status().admission, undefined)
  },

  'the peers refuse an emptied coordinator that does not refrain': async () => {
    const world = new Ensemble(5)
    await allServe(world, [ONE, TWO, THREE])
    const name = await world.elected()
    const leader = memberOf(world, name)
    const session = world.session('client-1', { at: [name] })
    await session.ask((client) => client.sync())
    const [emptied = '', other = ''] = world.members.filter((one) => one !== name)
    for (const one of [emptied, other]) world.processOf(one).crash()
    const { ensembleId } = leader.headerFor(asRaftMemberId(emptied))
    const tell = (message: RaftMessage) =>
      world.processOf(name).run(() => {
        const messages = [{ type: 'raft', message }] as const
        const directories = { sender: 'a new directory', receiver: null }
        leader.onPayload(asRaftMemberId(emptied), { ensembleId, directories, messages })
        leader.onPayload(asRaftMemberId(emptied), { ensembleId: '', messages }) // as release 0.3.0 would
      })
    session.begin(
      () => session.client.create('/unsafe', null),
      () => {},
    )
    await world.seconds(0.1)
    const { raft } = leader
    assert.ok(raft.commit < raft.log.last)
    tell({
      type: 'append-reply',
      term: raft.term,
      round: 0,
      outcome: { type: 'matched', index: raft.log.last },
    })
    await world.seconds(0.01)
    assert.ok(raft.commit < raft.log.last, 'its acknowledgement was counted')
    await world.must('a pre-vote', () => raft.role.type === 'pre-candidate')
    tell({ type: 'pre-vote-reply', term: raft.term, forTerm: raft.term, granted: true })
    await world.seconds(0.01)
    assert.equal(raft.role.type, 'pre-candidate', 'its vote was counted')
  },

  'two emptied coordinators found no second ensemble beside the third': async () => {
    const world = new Ensemble(6)
    await allServe(world, [ONE, TWO, THREE])
    for (const name of [TWO, THREE]) world.empty(name)
    await world.seconds(10)
    assert.equal(world.leader(), null)
    for (const name of [TWO, THREE]) assertAbstains(world, name, 'refused')
  },

  'two coordinators that were removed and emptied found no second ensemble, and can be added again':
    async () => {
      const world = new Ensemble(9)
      await allServe(world, [ONE, TWO, THREE])
      const operator = world.session(OPERATOR, { at: [ONE] })
      await operator.ask((client) => client.reconfig({ leaving: '2,3' }))
      await world.must('it leads alone', () => memberOf(world, ONE).leads)
      for (const name of [TWO, THREE]) world.empty(name)
      await world.seconds(10)
      for (const name of [TWO, THREE]) assert.equal(memberOf(world, name).status().lastIndex, 0)
      await operator.ask((client) => client.reconfig({ joining: `${row(TWO)},${row(THREE)}` }))
      await allServe(world, [ONE, TWO, THREE])
    },

  'an emptied learner is refused, too': async () => {
    const world = new Ensemble(7, { spares: 1 })
    await world.elected()
    await world.session(OPERATOR).ask((client) => client.reconfig({ joining: row(FOUR, 'observer') }))
    await allServe(world, [FOUR])
    world.empty(FOUR)
    await world.seconds(5)
    assertAbstains(world, FOUR, 'refused')
  },

  'a coordinator that was added again does not stand while it replays the time of its lost directory':
    async () => {
      const world = new Ensemble(8, {
        settings: { raftLimits: { batchEntriesMax: 1, inflightEntriesMax: 1 } },
      })
      await allServe(world, [ONE, TWO, THREE])
      await world.seconds(1)
      const operator = world.session(OPERATOR, { at: [ONE] })
      world.processOf(THREE).crash()
      for (let n = 0; n < 20; n++) await operator.ask((client) => client.create(`/a${n}`, null))
      world.at(THREE).start()
      await allHave(world, [THREE], '/a19')
      world.empty(TWO)
      await world.seconds(3)
      await operator.ask((client) => client.reconfig({ leaving: '2' }))
      operator.begin(
        () => operator.client.reconfig({ joining: row(TWO) }),
        () => {},
      )
      const { raft } = memberOf(world, TWO)
      await world.must('it has a part of the log', () => raft.log.last > 5)
      world.isolate(TWO)
      await world.seconds(3)
      assert.deepEqual([raft.voters.includes(raft.self), raft.role.type], [true, 'follower'])
      world.heal()
      await world.must('it has its vote', () => memberOf(world, ONE).raft.voters.length === 3)
      await world.seconds(1)
      world.processOf(THREE).crash()
      await world.session('client-1', { at: [TWO] }).ask((client) => client.create('/later', null))
      assert.deepEqual(world.bugs, [])
    },

  'before an upgrade is finished, an emptied coordinator does not vote, but takes the log of a leader':
    async () => {
      const world = await upgradedEnsemble()
      await emptyBesideStale(world, 'waiting')
      await allHave(world, [TWO], '/acknowledged')
      assert.equal(memberOf(world, TWO).status().admission, undefined)
    },

  'an ensemble of 0.3.0 admits its directories only when the upgrade is finished': async () => {
    const world = await upgradedEnsemble()
    const admitted = () =>
      world.members.map((name) => admittedDirectory(memberOf(world, ONE).raft, asRaftMemberId(name)))
    const options = (protocolVersion: number) =>
      JSON.stringify({
        clusterId: 'c',
        chainCount: 1,
        replicationFactor: 3,
        durability: 'sync',
        replication: 'craq',
        sessionTimeoutMs: 4000,
        protocolVersion,
      })
    const session = world.session('client-1', { at: [ONE] })
    await session.ask((client) => client.ensurePath('/catenary'))
    await session.ask((client) => client.create(CLUSTER_ZNODE_PATHS.cluster, options(9)))
    await world.seconds(2)
    assert.deepEqual(admitted(), [null, null, null])
    await session.ask((client) => client.setData(CLUSTER_ZNODE_PATHS.cluster, options(10)))
    await world.seconds(2)
    assert.deepEqual(
      admitted(),
      [ONE, TWO, THREE].map((name) => world.at(name).dataId),
    )
    await emptyBesideStale(world, 'refused')
  },
}
