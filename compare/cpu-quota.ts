/**
 * Bounds on the CPU time of processes, by Linux control groups: so that on one machine each replica has a
 * share of its own, as on machines of their own. Both versions of control groups; where neither can be
 * written, a reason.
 */

import { existsSync, mkdirSync, readdirSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { textOf } from './process-cpu.ts'

/** This is the kernel's default. With a shorter period, a small share would be spent on filling caches. */
const PERIOD_US = 100_000
/** The kernel takes no less. */
const QUOTA_US_MIN = 1000

/**
 * @param options - where to look, for tests. Default: as the kernel shows it.
 * @throws where the CPU cannot be limited, saying why.
 */
export function openCpuQuota(options: { mounts?: string; ownGroups?: string } = {}): CpuQuota {
  const mounts = textOf(options.mounts ?? '/proc/self/mounts')
  const ownGroups = textOf(options.ownGroups ?? '/proc/self/cgroup')
  const reasons: string[] = []
  for (const version of [1, 2] as const) {
    const folder = mounted(mounts, ownGroups, version)
    if (folder === null) continue
    try {
      return new CpuQuota(version, folder)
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

/** The folder of the group in which this process is. */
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
  // In a container the path may be the host's: the root is then its own.
  return existsSync(folder) ? folder : root
}

/** Control groups with a share of one core each. */
export class CpuQuota {
  readonly version: 1 | 2
  readonly #parent: string
  readonly #folder: string

  /** @throws where it cannot be written. */
  constructor(version: 1 | 2, parent: string) {
    this.version = version
    this.#parent = parent
    this.#folder = join(parent, `catenary-${process.pid}-${Date.now().toString(36)}`)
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
   * Limits this process, and all that it starts from now on, to a share of one core.
   *
   * @throws where the process is gone.
   */
  limit(name: string, pid: number, percentOfOneCore: number): void {
    const group = join(this.#folder, name)
    mkdirSync(group, { recursive: true })
    this.#write(group, percentOfOneCore)
    writeFileSync(join(group, 'cgroup.procs'), String(pid))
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

  /** Sets everybody free who is still there and removes what was made. Never throws. */
  close(): void {
    // The files of the kernel are no groups, and stay.
    for (const name of unless(() => readdirSync(this.#folder), [])) {
      const group = join(this.#folder, name)
      const processes = textOf(join(group, 'cgroup.procs')).split('\n').filter(Boolean)
      for (const pid of processes) unless(() => writeFileSync(join(this.#parent, 'cgroup.procs'), pid), null)
      unless(() => rmdirSync(group), null)
    }
    unless(() => rmdirSync(this.#folder), null)
  }
}

/** Version 2 hands a controller down only where the parent says so. @throws where it may not be said. */
function enableCpu(folder: string): void {
  const file = join(folder, 'cgroup.subtree_control')
  if (!isListed(file)) writeFileSync(file, '+cpu')
}

const isListed = (file: string) => textOf(file).split(/\s+/).includes('cpu')

/** Files of control groups come and go with their processes: an error says no more than that. */
function unless<Value>(act: () => Value, otherwise: Value): Value {
  try {
    return act()
  } catch {
    return otherwise
  }
}
