/**
 * Carries out a plan of faults on a cluster of real processes, heals each in time, and watches for processes
 * that end unexpectedly.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { LocalCluster } from '../../launcher/local-cluster.ts'
import type { Rng } from '../../sim/kernel/rng.ts'
import type { LocalClusterAdmin } from '../../sim/local-cluster/local-operator.ts'
import { timeUs } from './clock.ts'
import {
  describeFault,
  haltsWholeCluster,
  type InjectedFault,
  type PlannedFault,
  type TortureFaultTarget,
} from './faults.ts'
import { type UndoFault, undoAll } from './network.ts'
import type { Testbed } from './testbed.ts'

interface NemesisOptions {
  readonly cluster: LocalCluster
  readonly testbed: Pick<Testbed, 'network' | 'disks' | 'bootIds'>
  readonly operator: LocalClusterAdmin
  readonly rng: Rng
  readonly say: (text: string) => void
}

/** Interval of the check for crashed processes. It also limits how often a process is restarted. */
const WATCH_MS = 500
const MOVE_BEGINS_MS_MAX = 3000
const UP_MS_MAX = 20_000

export class TortureNemesis {
  readonly #options: NemesisOptions
  readonly #inflicted: InjectedFault[] = []
  readonly #stumbles: string[] = []
  /** Processes that a fault currently affects. */
  readonly #busy = new Set<string>()
  readonly #active = new Set<Promise<unknown>>()
  /** Errors from starting or healing a fault. They are caused by the machine, not by the cluster. */
  readonly #failures: unknown[] = []
  readonly #metFullDisks = new Set<string>()
  #watch: NodeJS.Timeout | null = null
  #skipped = 0
  #cuts = 0

  constructor(options: NemesisOptions) {
    this.#options = options
  }

  get inflicted(): readonly InjectedFault[] {
    return this.#inflicted
  }

  /** Processes that ended although no fault had killed them. */
  get stumbles(): readonly string[] {
    return this.#stumbles
  }

  /** Processes whose disk was full once. */
  get metFullDisks(): ReadonlySet<string> {
    return this.#metFullDisks
  }

  /** Number of faults that found no target. */
  get skipped(): number {
    return this.#skipped
  }

