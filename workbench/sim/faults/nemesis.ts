import { servingMembers, toServerIds } from '../../../protocol/chain-config.ts'
import { unreachable } from '../../../protocol/invariants.ts'
import { LEASE_MS_MAX } from '../../../protocol/leases.ts'
import type { TimerHandle } from '../../../protocol/timers.ts'
import type { ClusterFaults } from '../cluster-faults.ts'
import { Rng } from '../kernel/rng.ts'
import { DamagedRows } from './damaged-rows.ts'
import { FAULTS_ALLOWED_AFTER_OLD_RESTORE } from './kinds.ts'
import { bothWays } from './link-faults.ts'
import { type CopyOfFiles, loseFiles } from './lost-files.ts'
import { NetworkFaultInjector } from './network-faults.ts'
import { type OldLeaderFault, OldLeaderScenario } from './old-leader.ts'
import {
  describeScheduledFault,
  type Fault,
  type FaultPlan,
  type FaultTargetSelector,
  guaranteesUnderFaultPlan,
  type ScheduledFault,
} from './plan.ts'
import type { ResetFault } from './reset.ts'
import type { ScenarioTools } from './set-back-node.ts'
import {
  findChainHeadsOfSlotMove,
  isDiskLossTolerable,
  mayRestoreStaleBackup,
  resolveFaultTarget,
} from './targets.ts'

/** Interval at which the simulated operator checks whether an old backup may be restored. */
const OPERATOR_POLL_MS = 200
/** Poll interval of a fault that waits for a brief state, such as an open version query or a rotation. */
const FAST_POLL_MS = 0.5
/** Poll interval of a fault that waits for a longer state: a slot move or the transfer of a snapshot. */
const SLOW_POLL_MS = 10
/** A fault that waits for a role, or for a stage of a slot move, is skipped after this time. */
const ROLE_WITHIN_MS = 2_000
/** Snapshots are rare, so a fault waits longer for the sender or receiver of one. */
const COPIER_WITHIN_MS = 15_000
/** A disk fills in this many steps. Its free space begins at `FILL_FROM_RESERVES` times its reserve. */
const FILL_STEPS = 10
const FILL_FROM_RESERVES = 3
/** Interval at which the use of the disks' reserves is checked while a disk fills. */
const RESERVE_CHECK_MS = 100
/** How long a process stays down if it crashes during a rotation. */
const ROTATION_CRASH_DOWN_MS = 500

/**
 * The fault injector. It applies the faults of a plan to a cluster at the planned times, and `heal` ends them
 * all. Every fault is one line of the trace. Faults may overlap: a process restarts when its last crash is
 * over, and a link recovers when its last cut has ended. A fault can be removed from the plan without a
 * change to the others. plan.ts explains the types of faults, and the roles of targets, such as `asker`.
 *
 * @example
 * const nemesis = new Nemesis(cluster, plan)
 * nemesis.begin()
 * await scheduler.runUntil(plan.durationMs * 1000)
 * nemesis.heal()
 */
export class Nemesis {
  readonly #cluster: ClusterFaults
  readonly #plan: FaultPlan
  readonly #networkFaults: NetworkFaultInjector
  readonly #damagedRows: DamagedRows
  readonly #timers = new Set<TimerHandle>()
  /** Processes that a fault has stopped, with the time at which they may start again. */
  readonly #downUntilUs = new Map<string, number>()
  /** The number of active faults of each type on each target (see `#keepActive`). */
  readonly #activeCounts = new Map<Fault['type'], Map<string, number>>()
  #isCheckingReserves = false
  /** The names of the processes whose disks are corrupt, and wait for the operator to wipe them. */
  readonly #corruptDisks = new Set<string>()
  /** Old copies of the files of each data server. A copy made at a crash may hold uncommitted entries. */
  readonly #fileCopies = new Map<string, CopyOfFiles[]>()
  #oldLeaderScenario: OldLeaderScenario | null = null
  /** The coordinator that has lost its disk. `isReplaced` is null until its replacement begins. */
  #emptiedCoordinator: { readonly name: string; isReplaced: (() => boolean) | null } | null = null
  #hasLostCoordinatorData = false
  /** Set once an old backup is restored, or about to be. From then on most kinds of faults are skipped. */
  #restoresOldBackup = false
  /** `heal` waits until this time, so that it does not cut short a reset, or the restore of an old backup. */
  #earliestHealUs = 0
  /** Counts the `harsh-raft` faults. Each replaces the one before, so only the newest may end the fault. */
  #lastHarshRaftId = 0
  #isResetting = false
  #isHealing = false

