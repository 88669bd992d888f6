/**
 * Limits the CPU time of processes with Linux control groups (cgroups, version 1 or 2). Each replica on one
 * machine then has its own share of the CPU, as if it ran on its own machine.
 */

import { type ControlGroups, openControlGroups, type ProcFiles } from './control-groups.ts'

/**
 * The period in which the kernel enforces a CPU quota. A process that has used its quota stalls until the
 * next period, and so does every write that needs this process. With the kernel's default of 100 ms, we would
 * measure these stalls, and not the cost of the writes. The period cannot be shorter than 20 ms, because our
 * lowest share, 5 % of a core, would then be less than `QUOTA_US_MIN`.
 */
const PERIOD_US = 20_000
/** The smallest quota that the kernel accepts. */
const QUOTA_US_MIN = 1000
const WHOLE_CORE_PERCENT = 100

/** @throws if the CPU cannot be limited. The error gives the reason. */
export const openCpuQuotaGroups = (procFiles: ProcFiles = {}): CpuQuotaGroups =>
  new CpuQuotaGroups(
    openControlGroups('cpu', (groups, name) => writeQuota(groups, name, WHOLE_CORE_PERCENT), procFiles),
  )

/** A set of control groups. Each limits its processes to a share of one core. */
export class CpuQuotaGroups {
  readonly version: 1 | 2
  readonly #groups: ControlGroups

  constructor(groups: ControlGroups) {
    this.version = groups.version
    this.#groups = groups
  }

  /**
   * Limits a process, and the children that it starts from now on, to a share of one core.
   *
   * @throws if the process has exited.
   */
  limit(name: string, pid: number, percentOfOneCore: number): void {
    writeQuota(this.#groups, name, percentOfOneCore)
    this.#groups.write(name, 'cgroup.procs', pid)
  }

  /** Limits one thread. @throws with cgroups of version 2, or if the thread has ended. */
  limitThread(name: string, threadId: number, percentOfOneCore: number): void {
    writeQuota(this.#groups, name, percentOfOneCore)
    this.#groups.write(name, 'tasks', threadId)
  }

  /** Raises a group's quota to a whole core, so that a killed process closes its connections quickly. */
  raiseToWholeCore(name: string): void {
    writeQuota(this.#groups, name, WHOLE_CORE_PERCENT)
  }

  /** Moves all remaining processes back to the parent group and removes our groups. Never throws. */
  close(): void {
    this.#groups.close()
  }
}

function writeQuota(groups: ControlGroups, name: string, percentOfOneCore: number): void {
  const quotaUs = Math.max(QUOTA_US_MIN, Math.round((percentOfOneCore / 100) * PERIOD_US))
  if (groups.version === 2) return groups.write(name, 'cpu.max', `${quotaUs} ${PERIOD_US}`)
  groups.write(name, 'cpu.cfs_period_us', PERIOD_US)
  groups.write(name, 'cpu.cfs_quota_us', quotaUs)
}
