import type { CoordinatorError } from '../../../client/coordinator/errors.ts'
import { countChangedVoters } from '../../../coordinator/raft/membership.ts'
import type { RaftNodeState } from '../../../coordinator/raft/state.ts'
import type { SimCoordinatorOptions } from '../../../workbench/sim/coordinator/sim-coordinator.ts'
import type { Rng } from '../../../workbench/sim/kernel/rng.ts'
import type { MessageFaultRates } from '../../../workbench/sim/kernel/transport.ts'
import { Ensemble, type Session } from './ensemble.ts'

const CLIENTS = 3
const PACE_MS = 30
const EVENT_US = 10_000
const PEACE: MessageFaultRates = { lose: 0, duplicate: 0, late: 0, lateUs: 0 }

/** The answers that clients received for their writes. */
interface Outcomes {
  readonly acknowledged: Set<string>
  /** Writes that were sent and not definitely refused. */
  readonly asked: Set<string>
}

/**
 * Injects faults for a given time, and then heals everything. Meanwhile clients create znodes with unique
 * names.
 *
 * @throws if the ensemble does not recover, or has lost, invented or reordered a write.
 */
export async function chaos(options: {
  readonly seed: number
  readonly seconds: number
  readonly coordinator?: Partial<SimCoordinatorOptions>
  /** Number of additional coordinators. Members are added, removed and replaced all the time. */
  readonly spares?: number
  /** The model of a bad network, which applies until the faults end. */
  readonly messageFaults?: MessageFaultRates
  readonly verbose?: boolean
}): Promise<{
  readonly hash: string
  readonly acknowledged: number
  /** Number of configurations that appeared in any member's log. */
  readonly changes: number
  readonly ensemble: Ensemble
}> {
  const { seed, seconds } = options
  const messageFaults = { ...PEACE, ...options.messageFaults }
  const ensemble = new Ensemble(seed, {
    messageFaults: options.messageFaults === undefined ? null : messageFaults,
    settings: {
      snapshotEntries: 60,
      reconfigTimeoutMs: 2_000,
      raftLimits: { retainedEntriesMax: 30, snapshotChunkBytesMax: 1_000 },
    },
    ...options.coordinator,
    verbose: options.verbose ?? false,
    spares: options.spares ?? 0,
  })
  const outcomes: Outcomes = { acknowledged: new Set(), asked: new Set() }
  const observer = new Observer(ensemble)
  const sessions = Array.from({ length: CLIENTS }, (_, n) => ensemble.session(`client-${n + 1}`))
  for (const session of sessions) keepCreating(session, outcomes)
  const change = { ends: false }
  if (options.spares) keepChanging(ensemble, change)
  const rng = ensemble.rng.fork('faults')
  const untilUs = seconds * 1_000_000
  const calm = options.spares ? 6 : 1 // a membership change needs some time without faults
  while (ensemble.scheduler.nowUs < untilUs) {
    await observer.run(ensemble.scheduler.nowUs + calm * rng.scale(EVENT_US, 100 * EVENT_US))
    disturb(ensemble, rng)
  }
  change.ends = true
  heal(ensemble)
  Object.assign(messageFaults, PEACE)
  await observer.run(ensemble.scheduler.nowUs + 10_000_000)
  const before = outcomes.acknowledged.size
  await observer.run(ensemble.scheduler.nowUs + 2_000_000)
  if (outcomes.acknowledged.size === before) throw new Error('nothing moves after the faults')
  for (const { process } of sessions) process.crash('done')
  await observer.run(ensemble.scheduler.nowUs + 10_000_000)
  examine(ensemble, outcomes)
  return {
    hash: ensemble.trace.hash,
    acknowledged: outcomes.acknowledged.size,
    changes: observer.configurations,
    ensemble,
  }
}

function keepCreating(session: Session, outcomes: Outcomes): void {
  let count = 0
  const next = () => {
    const path = `/${session.process.name}-${String(count).padStart(6, '0')}`
    count += 1
    outcomes.asked.add(path)
    session.begin(
      () => session.client.create(path, 'x'),
      (end) => {
        if ('value' in end) outcomes.acknowledged.add(path)
        else if ((end.error as CoordinatorError).outcome === 'definite') outcomes.asked.delete(path)
        if (session.client.state === 'expired') session.client.renew()
        session.process.timers.after(PACE_MS, next)
      },
    )
  }
  next()
}