  /**
   * Injects the faults of the plan, and resolves when all are healed. After a fault that stops many
   * processes, the next fault waits until they are up again. Otherwise, on a busy machine, the processes
   * would spend the whole run restarting. Faults that no longer fit into the duration are left out.
   *
   * @throws AbortError
   */
  async run(plan: readonly PlannedFault[], durationMs: number, signal: AbortSignal): Promise<void> {
    let began = performance.now()
    const endsAt = began + durationMs
    this.#watch = setInterval(() => this.#lookForStumbles(), WATCH_MS)
    try {
      for (const fault of plan) {
        await sleep(Math.max(0, fault.atMs - (performance.now() - began)), undefined, { signal })
        if (performance.now() + fault.lastsMs > endsAt) break
        if (haltsWholeCluster(fault)) await Promise.all(this.#active)
        const suffering = this.#suffer(fault, signal).catch((error: unknown) => this.#failures.push(error))
        this.#active.add(suffering)
        suffering.then(() => this.#active.delete(suffering))
        if (haltsWholeCluster(fault)) {
          await suffering
          began += await this.#untilUp(signal)
        }
        if (this.#failures.length > 0) break
      }
    } finally {
      // Wait even after an interruption, so that no fault is left active.
      await Promise.all(this.#active)
      clearInterval(this.#watch)
    }
    if (this.#failures.length > 0) throw this.#failures[0]
    this.#lookForStumbles()
  }

  /**
   * Waits until every process answers at its http listener, but not for ever. @returns the time that took, in
   * ms.
   */
  async #untilUp(signal: AbortSignal): Promise<number> {
    const { cluster } = this.#options
    const began = performance.now()
    const isUp = async () => {
      const servers = await Promise.all(cluster.servers.map(({ name }) => cluster.serverStatus(name)))
      const coordinators = await Promise.all(
        cluster.coordinators.map(({ name }) => cluster.coordinatorStatus(name)),
      )
      return [...servers, ...coordinators].every((status) => status !== null)
    }
    while (performance.now() - began < UP_MS_MAX && !(await isUp())) await sleep(100, undefined, { signal })
    return performance.now() - began
  }

  async #suffer(fault: PlannedFault, signal: AbortSignal): Promise<void> {
    const { say } = this.#options
    const victims = (await this.#victims(fault.target)).filter((name) => !this.#busy.has(name))
    if (victims.length === 0) {
      this.#skipped++
      return
    }
    for (const name of victims) this.#busy.add(name)
    const what = describeFault(fault, victims)
    const fromUs = timeUs()
    say(what)
    const heal = await this.#inflict(fault, victims)
    try {
      await sleep(fault.lastsMs, undefined, { signal })
    } finally {
      await heal()
      for (const name of victims) this.#busy.delete(name)
      this.#inflicted.push({ kind: fault.kind, what, fromUs, toUs: timeUs() })
    }
  }

  #inflict(fault: PlannedFault, victims: readonly string[]): Promise<UndoFault> {
    const { cluster, operator } = this.#options
    const { replication = 3, chains = 1 } = cluster.options
    const { target } = fault
    switch (fault.kind) {
      case 'kill':
        return this.#kill(victims)
      case 'pause':
        return this.#pause(victims)
      case 'partition':
        return this.#cutOff(victims, fault.cut ?? { side: 'everyone', way: 'both' })
      case 'slow':
        return this.#slow(victims)
      case 'disk-full':
        return this.#fillDisks(victims)
      case 'power-cut':
        return this.#cutPower(victims)
      case 'scale':
        return this.#order(
          operator.scaleReplicas(target.type === 'chains' ? target.replicas : replication),
          () => operator.scaleReplicas(replication),
        )
      case 'chains':
        return this.#order(operator.scaleChains(target.type === 'cluster' ? target.chains : chains))
      case 'move':
        return this.#order(this.#moveSlots())
      case 'rebalance':
        return this.#order(operator.rebalance())
      case 'kill-manager':
        return this.#killInMove(victims)
    }
  }

  #process(name: string) {
    return this.#options.cluster.process(name)
  }

  async #kill(victims: readonly string[]): Promise<UndoFault> {
    await Promise.all(victims.map((name) => this.#process(name).kill()))
    return async () => {
      for (const name of victims) this.#process(name).start()
    }
  }

  async #pause(victims: readonly string[]): Promise<UndoFault> {
    for (const name of victims) this.#process(name).signal('SIGSTOP')
    return async () => {
      for (const name of victims) this.#process(name).signal('SIGCONT')
    }
  }

  async #cutOff(
    victims: readonly string[],
    { side, way }: NonNullable<PlannedFault['cut']>,
  ): Promise<UndoFault> {
    const { network } = this.#options.testbed
    const heals: UndoFault[] = []
    for (const victim of victims)
      if (network !== null) heals.push(await network.cutOff(victim, this.#othersOf(victim, side), way))
    return undoAll(heals)
  }

  #othersOf(victim: string, side: NonNullable<PlannedFault['cut']>['side']): string[] {
    const { cluster } = this.#options
    const servers = cluster.servers.map(({ name }) => name).filter((name) => name !== victim)
    const coordinators = cluster.coordinators.map(({ name }) => name).filter((name) => name !== victim)
    switch (side) {
      case 'servers':
        return servers
      case 'coordinators':
        return coordinators
      case 'peers':
        return servers.length < cluster.servers.length ? servers : coordinators
      case 'clients':
        return ['clients']
      case 'processes':
        return [...servers, ...coordinators]
      case 'everyone':
        return [...servers, ...coordinators, 'clients']
    }
  }

  async #slow(victims: readonly string[]): Promise<UndoFault> {
    const { network } = this.#options.testbed
    return undoAll(network === null ? [] : await Promise.all(victims.map((name) => network.slow(name))))
  }

  /**
   * Fills the victims' disks. A server whose write has failed leaves its chains. The returned function
   * frees the space and restarts the server, which may also have refused to start meanwhile.
   */
  async #fillDisks(victims: readonly string[]): Promise<UndoFault> {
    const { disks } = this.#options.testbed
    for (const name of victims) this.#metFullDisks.add(name)
    await Promise.all(victims.map((name) => disks.get(name)?.fill()))
    return async () => {
      for (const name of victims) {
        disks.get(name)?.free()
        await this.#process(name).kill()
        this.#process(name).start()
      }
    }
  }

