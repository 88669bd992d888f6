/**
 * Makes Linux control groups (cgroups, version 1 or 2), which limit the CPU time or the memory of processes.
 */

import { existsSync, mkdirSync, readdirSync, rmdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { readFileOrEmpty } from './process-cpu.ts'

type Controller = 'cpu' | 'memory'

/** The paths of the files in which the kernel describes control groups. Tests replace them. */
export interface ProcFiles {
  /** Lists the mounted file systems. Default: `/proc/self/mounts`. */
  readonly mountsPath?: string
  /** Lists the control groups of this process. Default: `/proc/self/cgroup`. */
  readonly ownGroupsPath?: string
}

/** The longest wait for a process in a group to finish its exit. */
const EXIT_TIMEOUT_MS = 5000
const EXIT_POLL_MS = 10
/** The name of the temporary group in which `tryLimit` sets its limit. */
const TRIAL_GROUP = 'trial'

const sleepSync = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

/**
 * Makes an empty set of control groups, with the first cgroup version that allows a limit.
 *
 * @param tryLimit - sets a limit in a temporary group of the given name, to see whether that is allowed.
 * @throws if nothing can be limited. The error gives the reason.
 */
export function openControlGroups(
  controller: Controller,
  tryLimit: (groups: ControlGroups, name: string) => void,
  procFiles: ProcFiles = {},
): ControlGroups {
  const mounts = readFileOrEmpty(procFiles.mountsPath ?? '/proc/self/mounts')
  const ownGroups = readFileOrEmpty(procFiles.ownGroupsPath ?? '/proc/self/cgroup')
  const reasons: string[] = []
  for (const version of [1, 2] as const) {
    const folder = findParentGroup({ mounts, ownGroups }, controller, version)
    if (folder === null) continue
    const groups = new ControlGroups(version, folder)
    try {
      groups.create(controller)
      tryLimit(groups, TRIAL_GROUP)
      rmdirSync(groups.pathOf(TRIAL_GROUP))
      return groups
    } catch (error) {
      groups.close()
      reasons.push(`version ${version} at ${folder}: ${error instanceof Error ? error.message : error}`)
    }
  }
  const reason =
    reasons.length === 0
      ? `no control group with a ${controller} controller is mounted`
      : `no control group can be made here: ${reasons.join('; ')}`
  throw new Error(`${controller === 'cpu' ? 'CPU' : controller} cannot be limited: ${reason}`)
}

/**
 * Finds the folder in which new groups are made. That is usually the group of this process.
 *
 * @returns null if this version of control groups is not mounted with the controller.
 */
function findParentGroup(
  { mounts, ownGroups }: { mounts: string; ownGroups: string },
  controller: Controller,
  version: 1 | 2,
): string | null {
  const hasController = (controllers: string) => controllers.split(',').includes(controller)
  // A line of `mounts` is `device mount-point type flags ...`.
  const mount = mounts
    .split('\n')
    .map((line) => line.split(' '))
    .find(([, , type, flags = '']) =>
      version === 1 ? type === 'cgroup' && hasController(flags) : type === 'cgroup2',
    )
  const root = mount?.[1]
  if (root === undefined) return null
  // A line of `ownGroups` is `hierarchy:controllers:path`. Version 2 has hierarchy 0.
  const ownGroup = ownGroups
    .split('\n')
    .map((line) => line.split(':'))
    .find(([hierarchy, controllers = '']) => (version === 1 ? hasController(controllers) : hierarchy === '0'))
  const [, , ownPath = ''] = ownGroup ?? []
  const folder = join(root, ownPath)
  if (version === 2 && !listsController(join(root, 'cgroup.controllers'), controller)) return null
  // Inside a container, the kernel may report our control group's path on the host, which does not exist
  // here. The container's own group is then the root of the mount.
  if (!existsSync(folder) || ownPath === '/') return root
  // In version 2, a group that has processes cannot limit the memory of its children.
  return version === 2 && controller === 'memory' ? dirname(folder) : folder
}

/** The number of `ControlGroups` that this process has made. It makes the names of their folders unique. */
let setCount = 0

/** A set of control groups, each with a name. */
export class ControlGroups {
  readonly version: 1 | 2
  readonly #parent: string
  readonly #folder: string

  constructor(version: 1 | 2, parent: string) {
    this.version = version
    this.#parent = parent
    this.#folder = join(parent, `catenary-${process.pid}-${Date.now().toString(36)}-${++setCount}`)
  }

  /** Makes the folder of the set. @throws if that is denied. */
  create(controller: Controller): void {
    if (this.version === 2) enableForChildren(this.#parent, controller)
    mkdirSync(this.#folder)
    if (this.version === 2) enableForChildren(this.#folder, controller)
  }

  pathOf(name: string, file = ''): string {
    return join(this.#folder, name, file)
  }

  /** Writes a control file of a group, and first makes the group if it is new. */
  write(name: string, file: string, value: string | number): void {
    mkdirSync(this.pathOf(name), { recursive: true })
    writeFileSync(this.pathOf(name, file), String(value))
  }

  /** Moves all remaining processes back to the parent group and removes our groups. Never throws. */
  close(): void {
    // The folder also holds the kernel's control files. They are not control groups, so the attempt to remove
    // them fails harmlessly.
    for (const name of tryOr(() => readdirSync(this.#folder), [])) {
      const group = join(this.#folder, name)
      const processes = readFileOrEmpty(join(group, 'cgroup.procs')).split('\n').filter(Boolean)
      for (const pid of processes) tryOr(() => writeFileSync(join(this.#parent, 'cgroup.procs'), pid), null)
      removeGroup(group)
    }
    tryOr(() => rmdirSync(this.#folder), null)
  }
}

/**
 * Removes a group once it is empty. A process that is exiting can no longer be moved, and keeps its group
 * busy. The wait is synchronous, because groups are also removed while this process exits.
 */
function removeGroup(group: string): void {
  const deadlineMs = performance.now() + EXIT_TIMEOUT_MS
  while (performance.now() < deadlineMs)
    try {
      return rmdirSync(group)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EBUSY') return
      sleepSync(EXIT_POLL_MS)
    }
}

/** Enables a controller for the children of a group, as version 2 requires. @throws if that is denied. */
function enableForChildren(folder: string, controller: Controller): void {
  const file = join(folder, 'cgroup.subtree_control')
  if (!listsController(file, controller)) writeFileSync(file, `+${controller}`)
}

const listsController = (file: string, controller: Controller) =>
  readFileOrEmpty(file).split(/\s+/).includes(controller)

/** Returns `otherwise` if `act` throws. Files of control groups disappear when their processes exit. */
function tryOr<Value>(act: () => Value, otherwise: Value): Value {
  try {
    return act()
  } catch {
    return otherwise
  }
}
