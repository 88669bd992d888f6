/**
 * Short, deterministic runs in which a coordinator starts with an empty directory. admission.test.ts runs
 * them, and some mutants of workbench/sim/broken/raft-rules.ts must fail them.
 */
import assert from 'node:assert/strict'
import {
  coordinatorMessageToArray,
  decodeCoordinatorMessageBatch,
  encodeCoordinatorMessageBatch,
} from '../../../coordinator/process/peer-messages.ts'
import { admittedDirectory } from '../../../coordinator/raft/directories.ts'
import { asRaftMemberId } from '../../../coordinator/raft/ids.ts'
import type { RaftMessage } from '../../../coordinator/raft/messages.ts'
import type { CoordinatorMessageCodec } from '../../../workbench/sim/coordinator/peer-transport.ts'
import { Ensemble } from './ensemble.ts'

const [ONE, TWO, THREE, FOUR] = ['coordinator-1', 'coordinator-2', 'coordinator-3', 'coordinator-4'] as const
/** Only a client on the same machine may reconfigure without a login. */
const OPERATOR = '127.0.0.1'
const SNAPSHOTS_OFTEN = { snapshotEntries: 10, raftLimits: { retainedEntriesMax: 2 } }

function memberOf(ensemble: Ensemble, name: string) {
  const { member } = ensemble.at(name)
  assert.ok(member !== null, `${name} is down`)
  return member
}

const allServe = (ensemble: Ensemble, names: readonly string[]) =>
  ensemble.waitUntil(`${names.join(', ')} serve`, () =>
    names.every((name) => memberOf(ensemble, name).isServing),
  )
const allHave = (ensemble: Ensemble, names: readonly string[], path: string) =>
  ensemble.waitUntil(`all have ${path}`, () =>
    names.every((name) => memberOf(ensemble, name).tree.nodes.has(path)),
  )
/** Describes a coordinator in ZooKeeper's format. Its id is the digit that ends its name. */
const serverLine = (name: string, role = 'participant') =>
  `server.${name.at(-1)}=${name}:1:1001:${role};${name}:1`

function assertAbstains(ensemble: Ensemble, name: string, admission: 'waiting' | 'refused'): void {
  const status = memberOf(ensemble, name).status()
  assert.deepEqual(status.admission, admission)
  assert.equal(status.votedFor, null)
  assert.equal(status.lastIndex, 0)
  assert.deepEqual(ensemble.bugs, [])
}

/**
 * 1. Coordinator 3 is down while 1 and 2 commit a znode.
 * 2. Coordinator 1 stops, 2 is emptied, and 3 returns. Neither 2 nor 3 has the znode, so they elect nobody.
 * 3. Coordinator 1 returns, and 3 gets the znode.
 */
async function assertEmptiedAndStaleElectNobody(ensemble: Ensemble): Promise<void> {
  await allServe(ensemble, [ONE, TWO, THREE])
  await ensemble.runForSeconds(1)
  ensemble.processOf(THREE).crash()
  await ensemble.session('writer', { at: [ONE] }).ask((client) => client.create('/acknowledged', 'yes'))
  ensemble.processOf(ONE).crash()
  ensemble.empty(TWO)
  ensemble.at(THREE).start()
  await ensemble.runForSeconds(10)
  assertAbstains(ensemble, TWO, 'refused')
  assert.equal(ensemble.leader(), null)
  ensemble.at(ONE).start()
  await allHave(ensemble, [ONE, THREE], '/acknowledged')
}

/** Founds an ensemble whose messages lack the ids of data directories, and then upgrades it to send them. */
async function upgradedEnsemble(): Promise<Ensemble> {
  let isUpgraded = false
  const codec: CoordinatorMessageCodec = {
    encode: ({ ensembleId, directories, messages }) =>
      encodeCoordinatorMessageBatch(
        ensembleId,
        messages.map(coordinatorMessageToArray),
        isUpgraded ? directories : undefined,
      ),
    decode: decodeCoordinatorMessageBatch,
  }
  const ensemble = new Ensemble(1, { codec })
  await allServe(ensemble, [ONE, TWO, THREE])
  isUpgraded = true
  return ensemble
}

