import { setTimeout as sleep } from 'node:timers/promises'
import { throttleProcess } from '../../sim/local-cluster/throttle-process.ts'
import { type CpuQuotaGroups, openCpuQuotaGroups } from '../cpu-quota.ts'
import type { Contender } from '../description/contenders.ts'
import type { ReplicaFault } from '../description/faults.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import { clientNameAtIndex, type NetworkConditions, replicaNameAtIndex } from '../description/network.ts'
import { routeOfClient } from '../description/route.ts'
import type { WorkloadSpec } from '../load/load-spec.ts'
import { describeMemberChange } from '../load/member-change.ts'
import type { LoadTargetSpec } from '../load/target.ts'
import { readLiveThreadsTotalCpuUs } from '../process-cpu.ts'
import type { RunningSystemUnderTest } from '../systems/system.ts'

const UNSHAPED_NETWORK: NetworkConditions = { links: [], bandwidths: {}, sites: {} }
/** A system that has lost a member without a fault gets this long to get it back. */
const RECOVERY_TIMEOUT_MS = 15_000
const POLL_MS = 100
/**
 * A system is idle when its servers together use less than this share of a core, plus `HEARTBEAT_SHARE` for
 * each member.
 */
const IDLE_SHARE = 0.25
const HEARTBEAT_SHARE = 0.04
const IDLE_CHECK_MS = 20
const IDLE_WAIT_MS_MAX = 500

/**
 * A running system, with the state that an experiment gives it: positions, links, quota, records and faults.
 */
export class BenchmarkDeployment {
  readonly system: RunningSystemUnderTest
  readonly #signal: AbortSignal
  /** The servers that are `n1`, `n2`, ... now. */
  #members: readonly string[] = []
  #network = UNSHAPED_NETWORK
  #syncDelaysMs: readonly number[] = []
  #quotaGroups: CpuQuotaGroups | null = null
  #cpuPercent: number | null = null
  readonly #stopThrottleByPid = new Map<number, () => void>()
  /** The last known CPU time of each server. A server that was killed keeps its entry. */
  readonly #cpuUsByServer = new Map<string, number>()
  readonly #coordinatorCpuUsByPid = new Map<number, number>()
  /** The records that the system holds. */
  records: Pick<WorkloadSpec, 'recordCount' | 'valueBytes'> | null = null
  isStopped = false

  constructor(system: RunningSystemUnderTest, signal: AbortSignal) {
    this.system = system
    this.#signal = signal
  }