  async #cutPower(victims: readonly string[]): Promise<UndoFault> {
    const { rng, testbed } = this.#options
    const { disks, bootIds } = testbed
    await Promise.all(victims.map((name) => this.#process(name).kill()))
    await Promise.all(victims.map((name) => disks.get(name)?.cutPower(rng.fork(`${name} ${this.#cuts++}`))))
    for (const name of victims) bootIds?.reboot(name)
    return async () => {
      for (const name of victims) this.#process(name).start()
    }
  }

  /**
   * Injects an operator's order, such as a slot move, as a fault. It does not wait for the order to complete,
   * because the next fault may delay it. The returned function waits for the order, and then undoes it with
   * `takeBack`.
   */
  async #order(order: Promise<unknown>, takeBack: UndoFault = async () => {}): Promise<UndoFault> {
    order.catch(() => {}) // the error is reported when the fault is healed
    return () => order.then(takeBack)
  }

  /** Moves half of a slot range to another chain. If there is only one chain, it adds one. */
  async #moveSlots(): Promise<unknown> {
    const { cluster, operator, rng } = this.#options
    const owners = (await cluster.configurations()).filter(({ slots }) => slots.length > 0)
    if (owners.length < 2) return operator.scaleChains(2)
    const from = rng.pick(owners)
    const [first, last] = rng.pick(from.slots)
    const { chain: to } = rng.pick(owners.filter((config) => config !== from))
    await operator.moveSlots({ to, slots: [[Math.ceil((first + last) / 2), last]] })
  }

  async #killInMove(victims: readonly string[]): Promise<UndoFault> {
    const { cluster, say } = this.#options
    const ordered = await this.#order(this.#moveSlots())
    const isMoving = async () => (await cluster.configurations()).some(({ moving }) => moving !== undefined)
    const endMs = performance.now() + MOVE_BEGINS_MS_MAX
    while (performance.now() < endMs && !(await isMoving())) await sleep(1)
    const restart = await this.#kill(victims)
    say(
      (await isMoving())
        ? 'the manager has died in the middle of a move'
        : 'the manager has died between two moves',
    )
    return undoAll([restart, ordered])
  }

  async #victims(target: TortureFaultTarget): Promise<string[]> {
    const { cluster, rng } = this.#options
    const servers = cluster.servers.map(({ name }) => name)
    const coordinators = cluster.coordinators.map(({ name }) => name)
    switch (target.type) {
      case 'member': {
        const configs = await cluster.configurations()
        // If the planned chain has been removed, use another one.
        const config = configs.find(({ chain }) => chain === `c${target.chain}`) ?? configs.at(-1)
        const members = config?.members.map(({ server }) => server) ?? []
        const found = { head: members[0], middle: members[1], tail: members.at(-1) }[target.position]
        return [found ?? rng.pick(servers)]
      }
      case 'server':
        return servers.slice(target.index, target.index + 1)
      case 'leader':
        return [(await cluster.leader()) ?? rng.pick(coordinators)]
      case 'coordinator':
        return coordinators.slice(target.index, target.index + 1)
      case 'all-servers':
        return servers
      case 'all-coordinators':
        return coordinators
      case 'everything':
        return [...coordinators, ...servers]
      case 'chains':
        return ['every chain']
      case 'manager':
        return [(await cluster.manager()) ?? rng.pick(coordinators)]
      case 'cluster':
      case 'slots':
      case 'members':
        return [target.type]
    }
  }

  /** Finds processes that exited because of a bug (status 70). Keeps their output and restarts them. */
  #lookForStumbles(): void {
    for (const process of this.#options.cluster.processes) {
      if (process.isRunning || this.#busy.has(process.name)) continue
      const text = `${process.name} ended unasked: ${process.output.trimEnd().split('\n').at(-1) ?? ''}`
      if (!this.#stumbles.includes(text)) {
        this.#stumbles.push(text)
        this.#options.say(text)
      }
      process.start()
    }
  }
}
