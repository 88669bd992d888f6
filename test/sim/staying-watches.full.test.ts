import { expect, test } from 'vitest'
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { openCoordinatorClient } from '../../client/coordinator/session-client.ts'
import { CoordinatorStateMachine } from '../../coordinator/process/state-machine.ts'
import { asLogIndex } from '../../coordinator/raft/ids.ts'
import { createSimSessionEnvironment } from '../../sim/control/session-platform.ts'
import type { Rng } from '../../sim/kernel/rng.ts'
import { type CommittedChange, checkTranscript, WatchTranscript } from '../models/staying-watches.ts'
import { Ensemble, Session } from './ensemble.ts'

const PATHS = ['/a', '/a/b', '/a/b/c', '/ab', '/d']
const PACE_MS = 20
const FAULT_US = 1_000_000

function watcher(world: Ensemble, transcript: WatchTranscript): Session {
  const process = world.addProcess('watcher')
  let client: CoordinatorClient | null = null
  process.start(() => {
    const platform = transcript.over(createSimSessionEnvironment({ process, network: world.network }))
    client = openCoordinatorClient(
      { servers: world.members, sessionTimeoutMs: 10_000, renewExpired: true },
      platform,
    )
  })
  if (client === null) throw new Error('it did not start')
  return new Session(world, process, client)
}

/** Runs `thing` in a loop, and ignores its results and errors. */
function keepDoing(session: Session, thing: (client: CoordinatorClient) => Promise<unknown>): void {
  session.begin(
    () => thing(session.client),
    () => session.process.timers.after(PACE_MS, () => keepDoing(session, thing)),
  )
}

function write(client: CoordinatorClient, rng: Rng): Promise<unknown> {
  const path = rng.pick(PATHS)
  const draw = rng.below(4)
  if (draw < 2) return client.create(path, 'x')
  return draw === 2 ? client.setData(path, 'y') : client.delete(path)
}

/**
 * Breaks the watching client's connection, and sometimes also takes down the coordinator that it was
 * connected to.
 */
function disturb(world: Ensemble, rng: Rng): void {
  const name = rng.pick(world.members)
  const process = world.processOf(name)
  switch (rng.below(4)) {
    case 0:
      if (process.alive) process.crash()
      break
    case 1:
      world.isolate(name)
      break
    default:
      for (const each of world.members) world.network.break('watcher', each)
  }
  world.scheduler.after(FAULT_US / 2, () => {
    world.heal()
    for (const each of world.members) if (!world.processOf(each).alive) world.at(each).start()
  })
}

/** Returns all changes in the leader's log. The log is complete, because it was never compacted. */
function changesIn(world: Ensemble, leader: string): CommittedChange[] {
  const { member } = world.at(leader)
  if (member === null) throw new Error('gone')
  const machine = new CoordinatorStateMachine()
  const { log, commit } = member.raft
  return log.slice(asLogIndex(1), commit).flatMap((entry) => {
    const { result } = machine.apply(entry)
    return result.changes.map(({ type, path }) => ({ type, path, zxid: result.zxid }))
  })
}

test.each([1, 2, 3, 4])(
  'watches that stay tell everything, once, in order and in time: seed %i',
  async (seed) => {
    const world = new Ensemble(seed, { settings: { snapshotEntries: 1_000_000 } })
    await world.elected()
    const transcript = new WatchTranscript()
    const session = watcher(world, transcript)
    const rng = world.rng.fork('watches')
    await session.ask((client) => client.addWatch('/a', () => {}, { recursive: seed % 2 === 0 }))
    await session.ask((client) => client.addWatch('/', () => {}, { recursive: seed % 2 === 1 }))
    keepDoing(session, (client) => client.sync('/'))
    for (const name of ['writer-1', 'writer-2'])
      keepDoing(world.session(name), (client) => write(client, rng))
    for (let faults = 8; faults > 0; faults -= 1) {
      disturb(world, rng)
      await world.scheduler.runUntil(world.scheduler.nowUs + FAULT_US, () => world.bugs.length > 0)
    }
    await world.seconds(3)
    expect(world.bugs).toEqual([])
    const checked = checkTranscript(transcript.connections, changesIn(world, await world.elected()))
    expect(checked).toBeGreaterThan(100)
    const setAgain = transcript.connections.filter((heard) =>
      heard.some((one) => one.type === 'reply' && one.request?.type === 'setWatches2' && one.err === 0),
    )
    expect(setAgain.length).toBeGreaterThan(0)
  },
)