export const ADMISSION_STORIES: Readonly<Record<string, () => Promise<void>>> = {
  'an emptied coordinator elects nobody who lacks a znode, and is replaced': async () => {
    const ensemble = new Ensemble(1, { spares: 1 })
    await assertEmptiedAndStaleElectNobody(ensemble)
    await ensemble.runForSeconds(2)
    assertAbstains(ensemble, TWO, 'refused')
    await ensemble
      .session(OPERATOR)
      .ask((client) => client.reconfig({ joining: serverLine(FOUR), leaving: '2' }))
    ensemble.processOf(ONE).crash()
    await ensemble.session('client-2', { at: [FOUR] }).ask((client) => client.create('/later', null))
    await allHave(ensemble, [THREE, FOUR], '/acknowledged')
    assert.deepEqual(ensemble.bugs, [])
  },

  'the first entry of an ensemble admits its founders': async () => {
    const ensemble = new Ensemble(2, { absent: [THREE] })
    await ensemble.waitUntil('a first entry is committed', () =>
      [ONE, TWO].some((name) => memberOf(ensemble, name).raft.commit > 0),
    )
    const follower = ensemble.leader() === ONE ? TWO : ONE
    ensemble.empty(follower)
    await ensemble.runForSeconds(5)
    const { lastIndex, votedFor } = memberOf(ensemble, follower).status()
    assert.equal(lastIndex, 0)
    assert.equal(votedFor, null)
    assert.equal(ensemble.leader(), null)
    assert.deepEqual(ensemble.bugs, [])
  },

  'a coordinator that first starts late is admitted, gets a snapshot, and then votes': async () => {
    const ensemble = new Ensemble(3, { absent: [THREE], settings: SNAPSHOTS_OFTEN })
    await ensemble.elected()
    const session = ensemble.session('client-1')
    for (let n = 0; n < 30; n++) await session.ask((client) => client.create(`/a${n}`, null))
    const configZxid = () => memberOf(ensemble, ONE).tree.nodes.get('/zookeeper/config')?.mzxid
    const before = configZxid()
    ensemble.at(THREE).start()
    await allHave(ensemble, [THREE], '/a29')
    await ensemble.runForSeconds(1)
    assert.ok(memberOf(ensemble, THREE).status().snapshotIndex > 0)
    assert.equal(configZxid(), before, 'an admission has changed /zookeeper/config')
    const leader = await ensemble.elected()
    ensemble.processOf(leader).crash()
    await ensemble.elected()
    // The snapshots record the admitted directories, so an emptied one is refused after a restart of all.
    for (const name of ensemble.members) ensemble.processOf(name).crash()
    ensemble.empty(leader)
    for (const name of ensemble.members) if (name !== leader) ensemble.at(name).start()
    await ensemble.runForSeconds(5)
    assertAbstains(ensemble, leader, 'refused')
  },

  'a coordinator that first starts late waits for a leader, because it may have been emptied': async () => {
    const ensemble = new Ensemble(4, { absent: [THREE] })
    await allServe(ensemble, [ONE, TWO])
    ensemble.processOf(ONE).crash()
    await ensemble.runForSeconds(2)
    ensemble.at(THREE).start()
    await ensemble.runForSeconds(5)
    assertAbstains(ensemble, THREE, 'waiting')
    ensemble.at(ONE).start()
    await allServe(ensemble, [ONE, TWO, THREE])
    assert.equal(memberOf(ensemble, THREE).status().admission, undefined)
  },

  'the peers refuse an emptied coordinator that still acknowledges and votes': async () => {
    const ensemble = new Ensemble(5)
    await allServe(ensemble, [ONE, TWO, THREE])
    const name = await ensemble.elected()
    const leader = memberOf(ensemble, name)
    const session = ensemble.session('client-1', { at: [name] })
    await session.ask((client) => client.sync())
    const [emptied = '', other = ''] = ensemble.members.filter((one) => one !== name)
    for (const one of [emptied, other]) ensemble.processOf(one).crash()
    const { ensembleId } = leader.headerFor(asRaftMemberId(emptied))
    /** Forges a message from the emptied coordinator: once with a new directory, and once with none. */
    const forge = (message: RaftMessage) =>
      ensemble.processOf(name).run(() => {
        const messages = [{ type: 'raft', message }] as const
        const directories = { sender: 'a new directory', receiver: null }
        leader.onPayload(asRaftMemberId(emptied), { ensembleId, directories, messages })
        leader.onPayload(asRaftMemberId(emptied), { ensembleId: '', messages })
      })
    session.begin(
      () => session.client.create('/unsafe', null),
      () => {},
    )
    await ensemble.runForSeconds(0.1)
    const { raft } = leader
    assert.ok(raft.commit < raft.log.last)
    forge({
      type: 'append-reply',
      term: raft.term,
      round: 0,
      outcome: { type: 'matched', index: raft.log.last },
    })
    await ensemble.runForSeconds(0.01)
    assert.ok(raft.commit < raft.log.last, 'its acknowledgement was counted')
    await ensemble.waitUntil('a pre-vote', () => raft.role.type === 'pre-candidate')
    forge({ type: 'pre-vote-reply', term: raft.term, forTerm: raft.term, granted: true })
    await ensemble.runForSeconds(0.01)
    assert.equal(raft.role.type, 'pre-candidate', 'its vote was counted')
  },

  'two emptied coordinators do not form a second ensemble beside the third coordinator': async () => {
    const ensemble = new Ensemble(6)
    await allServe(ensemble, [ONE, TWO, THREE])
    for (const name of [TWO, THREE]) ensemble.empty(name)
    await ensemble.runForSeconds(10)
    assert.equal(ensemble.leader(), null)
    for (const name of [TWO, THREE]) assertAbstains(ensemble, name, 'refused')
  },

  'two coordinators that were removed and emptied form no second ensemble, and can be added again':
    async () => {
      const ensemble = new Ensemble(9)
      await allServe(ensemble, [ONE, TWO, THREE])
      const operator = ensemble.session(OPERATOR, { at: [ONE] })
      await operator.ask((client) => client.reconfig({ leaving: '2,3' }))
      await ensemble.waitUntil('it leads alone', () => memberOf(ensemble, ONE).leads)
      for (const name of [TWO, THREE]) ensemble.empty(name)
      await ensemble.runForSeconds(10)
      for (const name of [TWO, THREE]) assert.equal(memberOf(ensemble, name).status().lastIndex, 0)
      await operator.ask((client) => client.reconfig({ joining: `${serverLine(TWO)},${serverLine(THREE)}` }))
      await allServe(ensemble, [ONE, TWO, THREE])
    },

  'an emptied learner is refused, too': async () => {
    const ensemble = new Ensemble(7, { spares: 1 })
    await ensemble.elected()
    await ensemble
      .session(OPERATOR)
      .ask((client) => client.reconfig({ joining: serverLine(FOUR, 'observer') }))
    await allServe(ensemble, [FOUR])
    ensemble.empty(FOUR)
    await ensemble.runForSeconds(5)
    assertAbstains(ensemble, FOUR, 'refused')
  },

  'a coordinator that was added again starts no election while old entries name it as a voter': async () => {
    const ensemble = new Ensemble(8, {
      settings: { raftLimits: { batchEntriesMax: 1, inflightEntriesMax: 1 } },
    })
    await allServe(ensemble, [ONE, TWO, THREE])
    await ensemble.runForSeconds(1)
    const operator = ensemble.session(OPERATOR, { at: [ONE] })
    ensemble.processOf(THREE).crash()
    for (let n = 0; n < 20; n++) await operator.ask((client) => client.create(`/a${n}`, null))
    ensemble.at(THREE).start()
    await allHave(ensemble, [THREE], '/a19')
    ensemble.empty(TWO)
    await ensemble.runForSeconds(3)
    await operator.ask((client) => client.reconfig({ leaving: '2' }))
    operator.begin(
      () => operator.client.reconfig({ joining: serverLine(TWO) }),
      () => {},
    )
    const { raft } = memberOf(ensemble, TWO)
    await ensemble.waitUntil('it has a part of the log', () => raft.log.last > 5)
    ensemble.isolate(TWO)
    await ensemble.runForSeconds(3)
    assert.equal(raft.voters.includes(raft.self), true)
    assert.equal(raft.role.type, 'follower')
    ensemble.heal()
    await ensemble.waitUntil('it has its vote', () => memberOf(ensemble, ONE).raft.voters.length === 3)
    await ensemble.runForSeconds(1)
    ensemble.processOf(THREE).crash()
    await ensemble.session('client-1', { at: [TWO] }).ask((client) => client.create('/later', null))
    assert.deepEqual(ensemble.bugs, [])
  },

  'an upgraded ensemble admits the directories that its members have': async () => {
    const ensemble = await upgradedEnsemble()
    const admitted = () =>
      ensemble.members.map((name) => admittedDirectory(memberOf(ensemble, ONE).raft, asRaftMemberId(name)))
    assert.deepEqual(admitted(), [null, null, null])
    await ensemble.runForSeconds(2)
    assert.deepEqual(
      admitted(),
      [ONE, TWO, THREE].map((name) => ensemble.at(name).dataId),
    )
    await assertEmptiedAndStaleElectNobody(ensemble)
  },
}