  /**
   * Waits until the system has all its members, and names them by their positions. Each then gets the links
   * and the sync delay of its position.
   *
   * @throws if a member stays missing.
   */
  async findPositions(): Promise<void> {
    const { replicas } = this.system.description
    const endMs = performance.now() + RECOVERY_TIMEOUT_MS
    for (;;) {
      this.#signal.throwIfAborted()
      let problem: string | null = null
      this.#members = await this.system.members().catch(({ message }: Error) => {
        problem = message
        return []
      })
      if (this.#members.length >= replicas) break
      problem ??= `only ${this.#members.length} of its ${replicas} replicas serve`
      if (performance.now() > endMs) throw new Error(`${problem}, without any fault`)
      await sleep(POLL_MS)
    }
    await this.#applyToPositions()
  }

  /** Describes how the members have changed since `findPositions`. Returns null if they have not. */
  async memberChange(): Promise<string | null> {
    return describeMemberChange(this.#members, await this.system.members().catch(() => []))
  }

  /** Applies the links, the slow disks and the CPU quota of a point. With null, it removes them. */
  async setConditions(point: MeasurementPoint | null): Promise<void> {
    const cpuPercent = point?.cpuPercent ?? null
    if (cpuPercent === null) this.#liftQuota()
    else if (cpuPercent !== this.#cpuPercent) {
      this.#quotaGroups ??= openCpuQuotaGroups()
      for (const { name, pid } of this.system.servers) this.#quotaGroups.limit(name, pid, cpuPercent)
    }
    this.#cpuPercent = cpuPercent
    const { network = UNSHAPED_NETWORK, syncDelaysMs = [] } = point ?? {}
    if (network === this.#network && syncDelaysMs === this.#syncDelaysMs) return
    this.#network = network
    this.#syncDelaysMs = syncDelaysMs
    await this.#applyToPositions()
  }

  /** Gives each server the sync delay and the links of its current position. */
  async #applyToPositions(): Promise<void> {
    for (const { name, pid } of this.system.servers)
      this.system.setSyncDelay?.({ pid, delayMs: this.#syncDelaysMs[this.#members.indexOf(name)] ?? 0 })
    await this.system.relay?.setNetwork(this.#network, this.#members)
  }

  /** Describes how each client of a point reaches the system. */
  clients(contender: Contender, point: MeasurementPoint): LoadTargetSpec[] {
    const members = this.#members
    return Array.from({ length: point.clients }, (_, client) => {
      const { positions, seeksFastest } = routeOfClient(contender, point, client)
      return this.system.target({
        name: clientNameAtIndex(client),
        members,
        near: members.filter((_, position) => positions.includes(position)),
        seeksFastest,
        ...(contender.kind === 'catenary' && { reading: contender }),
      })
    })
  }

  /** Returns the CPU time of each replica so far, `n1` first, or null if it is unknown. */
  cpuUs(): number[] | null {
    if (this.system.isRemote) return null
    this.#updateServerCpuTimes()
    const timesUs = this.#members.flatMap((server) => this.#cpuUsByServer.get(server) ?? [])
    return timesUs.length === this.#members.length ? timesUs : null
  }

  /** Returns the CPU time of all coordinators so far, including those that have ended. */
  coordinatorCpuUs(): number {
    this.#updateCoordinatorCpuTimes()
    return [...this.#coordinatorCpuUsByPid.values()].reduce((sum, us) => sum + us, 0)
  }

  #updateServerCpuTimes(): void {
    for (const { name, pid } of this.system.servers) {
      const us = readLiveThreadsTotalCpuUs(pid)
      if (us !== null) this.#cpuUsByServer.set(name, us)
    }
  }

  #updateCoordinatorCpuTimes(): void {
    for (const pid of this.system.coordinatorPids?.() ?? []) {
      const us = readLiveThreadsTotalCpuUs(pid)
      if (us !== null) this.#coordinatorCpuUsByPid.set(pid, us)
    }
  }

  /**
   * Waits until the servers have finished the work that a slice has left, such as a flush of their store. It
   * checks every `stepMs`, and gives up silently after `msMax`.
   */
  async waitUntilIdle({ stepMs = IDLE_CHECK_MS, msMax = IDLE_WAIT_MS_MAX } = {}): Promise<void> {
    const sampleCpu = () => ({ us: this.cpuUs()?.reduce((sum, us) => sum + us, 0), atMs: performance.now() })
    const idleShare = IDLE_SHARE + HEARTBEAT_SHARE * this.#members.length
    let before = sampleCpu()
    const endMs = before.atMs + msMax
    while (before.us !== undefined && before.atMs < endMs) {
      await sleep(stepMs)
      const after = sampleCpu()
      if ((after.us ?? 0) - before.us < idleShare * 1000 * (after.atMs - before.atMs)) return
      before = after
    }
  }

  /**
   * Slows a replica down, or kills it.
   *
   * @throws if the replica's process has exited.
   */
  inflict(fault: ReplicaFault): void {
    const server = this.system.servers.find(({ name }) => name === this.#members[fault.replica])
    if (server === undefined || server.pid <= 0)
      throw new Error(`${replicaNameAtIndex(fault.replica)} has no process`)
    const { name, pid } = server
    this.#stopThrottleByPid.get(pid)?.()
    this.#stopThrottleByPid.delete(pid)
    if (fault.type === 'slow') return void this.#stopThrottleByPid.set(pid, throttleProcess(pid, fault))
    // Remember the CPU times, which cannot be read after the kill. A node's coordinator ends with it.
    if (!this.system.isRemote) this.#updateServerCpuTimes()
    this.#updateCoordinatorCpuTimes()
    process.kill(pid, 'SIGKILL')
    this.#quotaGroups?.raiseToWholeCore(name) // or its quota would delay the closing of its connections
  }

  /**
   * Lets the processes run freely again. It is synchronous, so that it can be called when the program exits.
   */
  release(): void {
    for (const stopThrottle of this.#stopThrottleByPid.values()) stopThrottle()
    this.#stopThrottleByPid.clear()
    this.#liftQuota()
  }

  async stop(): Promise<void> {
    if (this.isStopped) return
    this.isStopped = true
    this.release()
    await this.system.stop()
  }

  #liftQuota(): void {
    this.#quotaGroups?.close()
    this.#quotaGroups = null
  }
}
