/**
 * One client has persistent watches, which stay set after they have fired. Two others change znodes while
 * coordinators and connections fail. The events that the watcher gets are compared with the committed log.
 */
import { expect, test } from 'vitest'
import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { openCoordinatorClient } from '../../../client/coordinator/session-client.ts'
import { CoordinatorStateMachine } from '../../../coordinator/process/state-machine.ts'
import { asLogIndex } from '../../../coordinator/raft/ids.ts'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import { createSimSessionEnvironment } from '../../../workbench/sim/control/session-environment.ts'
import type { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { type CommittedChange, checkTranscript, WatchTranscript } from '../../models/staying-watches.ts'
import { Ensemble, Session } from './ensemble.ts'

const PATHS = ['/a', '/a/b', '/a/b/c', '/ab', '/d']
const REQUEST_PAUSE_MS = 20
const FAULT_COUNT = 8
const FAULT_INTERVAL_US = 1_000_000

/** Starts the watching client. The transcript records every event and reply that it receives. */
function startWatcher(ensemble: Ensemble, transcript: WatchTranscript): Session {
  const process = ensemble.addProcess('watcher')
  let client: CoordinatorClient | null = null
  process.start(() => {
    const platform = transcript.over(createSimSessionEnvironment({ process, network: ensemble.network }))
    client = openCoordinatorClient(
      { servers: ensemble.members, sessionTimeoutMs: 10_000, renewExpired: true },
      platform,
    )
  })
  if (client === null) throw new Error('the watcher did not start')
  return new Session(ensemble, process, client)
}

/** Runs `sendRequest` in a loop, and ignores its results and errors. */
function repeatRequest(session: Session, sendRequest: (client: CoordinatorClient) => Promise<unknown>): void {
  session.begin(
    () => sendRequest(session.client),
    () => session.process.timers.after(REQUEST_PAUSE_MS, () => repeatRequest(session, sendRequest)),
  )
}

function writeAtRandom(client: CoordinatorClient, rng: Rng): Promise<unknown> {
  const path = rng.pick(PATHS)
  const operation = rng.pick(['create', 'create', 'set', 'delete'] as const)
  if (operation === 'create') return client.create(path, 'x')
  return operation === 'set' ? client.setData(path, 'y') : client.delete(path)
}

/** Crashes or isolates a random coordinator for a while, or breaks the watching client's connection. */
function injectRandomFault(ensemble: Ensemble, rng: Rng): void {
  const name = rng.pick(ensemble.members)
  const process = ensemble.processOf(name)
  switch (rng.pick(['crash', 'isolate', 'disconnect', 'disconnect'] as const)) {
    case 'crash':
      if (process.alive) process.crash()
      break
    case 'isolate':
      ensemble.isolate(name)
      break
    case 'disconnect':
      for (const each of ensemble.members) ensemble.network.break('watcher', each)
  }
  ensemble.scheduler.after(FAULT_INTERVAL_US / 2, () => {
    ensemble.heal()
    for (const each of ensemble.members) if (!ensemble.processOf(each).alive) ensemble.at(each).start()
  })
}

/** Returns all committed changes in the leader's log, which must never have been compacted. */
function changesIn(ensemble: Ensemble, leader: string): CommittedChange[] {
  const { member } = ensemble.at(leader)
  if (member === null) throw new Error(`${leader} is down`)
  const machine = new CoordinatorStateMachine()
  const { log, commit } = member.raft
  return log.slice(asLogIndex(1), commit).flatMap((entry) => {
    const { result } = machine.apply(entry)
    return result.changes.map(({ type, path }) => ({ type, path, zxid: result.zxid }))
  })
}

test.each([1, 2, 3, 4])(
  'persistent watches report every change once, in order, and before any later reply: seed %i',
  async (seed) => {
    // No snapshot is taken, so that `changesIn` finds the whole log.
    const ensemble = new Ensemble(seed, { settings: { snapshotEntries: 1_000_000 } })
    await ensemble.elected()
    const transcript = new WatchTranscript()
    const watcher = startWatcher(ensemble, transcript)
    const rng = ensemble.rng.fork('watches')

    // One watch is recursive. The seed decides which.
    await watcher.ask((client) => client.addWatch('/a', () => {}, { recursive: seed % 2 === 0 }))
    await watcher.ask((client) => client.addWatch('/', () => {}, { recursive: seed % 2 === 1 }))
    // Each reply shows a zxid. The events for all changes up to that zxid must have come before it.
    repeatRequest(watcher, (client) => client.sync('/'))
    for (const name of ['writer-1', 'writer-2'])
      repeatRequest(ensemble.session(name), (client) => writeAtRandom(client, rng))

    for (let i = 0; i < FAULT_COUNT; i++) {
      injectRandomFault(ensemble, rng)
      await ensemble.scheduler.runUntil(
        ensemble.scheduler.nowUs + FAULT_INTERVAL_US,
        () => ensemble.bugs.length > 0,
      )
    }
    await ensemble.runForSeconds(3)

    expect(ensemble.bugs).toEqual([])
    // This throws if an event is missing, superfluous, too early or out of order.
    const checkedEventCount = checkTranscript(
      transcript.connections,
      changesIn(ensemble, await ensemble.elected()),
    )
    expect(checkedEventCount).toBeGreaterThan(100)
    // The run must include a reconnect, after which the client restores its watches with `setWatches2`.
    const connectionsWithRestoredWatches = transcript.connections.filter((received) =>
      received.some(
        (one) => one.type === 'reply' && one.request?.type === 'setWatches2' && one.err === ZK_ERRORS.Ok,
      ),
    )
    expect(connectionsWithRestoredWatches.length).toBeGreaterThan(0)
  },
)
