/**
 * Limits the CPU time of processes with Linux control groups (cgroups, version 1 or 2). Each replica on one
 * machine then has its own share of the CPU, as if it ran on its own machine.
 */

import { existsSync, mkdirSync, readdirSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { readFileOrEmpty } from './process-cpu.ts'

/**
 * The period in which the kernel enforces a CPU quota, for all systems. A process that has used its quota
 * stands still until the next period, and so does every write that needs it. The kernel's default of 100 ms
 * would therefore measure these stalls, and not the cost of the writes. 20 ms is the shortest period that the
 * kernel accepts for 5 % of a core.
 */
const PERIOD_US = 20_000
/** The smallest quota that the kernel accepts. */
const QUOTA_US_MIN = 1000
/** The longest wait for a process in a group to finish its exit. */
const EXIT_MS = 5000

/**
 * @param options - for tests: replacements for the kernel's lists of mounts and of control groups.
 * @throws if the CPU cannot be limited. The error gives the reason.
 */
export function openCpuQuotaGroups(options: { mounts?: string; ownGroups?: string } = {}): CpuQuotaGroups {
  const mounts = readFileOrEmpty(options.mounts ?? '/proc/self/mounts')
  const ownGroups = readFileOrEmpty(options.ownGroups ?? '/proc/self/cgroup')
  const reasons: string[] = []
  for (const version of [1, 2] as const) {
    const folder = mounted(mounts, ownGroups, version)
    if (folder === null) continue
    try {
      return new CpuQuotaGroups(version, folder)
    } catch (error) {
      reasons.push(`version ${version} at ${folder}: ${(error as Error).message}`)
    }
  }
  const why =
    reasons.length === 0
      ? 'no control group with a cpu controller is mounted'
      : `no control group can be made here: ${reasons.join('; ')}`
  throw new Error(`CPU cannot be limited: ${why}`)
}

/** Finds the folder of the control group that this process belongs to. */
function mounted(mounts: string, ownGroups: string, version: 1 | 2): string | null {
  const isCpu = (controllers: string) => controllers.split(',').includes('cpu')
  const mount = mounts
    .split('\n')
    .map((line) => line.split(' '))
    .find(([, , type, flags = '']) =>
      version === 1 ? type === 'cgroup' && isCpu(flags) : type === 'cgroup2',
    )
  const root = mount?.[1]
  if (root === undefined) return null
  const own = ownGroups
    .split('\n')
    .map((line) => line.split(':'))
    .find(([number, controllers = '']) => (version === 1 ? isCpu(controllers) : number === '0'))
  const folder = join(root, own?.[2] ?? '')
  if (version === 2 && !isListed(join(root, 'cgroup.controllers'))) return null
  // Inside a container, the kernel may report our control group's path on the host, which does not exist
  // here. The container's own group is then the root of the mount.
  return existsSync(folder) ? folder : root
}

let opened = 0

/** A set of control groups. Each limits its processes to a share of one core. */
export class CpuQuotaGroups {
  readonly version: 1 | 2
  readonly #parent: string
  readonly #folder: string

  /** @throws if the control group cannot be written. */
  constructor(version: 1 | 2, parent: string) {
    this.version = version
    this.#parent = parent
    this.#folder = join(parent, `catenary-${process.pid}-${Date.now().toString(36)}-${++opened}`)
    if (version === 2) enableCpu(parent)
    mkdirSync(this.#folder)
    try {
      if (version === 2) enableCpu(this.#folder)
      const trial = join(this.#folder, 'trial')
      mkdirSync(trial)
      this.#write(trial, 100)
      rmdirSync(trial)
    } catch (error) {
      this.close()
      throw error
    }
  }

  /**
   * Limits a process, and the children that it starts from now on, to a share of one core.
   *
   * @throws if the process has exited.
   */
  limit(name: string, pid: number, percentOfOneCore: number): void {
    const group = join(this.#folder, name)
    mkdirSync(group, { recursive: true })
    this.#write(group, percentOfOneCore)
    writeFileSync(join(group, 'cgroup.procs'), String(pid))
  }

  /** Lets a process that has been killed exit at full speed, so that its connections close in time. */
  raise(name: string): void {
    this.#write(join(this.#folder, name), 100)
  }

  #write(group: string, percent: number): void {
    const quotaUs = Math.max(QUOTA_US_MIN, Math.round((percent / 100) * PERIOD_US))
    if (this.version === 2) {
      writeFileSync(join(group, 'cpu.max'), `${quotaUs} ${PERIOD_US}`)
      return
    }
    writeFileSync(join(group, 'cpu.cfs_period_us'), String(PERIOD_US))
    writeFileSync(join(group, 'cpu.cfs_quota_us'), String(quotaUs))
  }

  /** Moves all remaining processes back to the parent group and removes our groups. Never throws. */
  close(): void {
    // The folder also holds the kernel's control files. They are not control groups, so the attempt to remove
    // them fails harmlessly.
    for (const name of unless(() => readdirSync(this.#folder), [])) {
      const group = join(this.#folder, name)
      const processes = readFileOrEmpty(join(group, 'cgroup.procs')).split('\n').filter(Boolean)
      for (const pid of processes) unless(() => writeFileSync(join(this.#parent, 'cgroup.procs'), pid), null)
      removeGroup(group)
    }
    unless(() => rmdirSync(this.#folder), null)
  }
}

/**
 * A process that is exiting can no longer be moved, and keeps its group busy. The wait for it is synchronous,
 * because groups are also removed while this program exits.
 */
function removeGroup(group: string): void {
  for (const endMs = performance.now() + EXIT_MS; performance.now() < endMs; )
    try {
      return rmdirSync(group)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EBUSY') return
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10)
    }
}

/**
 * In version 2, a parent group must enable the CPU controller for its children. @throws if that is denied.
 */
function enableCpu(folder: string): void {
  const file = join(folder, 'cgroup.subtree_control')
  if (!isListed(file)) writeFileSync(file, '+cpu')
}

const isListed = (file: string) => readFileOrEmpty(file).split(/\s+/).includes('cpu')

/** Returns `otherwise` if `act` throws. Files of control groups disappear when their processes exit. */
function unless<Value>(act: () => Value, otherwise: Value): Value {
  try {
    return act()
  } catch {
    return otherwise
  }
}
