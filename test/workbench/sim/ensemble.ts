import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import type { ZnodeTree } from '../../../coordinator/znodes/tree.ts'
import { openSimCoordinatorSession } from '../../../workbench/sim/control/sim-session.ts'
import {
  SimCoordinator,
  type SimCoordinatorOptions,
} from '../../../workbench/sim/coordinator/sim-coordinator.ts'
import type { SimProcess } from '../../../workbench/sim/kernel/process.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { HashedEventTrace } from '../../../workbench/sim/kernel/trace.ts'
import { SimWorld } from '../../../workbench/sim/kernel/world.ts'
import { RaftInvariantObserver } from '../../../workbench/sim/observer/raft-observer.ts'

interface EnsembleOptions extends Partial<SimCoordinatorOptions> {
  /** Number of members. Default: 3. */
  readonly size?: number
  /** Further coordinators that run, and wait until they are added. */
  readonly spares?: number
  /** Coordinators that are not started. */
  readonly absent?: readonly string[]
  /** Whether to record the trace in `lines`. Default: false. */
  readonly verbose?: boolean
}

const namesOf = (from: number, count: number) =>
  Array.from({ length: count }, (_, n) => `coordinator-${from + n}`)

/**
 * Simulated coordinators, spare ones that may join, and real client sessions. Raft's five properties are
 * checked after each step.
 */
export class Ensemble extends SimWorld {
  readonly lines: string[]
  readonly coordinators = new Map<string, SimCoordinator>()
  /** Names of all coordinators, whether they belong to the ensemble or not. */
  readonly members: readonly string[]
  readonly #observer: RaftInvariantObserver

  constructor(seed: number, options: EnsembleOptions = {}) {
    const { size = 3, spares = 0, absent = [], verbose = false, ...own } = options
    const lines: string[] = []
    const trace = new HashedEventTrace(
      verbose ? (atUs, who, what) => lines.push(`${atUs} ${who} ${what}`) : null,
    )
    super({ rng: new Rng(seed), trace })
    this.lines = lines
    const [first, joining] = [namesOf(1, size), namesOf(size + 1, spares)]
    this.members = [...first, ...joining]
    for (const name of this.members) {
      const joins = joining.includes(name)
      const coordinator = new SimCoordinator({
        ...own,
        ...(joins ? { settings: { ...own.settings, joins } } : {}),
        process: this.addProcess(name),
        network: this.network,
        members: joins ? [name] : first,
      })
      this.coordinators.set(name, coordinator)
    }
    this.#observer = new RaftInvariantObserver({ coordinators: [...this.coordinators.values()], servers: [] })
    for (const name of this.members) if (!absent.includes(name)) this.at(name).start()
  }

  protected override afterAction(process: SimProcess): void {
    const coordinator = this.coordinators.get(process.name)
    if (coordinator === undefined) return
    try {
      this.#observer.checkAfterEvent(coordinator)
    } catch (error) {
      this.onBug(process, error)
    }
  }

  at(name: string): SimCoordinator {
    const coordinator = this.coordinators.get(name)
    if (coordinator === undefined) throw new RangeError(name)
    return coordinator
  }

  /** Stops a coordinator, and starts it with an empty directory. */
  empty(name: string): void {
    this.processOf(name).crash()
    this.at(name).wipe()
    this.#observer.onWiped(name)
    this.at(name).start()
  }

  processOf(name: string): SimProcess {
    const process = this.process(name)
    if (process === null) throw new RangeError(name)
    return process
  }

  /** The trees of all members that run. */
  get trees(): ZnodeTree[] {
    return [...this.coordinators.values()].flatMap(({ member }) => member?.tree ?? [])
  }

  /** Runs until the condition holds, for at most one simulated minute. */
  async waitUntil(what: string, holds: () => boolean): Promise<void> {
    await this.scheduler.runUntil(this.scheduler.nowUs + 60e6, holds)
    if (!holds()) throw new Error(`timed out waiting for: ${what}`)
  }

  /** The leader of the newest term among the serving members. */
  leader(): string | null {
    const leaders = this.members.filter((name) => this.at(name).member?.raft.role.type === 'leader')
    const termOf = (name: string) => this.at(name).member?.raft.term ?? 0
    return leaders.sort((a, b) => termOf(b) - termOf(a))[0] ?? null
  }

  async elected(): Promise<string> {
    await this.waitUntil('a leader', () => {
      const leader = this.leader()
      return leader !== null && this.at(leader).member?.isServing === true
    })
    const leader = this.leader()
    if (leader === null) throw new Error('the elected leader has already lost its leadership')
    return leader
  }

  session(
    name: string,
    options: { readonly at?: readonly string[]; readonly timeoutMs?: number } = {},
  ): Session {
    const process = this.addProcess(name)
    let client: CoordinatorClient | null = null
    process.start(() => {
      client = openSimCoordinatorSession(
        { process, network: this.network },
        { servers: options.at ?? this.members, sessionTimeoutMs: options.timeoutMs ?? 4_000 },
      )
    })
    if (client === null) throw new Error(`${name} did not start`)
    return new Session(this, process, client)
  }
}

/** A client through which a test makes one request at a time. */
export class Session {
  readonly process: SimProcess
  readonly client: CoordinatorClient
  readonly #ensemble: Ensemble

  constructor(ensemble: Ensemble, process: SimProcess, client: CoordinatorClient) {
    this.#ensemble = ensemble
    this.process = process
    this.client = client
  }

  /** Starts `work` in the client's process a moment from now. `onEnd` gets its result or error. */
  begin<T>(work: () => Promise<T>, onEnd: (end: { value: T } | { error: unknown }) => void): void {
    this.#ensemble.scheduler.after(0, () =>
      this.process.run(() => {
        this.#ensemble.scheduler.expectPromises()
        work().then(
          (value) => onEnd({ value }),
          (error: unknown) => onEnd({ error }),
        )
      }),
    )
  }

  /** Runs `work` in the client's process, and waits for its result. */
  async ask<T>(work: (client: CoordinatorClient) => Promise<T>): Promise<T> {
    const ends: ({ value: T } | { error: unknown })[] = []
    this.begin(
      () => work(this.client),
      (end) => ends.push(end),
    )
    await this.#ensemble.waitUntil('an answer', () => ends.length > 0)
    const [end] = ends
    if (end === undefined || 'error' in end) throw end?.error
    return end.value
  }
}
