/**
 * Runs the faults of the torture in rounds. A round has one fault, or two at once. It ends when the cluster
 * is back at full strength, and every client works again.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { HistoryRecorder } from '../../workbench/sim/client/history-recorder.ts'
import type { Rng } from '../../workbench/sim/kernel/rng.ts'
import { timeUs } from './clock.ts'
import { READING_DRIVERS } from './drivers.ts'
import type { InjectedFault } from './fault-impact.ts'
import { isRead } from './fault-impact.ts'
import { type Machine, untilFullStrength } from './machine.ts'
import {
  type FaultContext,
  type FaultTargets,
  MACHINE_FAULTS,
  type MachineFaultKind,
} from './machine-faults.ts'
import { type UndoFault, undoAll } from './network.ts'
import type { QuietClients } from './quiet-clients.ts'
import type { TortureTalk } from './run-torture.ts'

/** Share of the rounds that have two faults. */
const TWO_FAULTS_SHARE = 0.35
/** Share of the kills, pauses and power cuts that hit all machines, where the round allows it. */
const ALL_MACHINES_SHARE = 0.4
const LASTS_MS = [300, 20_000] as const
const SECOND_BEGINS_MS_MAX = 3000

/** Matches a fatal log line, or a line of a stack trace. */
const BUG = /^(\{"level":60.*| +at .*)$/m
const DAMAGE = /^.*"event":"damaged".*$/m
const COORDINATOR_DAMAGE = /^.*This node replaces its coordinator.*$/m
const COORDINATOR_ENDED = /^.*the coordinator exited.*$/m

interface RoundsOptions {
  readonly targets: FaultTargets
  readonly history: HistoryRecorder
  /** Returns how many clients of the history must work after a round. */
  clientCount(): number
  readonly quiet: QuietClients
  readonly rng: Rng
  readonly talk: TortureTalk
}

interface Planned {
  readonly kind: MachineFaultKind
  readonly victims: FaultContext['victims']
}

export class Rounds {
  readonly inflicted: InjectedFault[] = []
  /** The time of each round from the end of its faults to full strength. */
  readonly recoveriesMs: number[] = []
  readonly problems: string[] = []
  /** The machines that the next rounds upgrade, one after the other. */
  toUpgrade: Machine[] = []
  /** A machine whose node no fault may restart. */
  steady: Machine | null = null
  readonly #options: RoundsOptions
  #kinds: readonly MachineFaultKind[] = []
  /** Every kind occurs once before any occurs twice. */
  #deck: MachineFaultKind[] = []

  constructor(options: RoundsOptions) {
    this.#options = options
  }

  /** Sets the faults that are drawn at random from now on. */
  drawFrom(kinds: readonly MachineFaultKind[]): void {
    this.#kinds = kinds
    this.#deck = []
  }

  /** @throws if a fault cannot be carried out, or if the cluster or a client does not recover. */
  async runOne(): Promise<void> {
    const { targets, rng, talk } = this.#options
    const plan = this.#plan()
    const untouched = targets.cluster.nodes.filter(
      (machine) => !plan.some(({ kind, victims }) => hitsMachine(kind) && victims.includes(machine)),
    )
    const undos: UndoFault[] = []
    const shared = {
      ...targets,
      rng,
      steady: this.steady,
      bystander: rng.pick(untouched.length > 0 ? untouched : targets.cluster.nodes),
      undoLater: (undo: UndoFault) => void undos.push(undo),
      operate: <Result>(action: () => Promise<Result>) =>
        plan.length === 1 ? action() : targets.cluster.repeat(action),
    }
    const ends = await Promise.allSettled(
      plan.map(async ({ kind, victims }, index) => {
        const lastsMs = rng.scale(...LASTS_MS)
        const last = () => sleep(lastsMs, undefined, { signal: talk.signal })
        await sleep(index * rng.below(SECOND_BEGINS_MS_MAX))
        const names = hitsMachine(kind) ? ` of ${victims.map(({ label }) => label).join(', ')}` : ''
        const what = `${index > 0 ? '  and ' : ''}${kind}${names}`
        talk.say(what)
        const fromUs = timeUs()
        await MACHINE_FAULTS[kind].run({ ...shared, victims, last })
        this.inflicted.push({ kind, what, fromUs, toUs: timeUs() })
      }),
    )
    for (const end of ends) if (end.status === 'rejected') throw end.reason
    const healedMs = performance.now()
    const elapsed = () => `${((performance.now() - healedMs) / 1000).toFixed(1)} s`
    await untilFullStrength(targets.cluster)
    const untilHealthy = elapsed()
    await this.#untilClientsWork()
    this.recoveriesMs.push(performance.now() - healedMs)
    talk.say(`    recovered after ${elapsed()}; the cluster was healthy after ${untilHealthy}`)
    await undoAll(undos)()
    this.#readLogs(plan)
  }

  #plan(): Planned[] {
    const { targets, rng } = this.#options
    const machines = targets.cluster.nodes
    const upgraded = this.toUpgrade.shift()
    const kinds = [upgraded === undefined ? this.#drawKind() : 'upgrade']
    if (rng.chance(TWO_FAULTS_SHARE)) {
      // The files of at most one machine are damaged or lost at a time.
      const mayJoin = (kind: MachineFaultKind) =>
        kinds.every(
          (first) =>
            kind !== first && !isAlone(kind) && !isAlone(first) && !(harmsFiles(kind) && harmsFiles(first)),
        )
      const seconds = this.#kinds.filter(mayJoin)
      if (seconds.length > 0) kinds.push(rng.pick(seconds))
    }
    const taken = new Set<Machine>()
    return kinds.map((kind): Planned => {
      const { hits, harms } = MACHINE_FAULTS[kind]
      const allowed = machines.filter(
        (one) => !taken.has(one) && (harms === 'nothing' || one !== this.steady),
      )
      const victim = kind === 'upgrade' && upgraded !== undefined ? upgraded : rng.pick(allowed)
      if (hitsMachine(kind)) taken.add(victim)
      const mayHitAll =
        hits === 'one-or-all' && allowed.length === machines.length && kinds.filter(hitsMachine).length === 1
      const others =
        mayHitAll && rng.chance(ALL_MACHINES_SHARE) ? allowed.filter((one) => one !== victim) : []
      return { kind, victims: [victim, ...others] }
    })
  }

  #drawKind(): MachineFaultKind {
    if (this.#deck.length === 0) this.#deck = this.#options.rng.shuffled(this.#kinds)
    return this.#deck.pop() ?? 'upgrade'
  }

  async #untilClientsWork(): Promise<void> {
    const { targets, history, clientCount, quiet } = this.#options
    const from = history.events.length
    await quiet.untilAllAnswered()
    await targets.cluster.repeat(async () => {
      const begun = new Map<number, string>()
      const working = new Set<string | undefined>()
      for (const event of history.events.slice(from)) {
        if (event.type === 'invoke' && (!isRead(event) || event.process in READING_DRIVERS))
          begun.set(event.op, event.process.replace(/\/.*/, ''))
        if (event.type === 'ok' && begun.has(event.op)) working.add(begun.get(event.op))
      }
      if (working.size < clientCount())
        throw new Error(`only these clients work again: ${[...working].join(', ')}`)
    })
  }

  /** Looks for log lines that the faults of the round do not explain. */
  #readLogs(plan: readonly Planned[]): void {
    const { targets, talk } = this.#options
    for (const machine of targets.cluster.nodes) {
      const had = (...wanted: MachineFaultKind[]) =>
        plan.some(
          ({ kind, victims }) => wanted.includes(kind) && (victims.includes(machine) || !hitsMachine(kind)),
        )
      const log = machine.takeLog()
      const hasLostCoordinator = had('damaged-coordinator', 'emptied-coordinator')
      const signs = [
        BUG,
        ...(hasLostCoordinator ? [] : [COORDINATOR_DAMAGE]),
        ...(had('flipped-bit') ? [] : [DAMAGE]),
        // A coordinator that replaces a lost one exits while the others have no majority. Its node retries.
        ...(hasLostCoordinator || had('disk-full', 'kill-coordinator', 'kill-manager')
          ? []
          : [COORDINATOR_ENDED]),
      ]
      for (const line of signs.flatMap((sign) => sign.exec(log)?.[0] ?? [])) {
        this.problems.push(`${machine.label} has logged: ${line.slice(0, 500)}`)
        talk.say(`PROBLEM: ${this.problems.at(-1)}`)
      }
    }
  }
}

const hitsMachine = (kind: MachineFaultKind) => MACHINE_FAULTS[kind].hits !== 'none'
const harmsFiles = (kind: MachineFaultKind) => MACHINE_FAULTS[kind].harms === 'files'
const isAlone = (kind: MachineFaultKind) => MACHINE_FAULTS[kind].isAlone === true