/** An operator adds and removes members, often both at once. */
function keepChanging(ensemble: Ensemble, change: { ends: boolean }): void {
  const operator = ensemble.session('127.0.0.1')
  const rng = ensemble.rng.fork('operator')
  const next = () => {
    if (change.ends) return
    const numbers = ensemble.members.map((_, n) => n + 1)
    const [joining, leaving] = [rng.pick(numbers), rng.pick(numbers)]
    const row = `server.${joining}=coordinator-${joining}:1:1${rng.chance(0.1) ? ':observer' : ''};coordinator-${joining}:1`
    const kind = rng.below(3)
    operator.begin(
      () =>
        operator.client.reconfig({
          joining: kind === 0 || joining === leaving ? '' : row,
          leaving: kind === 1 ? '' : String(leaving),
        }),
      () => {
        if (operator.client.state === 'expired') operator.client.renew()
        operator.process.timers.after(PACE_MS * 10, next)
      },
    )
  }
  next()
}

function disturb(ensemble: Ensemble, rng: Rng): void {
  const name = rng.pick(ensemble.members)
  const other = rng.pick([...ensemble.processes.keys()])
  const process = ensemble.processOf(name)
  const coordinator = ensemble.at(name)
  switch (rng.below(12)) {
    case 0:
      if (process.alive) process.crash()
      return
    case 1:
    case 2:
      if (!process.alive) coordinator.start()
      return
    case 3:
      return ensemble.network.cut(name, other)
    case 4:
      return ensemble.isolate(name)
    case 5:
      return ensemble.heal()
    case 6:
      return process.paused ? process.resume() : process.pause()
    case 7:
      coordinator.disk.slowness = rng.pick([1, 20, 100])
      return
    case 8:
      return ensemble.network.break(name, other)
    case 9:
      return process.slowDown(rng.pick([0, 0, 500]))
    case 10:
      return process.setClockRate(rng.pick([0.9, 1, 1.1]))
    default:
      // All members crash at once.
      for (const each of ensemble.members) ensemble.processOf(each).crash('power cut')
      return
  }
}

function heal(ensemble: Ensemble): void {
  ensemble.heal()
  for (const name of ensemble.members) {
    for (const other of ensemble.processes.keys()) ensemble.network.break(name, other)
    const process = ensemble.processOf(name)
    process.resume()
    process.slowDown(0)
    ensemble.at(name).disk.slowness = 1
    if (!process.alive) ensemble.at(name).start()
  }
}

/**
 * Counts the ensemble's membership configurations, and checks that each differs from its predecessor by at
 * most one voter. `Ensemble` checks the other invariants.
 */
class Observer {
  readonly #ensemble: Ensemble
  readonly #configurations = new Set<string>()

  constructor(ensemble: Ensemble) {
    this.#ensemble = ensemble
  }

  get configurations(): number {
    return this.#configurations.size
  }

  async run(untilUs: number): Promise<void> {
    const { scheduler, bugs, coordinators } = this.#ensemble
    await scheduler.runUntil(untilUs, () => {
      for (const { member } of coordinators.values()) if (member !== null) this.#note(member.raft)
      return bugs.length > 0
    })
    const [bug] = bugs
    if (bug !== undefined) throw new Error(`bug in ${bug.process}`, { cause: bug.error })
  }

  /** Checks that consecutive configurations differ by at most one voter (Raft thesis §4.1). */
  #note({ memberships }: RaftNodeState): void {
    const newest = memberships.at(-1)
    if (newest === undefined) return
    const known = `${newest.index} ${newest.members.map(({ id, voter }) => id + voter).join()}`
    if (this.#configurations.has(known)) return
    this.#configurations.add(known)
    const before = memberships.at(-2)
    if (before !== undefined && countChangedVoters(before, newest.members) > 1)
      throw new Error(`more than one voter changes with entry ${newest.index}`)
  }
}

function examine(ensemble: Ensemble, { acknowledged, asked }: Outcomes): void {
  const leader = ensemble.at(ensemble.leader() ?? '').member
  const belongs = new Set<string>(leader?.raft.memberships.at(-1)?.members.map(({ id }) => id))
  const trees = ensemble.members
    .filter((name) => belongs.has(name))
    .map((name) => {
      const { member } = ensemble.at(name)
      if (member === null) throw new Error(`${name} is down`)
      return [...member.tree.nodes.keys()].filter((path) => path.startsWith('/client-')).sort()
    })
  const [tree = []] = trees
  for (const other of trees) if (other.join() !== tree.join()) throw new Error('members differ')
  const there = new Set(tree)
  for (const path of acknowledged) if (!there.has(path)) throw new Error(`${path} is lost`)
  for (const path of tree) if (!asked.has(path)) throw new Error(`${path} was refused, and is there`)
}