  constructor(cluster: ClusterFaults, plan: FaultPlan) {
    this.#cluster = cluster
    this.#plan = plan
    this.#networkFaults = new NetworkFaultInjector(cluster, {
      after: (ms, run) => this.#after(ms, run),
      rng: (name) => this.#rng(name),
      allProcessNames: () => this.#allProcessNames(),
    })
    this.#damagedRows = new DamagedRows(cluster)
  }

  /** Sets the clock rates from the plan, and schedules all its faults relative to now. */
  begin(): void {
    const { environment, actions: faults } = this.#plan
    for (const [name, rate] of Object.entries(environment.clockRates))
      this.#cluster.process(name)?.setClockRate(rate)
    for (const scheduled of faults) this.#after(scheduled.atMs, () => this.do(scheduled))
  }

  /** Applies one fault now, ignoring its planned time. */
  do(scheduled: ScheduledFault): void {
    if (this.#isHealing) return
    if (this.#restoresOldBackup && !FAULTS_ALLOWED_AFTER_OLD_RESTORE.includes(scheduled.kind)) return
    this.#cluster.note(describeScheduledFault(scheduled))
    const { fault } = scheduled
    if (fault.type === 'ambush' || ('target' in fault && fault.target.role === 'asker'))
      this.#applyWhenRoleExists(
        fault,
        fault.target,
        fault.target.role === 'copier' ? COPIER_WITHIN_MS : ROLE_WITHIN_MS,
      )
    else this.#apply(fault)
  }

  /** Makes the active faults last until `heal`, and cancels the faults that have not begun. */
  keepFaults(): void {
    this.#cluster.note('the faults last')
    this.#cancelTimers()
  }

  #cancelTimers(): void {
    for (const timer of this.#timers) timer.cancel()
    this.#timers.clear()
  }

  /** True once all repairs that `heal` has started are complete. */
  get isHealed(): boolean {
    const isEnsembleWhole =
      this.#emptiedCoordinator === null || this.#emptiedCoordinator.isReplaced?.() === true
    return this.#isHealing && isEnsembleWhole && this.#downUntilUs.size === 0 && this.#damagedRows.areRepaired
  }

  /**
   * Ends all faults: links work, disks have space and normal speed, processes run, and no server is drained.
   * If the plan lets clocks drift more than leases tolerate, all clocks get the rate 1. Corrupt disks are
   * wiped, and an emptied coordinator is replaced (see `isHealed`). From then on the cluster must make
   * progress. While an old backup is being restored, all this is postponed.
   */
  heal(): void {
    if (this.#isHealing) return
    const waitUs = this.#earliestHealUs - this.#cluster.scheduler.nowUs
    if (waitUs > 0) return this.#after(Math.ceil(waitUs / 1000), () => this.heal())
    this.#cluster.note('heal')
    this.#isHealing = true
    this.#damagedRows.isHealing = true
    this.#cancelTimers()
    this.#networkFaults.heal()
    this.#cluster.setRaftMessageFaults(null)
    this.#cluster.takeAddressesBack()
    // Cancel the drain (removal from the chains) of every server, not only the active drains. Coordinators
    // that were restored from an old backup may still list a drain that had already ended.
    for (const { name } of this.#cluster.view.servers) this.#cluster.undrain(name)
    this.#cluster.scale(null)
    const hasExcessDrift = this.#plan.kinds.includes('drift-beyond')
    for (const name of this.#allProcessNames()) {
      const process = this.#cluster.process(name)
      const disk = this.#cluster.disk(name)
      if (disk !== null) {
        disk.full = false
        disk.free()
        disk.slowness = 1
        disk.extraUs = 0
        disk.release()
      }
      if (this.#activeCountsOf('slow-process').has(name)) process?.slowDown(0)
      if (hasExcessDrift) process?.setClockRate(1)
      process?.unthrottle()
      process?.wake()
      process?.resume()
      if (this.#activeCountsOf('full-disk').has(name)) process?.crash('restart by the operator')
      if (process?.alive === false && !this.#corruptDisks.has(name)) this.#cluster.start(name)
    }
    this.#downUntilUs.clear()
    for (const name of [...this.#corruptDisks]) this.#wipeDisk(name)
    this.#replaceEmptied()
  }

  /** The names of all processes, in a fixed order that does not depend on the events of the run. */
  #allProcessNames(): string[] {
    const { view, clients } = this.#cluster
    return [...view.coordinators.map(({ name }) => name), ...view.servers.map(({ name }) => name), ...clients]
  }

  #after(ms: number, run: () => void): void {
    const timer = this.#cluster.scheduler.after(ms * 1000, () => {
      this.#timers.delete(timer)
      run()
    })
    this.#timers.add(timer)
  }

  /** Applies the fault as soon as some process has the role `awaited`. Gives up after `leftMs`. */
  #applyWhenRoleExists(fault: Fault, awaited: FaultTargetSelector, leftMs: number): void {
    const everyMs = awaited.role === 'mover' || awaited.role === 'copier' ? SLOW_POLL_MS : FAST_POLL_MS
    if (this.#resolve(awaited) !== null) this.#apply(fault)
    else if (leftMs > 0)
      this.#after(everyMs, () => this.#applyWhenRoleExists(fault, awaited, leftMs - everyMs))
  }

  #resolve(target: FaultTargetSelector): string | null {
    return resolveFaultTarget(this.#cluster, target)
  }

  #apply(fault: Fault): void {
    switch (fault.type) {
      case 'crash':
        return this.#crashAll(
          fault.targets.map((target) => this.#resolve(target)),
          fault.downMs,
        )
      case 'stalls':
        return this.#stalls(fault)
      case 'slow-pair':
        for (const slow of fault.slow)
          this.#applyToProcess({ type: 'slow-sync', forMs: fault.forMs, ...slow })
        return
      case 'power-cut':
        return this.#powerCut(fault)
      case 'coordinator-outage':
        return this.#coordinatorOutage(fault.downMs)
      case 'other-coordinators':
        this.#coordinatorOutage(fault.forMs)
        this.#cluster.giveAddressesAway()
        return this.#keepActive('other-coordinators', 'addresses', fault.forMs, () =>
          this.#cluster.takeAddressesBack(),
        )
      case 'coordinators-emptied':
        return this.#emptyCoordinators(fault.downMs)
      case 'coordinators-restored':
        return this.#restoreCoordinators(fault)
      case 'node-set-back':
        return this.#setBackNode(fault)
      case 'partition':
        return this.#networkFaults.partition(fault.shape, fault.forMs)
      case 'one-way':
        return this.#networkFaults.oneWay(fault)
      case 'server-cut':
        return this.#networkFaults.serverCut(fault)
      case 'forgotten-connections':
        return this.#networkFaults.forgetConnections(fault.of)
      case 'link-break':
      case 'slow-link':
      case 'narrow-link':
        return this.#networkFaults.applyToLink(fault)
      case 'harsh-raft':
        return this.#harshRaft(fault)
      case 'old-leader':
        return this.#oldLeader(fault)
      case 'add-server': {
        const name = this.#cluster.addServer()
        if (name !== null) this.#cluster.note(`adds ${name}`)
        return
      }
      case 'scale':
        this.#cluster.scale(fault.replicas)
        return this.#keepActive('scale', 'replicas', fault.forMs, () => this.#cluster.scale(null))
      case 'scale-chains':
        return this.#cluster.scaleChains(fault.chains)
      case 'balance':
        return this.#cluster.balance()
      case 'override':
        return this.#reset(fault)
      case 'lone-disk':
        return this.#loneDisk(fault)
      case 'move-slots': {
        const cancelMove = this.#cluster.moveSlots(fault)
        return this.#after(fault.forMs, cancelMove)
      }
      case 'in-move':
        return this.#applyInSlotMove(fault, ROLE_WITHIN_MS)
      case 'client-crash':
        return this.#crashAll([this.#client(fault.client)], [fault.downMs])
      case 'client-burst': {
        const client = this.#client(fault.client)
        if (client !== null) this.#cluster.burst(client, fault.requests)
        return
      }
      default:
        return this.#applyToProcess(fault)
    }
  }

  /** Applies the fault as soon as a slot move is in the fault's stage. Gives up after `leftMs`. */
  #applyInSlotMove(fault: Extract<Fault, { type: 'in-move' }>, leftMs: number): void {
    const { what, stage, forMs } = fault
    const heads = findChainHeadsOfSlotMove(this.#cluster, stage)
    if (heads === null) {
      // A handover may last only a few milliseconds, so look for it more often while slots move.
      const everyMs =
        findChainHeadsOfSlotMove(this.#cluster, 'copy') === null ? SLOW_POLL_MS : 2 * FAST_POLL_MS
      if (leftMs > 0) this.#after(everyMs, () => this.#applyInSlotMove(fault, leftMs - everyMs))
    } else if (what === 'outage') this.#coordinatorOutage(forMs)
    else if (heads[0] !== heads[1]) this.#networkFaults.cutFor(bothWays(...heads), forMs)
  }

  /** Pauses each target `times` times. The first pauses of the targets are spread evenly over one round. */
  #stalls({ targets, pauseMs, runMs, times }: Extract<Fault, { type: 'stalls' }>): void {
    const names = targets.flatMap((target) => this.#resolve(target) ?? [])
    for (const [i, name] of names.entries())
      for (let round = 0; round < times; round++)
        this.#after(Math.round((round + i / names.length) * (pauseMs + runMs)), () =>
          this.#applyToProcess({ type: 'pause', target: { role: 'process', name }, forMs: pauseMs }),
        )
  }

  /** Runs the `OldLeaderScenario`. Only one runs at a time, because it has several steps. */
  #oldLeader(fault: OldLeaderFault): void {
    if (this.#oldLeaderScenario?.isOver === false) return
    this.#oldLeaderScenario = new OldLeaderScenario(
      {
        cluster: this.#cluster,
        after: (ms, run) => this.#after(ms, run),
        cut: (links) => this.#networkFaults.linkFaults.cut(links),
        restore: (links) => this.#networkFaults.linkFaults.restore(links),
        crash: (name, downMs) => this.#crash(name, downMs),
      },
      fault,
    )
    this.#oldLeaderScenario.begin()
  }

  #client(index: number): string | null {
    return this.#resolve({ role: 'client', index })
  }

  /** Applies a fault to one process. */
  #applyToProcess(fault: Extract<Fault, { readonly target: FaultTargetSelector }>): void {
    const name = this.#resolve(fault.target)
    const process = name === null ? null : this.#cluster.process(name)
    if (name === null || process === null) return
    switch (fault.type) {
      case 'pause':
        process.pause()
        return this.#keepActive('pause', name, fault.forMs, () => process.resume())
      case 'suspend':
        process.suspend()
        return this.#keepActive('suspend', name, fault.forMs, () => process.wake())
      case 'throttle':
        process.throttle(fault.runMs, fault.everyMs)
        return this.#keepActive('throttle', name, fault.forMs, () => process.unthrottle())
      case 'vanish':
        this.#networkFaults.partition(
          { type: 'alone', target: { role: 'process', name }, clientsToo: true },
          fault.forMs,
        )
        return this.#crash(name, fault.forMs)
      case 'dead-name':
        this.#cluster.network.deadNames.add(name)
        return this.#keepActive('dead-name', name, fault.forMs, () =>
          this.#cluster.network.deadNames.delete(name),
        )
      case 'distance':
        return this.#networkFaults.distance(name, fault)
      case 'held-acks':
        return this.#networkFaults.holdAcks(name, fault)
      case 'ambush':
        return this.#after(fault.afterMs, () => this.#crash(name, fault.downMs))
      case 'slow-process':
        process.slowDown(fault.costUs)
        return this.#keepActive('slow-process', name, fault.forMs, () => process.slowDown(0))
      case 'slow-disk':
        return this.#slowDisk(name, fault)
      case 'slow-sync':
        return this.#slowSync(name, fault)
      case 'hung-disk':
        this.#cluster.disk(name)?.hang()
        return this.#keepActive('hung-disk', name, fault.forMs, () => this.#cluster.disk(name)?.release())
      case 'filling-disk':
        return this.#fillingDisk(name, fault)
      case 'full-disk':
        return this.#fullDisk(name, fault)
      case 'bit-rot':
        return this.#bitRot(name, fault.downMs)
      case 'damaged-row':
        return this.#damageRow(name, fault)
      case 'lost-files':
        return this.#lostFiles(name, fault)
      case 'clock-rate':
        return process.setClockRate(fault.rate)
      case 'wall-jump':
        // Setting a wall clock back could hide a suspension of the machine, and leases are not safe then.
        return process.skewWallClock(this.#plan.kinds.includes('suspend') ? Math.abs(fault.ms) : fault.ms)
      case 'move-head':
        return this.#moveHead(name, fault)
      case 'drain':
        if (!this.#isServer(name)) return
        this.#cluster.drain(name)
        return this.#keepActive('drain', name, fault.forMs, () => this.#cluster.undrain(name))
      case 'one-way':
      case 'server-cut':
        return // `#apply` handles these, because they affect links and not a process
      default:
        return unreachable(fault)
    }
  }

  /** Orders a new head. The optional cut and crash happen while the old head hands its position over. */
  #moveHead(name: string, { chain, cutMs: forMs, crashes }: Extract<Fault, { type: 'move-head' }>): void {
    const target = { role: 'yielder', chain } as const
    const atRotation = (then: Fault) => this.#applyWhenRoleExists(then, target, ROLE_WITHIN_MS)
    if (forMs) atRotation({ type: 'partition', shape: { type: 'alone', target, clientsToo: false }, forMs })
    if (crashes) atRotation({ type: 'crash', targets: [crashes], downMs: [ROTATION_CRASH_DOWN_MS] })
    this.#cluster.moveHead(chain, name)
  }

  /**
   * Keeps a fault active for `forMs`, and then calls `end`. If faults on the same target overlap, `end` is
   * called only when the last of them is over.
   */
  #keepActive(type: Fault['type'], name: string, forMs: number, end: () => void): void {
    const activeCounts = this.#activeCountsOf(type)
    activeCounts.set(name, (activeCounts.get(name) ?? 0) + 1)
    this.#after(forMs, () => {
      const left = (activeCounts.get(name) ?? 1) - 1
      if (left > 0) {
        activeCounts.set(name, left)
        return
      }
      activeCounts.delete(name)
      end()
    })
  }

  #activeCountsOf(type: Fault['type']): Map<string, number> {
    const counts = this.#activeCounts.get(type) ?? new Map<string, number>()
    this.#activeCounts.set(type, counts)
    return counts
  }

  // Crashes and restarts.

  #crashAll(names: readonly (string | null)[], downMs: readonly number[]): void {
    names.forEach((name, i) => {
      if (name !== null) this.#crash(name, downMs[i] ?? 0)
    })
  }

  /**
   * Coordinators lose data only once in a run, because a backup from before an earlier loss must not be
   * restored. The loss of a single coordinator's disk counts as such a loss.
   */
  get #mayLoseCoordinatorData(): boolean {
    return !this.#hasLostCoordinatorData && this.#emptiedCoordinator === null
  }

  #emptyCoordinators(downMs: number): void {
    if (!this.#mayLoseCoordinatorData) return
    this.#hasLostCoordinatorData = true
    this.#after(0, () => {
      this.#coordinatorOutage(downMs)
      this.#cluster.wipeCoordinators()
    })
  }

  /** Backs up the disks of all coordinators now, and restores that backup after `copyAgeMs` or later. */
  #restoreCoordinators({ copyAgeMs, downMs }: Extract<Fault, { type: 'coordinators-restored' }>): void {
    if (!this.#mayLoseCoordinatorData) return
    this.#hasLostCoordinatorData = true
    const restoreBackup = this.#cluster.backUpCoordinators()
    const [chain] = this.#cluster.chains
    // Drain a server, so that the chains change and the backup becomes outdated.
    if (chain !== undefined)
      this.#applyToProcess({ type: 'drain', target: { role: 'tail', chain }, forMs: copyAgeMs / 2 })
    const restoreWhenAllowed = (): void => {
      if (!mayRestoreStaleBackup(this.#cluster)) return this.#after(OPERATOR_POLL_MS, restoreWhenAllowed)
      this.#restoresOldBackup = true
      // The backup does not know the newer leases, so the operator waits until they have expired
      // (docs/internals/leases.md).
      this.#earliestHealUs = this.#cluster.scheduler.nowUs + LEASE_MS_MAX * 1000
      this.#coordinatorOutage(Math.max(downMs, LEASE_MS_MAX))
      restoreBackup()
    }
    this.#after(copyAgeMs, restoreWhenAllowed)
  }

  #setBackNode(fault: Extract<Fault, { type: 'node-set-back' }>): void {
    if (!this.#mayLoseCoordinatorData) return
    this.#hasLostCoordinatorData = true
    this.#restoresOldBackup = true
    this.#cluster.setBackNode(this.#scenarioTools, fault)
  }

  /** Only one reset runs at a time, because it has several steps. */
  #reset(fault: ResetFault): void {
    if (this.#isResetting) return
    this.#isResetting = true
    const cutOff = (name: string, forMs: number) => this.#cutOff(name, forMs)
    const onEnd = () => {
      this.#isResetting = false
    }
    this.#cluster.beginReset({ cutOff, onEnd, ...this.#scenarioTools }, fault)
  }

  /** Cuts a server off from all processes but the clients. */
  #cutOff(name: string, forMs: number): void {
    this.#networkFaults.partition(
      { type: 'alone', target: { role: 'process', name }, clientsToo: false },
      forMs,
    )
  }

  readonly #scenarioTools: ScenarioTools = {
    after: (ms, run) => this.#after(ms, run),
    crash: (name, downMs) => this.#crash(name, downMs),
    delayHealing: (ms) => {
      this.#earliestHealUs = this.#cluster.scheduler.nowUs + ms * 1000
    },
  }

  #coordinatorOutage(downMs: number): void {
    const names = this.#cluster.view.coordinators.map(({ name }) => name)
    this.#crashAll(
      names,
      names.map(() => downMs),
    )
  }

  /** Crashes a process for `downMs`. Also copies a server's files, if a `lost-files` fault may need them. */
  #crash(name: string, downMs: number): void {
    const process = this.#cluster.process(name)
    if (process === null) return
    process.crash()
    if (this.#plan.kinds.includes('lost-files')) this.#copyFiles(name)
    const untilUs = this.#cluster.scheduler.nowUs + downMs * 1000
    this.#downUntilUs.set(name, Math.max(untilUs, this.#downUntilUs.get(name) ?? 0))
    this.#after(downMs, () => this.#startIfDue(name))
  }

  #startIfDue(name: string): void {
    const untilUs = this.#downUntilUs.get(name)
    if (untilUs === undefined || untilUs > this.#cluster.scheduler.nowUs) return
    this.#downUntilUs.delete(name)
    // A returning server may catch up from the log entries that the others have retained for it. So damage
    // those entries now, when they are likely to be read.
    if (this.#plan.kinds.includes('bit-rot') && this.#rng('retained log').chance(0.5))
      for (const server of this.#cluster.view.servers)
        this.#cluster.repairableServer(server.name)?.damageRetainedLog()
    // If its log is corrupt, the process refuses to start, and stays down until its disk is wiped.
    if (this.#cluster.process(name)?.alive === false) this.#cluster.start(name)
  }

  #powerCut({ downMs, spreadMs }: Extract<Fault, { type: 'power-cut' }>): void {
    const { coordinators, servers } = this.#cluster.view
    const names = [...coordinators, ...servers].map(({ name }) => name)
    const rng = this.#rng('power-cut')
    this.#crashAll(
      names,
      names.map(() => Math.round(downMs + spreadMs * rng.fraction())),
    )
  }

  /** The rng of a fault depends only on the seed and the time, not on what other faults have drawn. */
  #rng(name: string): Rng {
    return new Rng(this.#plan.seed).fork(`${name} ${this.#cluster.scheduler.nowUs}`)
  }

  #harshRaft({ model, forMs }: Extract<Fault, { type: 'harsh-raft' }>): void {
    const faultId = ++this.#lastHarshRaftId
    this.#cluster.setRaftMessageFaults(model)
    this.#after(forMs, () => {
      if (this.#lastHarshRaftId === faultId) this.#cluster.setRaftMessageFaults(null)
    })
  }

  // Disks.

  #slowDisk(name: string, { factor, forMs }: Extract<Fault, { type: 'slow-disk' }>): void {
    const disk = this.#cluster.disk(name)
    if (disk === null) return
    disk.slowness = factor
    this.#keepActive('slow-disk', name, forMs, () => {
      disk.slowness = 1
    })
  }

  #slowSync(name: string, { extraMs, forMs }: Extract<Fault, { type: 'slow-sync' }>): void {
    const disk = this.#cluster.disk(name)
    if (disk === null) return
    disk.extraUs = extraMs * 1000
    this.#keepActive('slow-sync', name, forMs, () => {
      disk.extraUs = 0
    })
  }

  /** Reduces the free space of disks step by step. No write to them fails. */
  #fillingDisk(target: string, fault: Extract<Fault, { type: 'filling-disk' }>): void {
    const { isEverywhere, fillMs, leftReserves, forMs } = fault
    for (const name of isEverywhere ? this.#cluster.view.servers.map((one) => one.name) : [target]) {
      const disk = this.#cluster.disk(name)
      for (let step = 0; step <= FILL_STEPS; step++) {
        const share = step / FILL_STEPS
        this.#after(share * fillMs, () =>
          disk?.fill(FILL_FROM_RESERVES + share * (leftReserves - FILL_FROM_RESERVES)),
        )
      }
      this.#keepActive('filling-disk', name, fillMs + forMs + 1, () => disk?.free())
    }
    if (!this.#isCheckingReserves) this.#checkReserves()
  }

  #checkReserves(): void {
    this.#cluster.checkReserves()
    this.#isCheckingReserves = this.#activeCountsOf('filling-disk').size > 0
    if (this.#isCheckingReserves) this.#after(RESERVE_CHECK_MS, () => this.#checkReserves())
  }

  /**
   * Fills a process's disk. The process must cope with the failed writes itself. Later the space is freed and
   * the process is restarted, so that it rejoins.
   */
  #fullDisk(name: string, { forMs, downMs }: Extract<Fault, { type: 'full-disk' }>): void {
    const disk = this.#cluster.disk(name)
    if (disk === null) return
    disk.full = true
    this.#keepActive('full-disk', name, forMs, () => {
      disk.full = false
      this.#crash(name, downMs)
    })
  }

  #damageRow(name: string, { row: kind, forMs }: Extract<Fault, { type: 'damaged-row' }>): void {
    const server = this.#cluster.repairableServer(name)
    if (server === undefined) return
    if (!guaranteesUnderFaultPlan(this.#plan).treeStays || !this.#cluster.atlas.mayDamage(server, kind))
      return this.#noteSkipped(name)
    if (!this.#damagedRows.damage(server, kind, forMs, this.#rng('damaged-row'))) return
    // Sessions and the store's log position are read only at a start, so only a restart detects their damage.
    if (kind !== 'session' && kind !== 'position') return
    this.#crash(name, forMs / 10) // a short outage, well before a scrub would report the damage
    // Without its position, the store cannot be opened, so it is as good as lost.
    if (kind === 'position') this.#cluster.atlas.onFilesLost(server)
  }

  #copyFiles(name: string): void {
    const copy = this.#cluster.repairableServer(name)?.copyFiles()
    if (copy !== undefined) this.#fileCopies.set(name, [...(this.#fileCopies.get(name) ?? []), copy])
  }

  /** Copies a server's files now. After `copyAgeMs` it crashes, perhaps with others, and suffers `loss`. */
  #lostFiles(name: string, fault: Extract<Fault, { type: 'lost-files' }>): void {
    const { loss, dying, copyAgeMs, downMs, spreadMs } = fault
    const server = this.#cluster.repairableServer(name)
    if (server === undefined) return
    this.#copyFiles(name)
    this.#after(copyAgeMs, () => {
      const rng = this.#rng('lost-files')
      const copy = rng.pick(this.#fileCopies.get(name) ?? [])
      const { coordinators, servers } = this.#cluster.view
      const others = { target: [], servers, all: [...coordinators, ...servers] }[dying].map((one) => one.name)
      // If the run may lose the tree, the servers' files must stay intact: the tree is recovered from them.
      if (!guaranteesUnderFaultPlan(this.#plan).treeStays || !this.#cluster.atlas.mayDamage(server))
        return this.#noteSkipped(name)
      const doOtherServersReturnLast = rng.chance(0.5)
      for (const one of new Set([name, ...others])) {
        const isOtherServer = one !== name && this.#isServer(one)
        const share = doOtherServersReturnLast ? Number(isOtherServer) : rng.fraction()
        this.#crash(one, Math.round(downMs + spreadMs * share))
      }
      loseFiles(server, loss, copy, rng)
      this.#cluster.atlas.onFilesLost(server)
    })
  }

  #loneDisk(fault: Extract<Fault, { type: 'lone-disk' }>): void {
    const { lone, leavesBy, gapMs, outMs, loss, copyAgeMs, downMs } = fault
    const config = this.#cluster.config(fault.chain)
    const serving = config === null ? [] : toServerIds(servingMembers(config))
    const name = serving[(lone + fault.victim) % serving.length]
    if (name === undefined) return
    for (const [i, other] of serving.toSpliced(lone % serving.length, 1).entries())
      this.#after(i * gapMs, () =>
        leavesBy === 'crash' ? this.#crash(other, outMs) : this.#cutOff(other, outMs),
      )
    const target = { role: 'process', name } as const
    this.#after(fault.copyAfterMs, () =>
      this.#lostFiles(name, {
        type: 'lost-files',
        target,
        loss,
        dying: 'target',
        copyAgeMs,
        downMs,
        spreadMs: 0,
      }),
    )
  }

  /**
   * Corrupts a log on a disk. What follows depends on the process:
   * - A data server whose protocol rebuilds damaged members detects the damage when it restarts.
   * - Any other data server is replaced in its chains, and an operator wipes its disk.
   * - A coordinator's disk is wiped after a random delay. The coordinator then runs under its old id for
   *   `downMs`, and is replaced under a new id.
   */
  #bitRot(name: string, downMs: number): void {
    if (this.#cluster.disk(name) === null) return
    if (this.#cluster.repairableServer(name) !== undefined) {
      const target = { role: 'process', name } as const
      const times = { copyAgeMs: 0, downMs: 0, spreadMs: downMs }
      return this.#lostFiles(name, {
        type: 'lost-files',
        target,
        loss: 'rotten-log',
        dying: 'target',
        ...times,
      })
    }
    if (this.#isServer(name)) this.#corruptServerDisk(name, downMs)
    else this.#corruptCoordinatorDisk(name, downMs)
  }

  #corruptCoordinatorDisk(name: string, downMs: number): void {
    if (!this.#mayLoseCoordinatorData || !isDiskLossTolerable(this.#cluster, name, this.#corruptDisks))
      return this.#noteSkipped(name)
    const wipeAfterMs = Math.ceil(this.#rng('bit-rot').scale(1, downMs + 1))
    this.#crash(name, wipeAfterMs / 2) // so it tries to start with the corrupt log before the wipe
    this.#emptiedCoordinator = { name, isReplaced: null }
    this.#corruptDisks.add(name)
    this.#cluster.flipBitOnDisk(name)
    this.#after(wipeAfterMs, () => this.#wipeDisk(name))
    this.#after(wipeAfterMs + downMs, () => this.#replaceEmptied())
  }

  #corruptServerDisk(name: string, downMs: number): void {
    this.#crash(name, downMs + 1) // so it is still down when its log is corrupted
    this.#after(downMs, () => {
      if (!isDiskLossTolerable(this.#cluster, name, this.#corruptDisks)) return this.#noteSkipped(name)
      this.#corruptDisks.add(name)
      this.#cluster.flipBitOnDisk(name)
      this.#after(downMs, () => this.#wipeDisk(name))
    })
  }

  #noteSkipped(name: string): void {
    this.#cluster.note(`the fault skips ${name}, because it may hold the only intact copy of its data`)
  }

  /** Wipes a disk, after its process has detected the corruption and refused to start. */
  #wipeDisk(name: string): void {
    if (!this.#corruptDisks.delete(name)) return
    this.#cluster.process(name)?.crash()
    this.#cluster.note(`the operator empties ${name}`)
    this.#cluster.wipe(name)
    this.#cluster.start(name)
  }

  /** Replaces the emptied coordinator by one with a new id, unless the replacement has already begun. */
  #replaceEmptied(): void {
    const emptied = this.#emptiedCoordinator
    if (emptied === null || emptied.isReplaced !== null) return
    this.#cluster.note(`the operator replaces ${emptied.name}`)
    emptied.isReplaced = this.#cluster.replaceCoordinator(emptied.name)
  }

  #isServer(name: string): boolean {
    return this.#cluster.view.servers.some((server) => server.name === name)
  }
}
