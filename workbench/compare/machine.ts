/** Describes the machine of a comparison. */
import { execFileSync } from 'node:child_process'
import { closeSync, fdatasyncSync, mkdirSync, openSync, rmSync, statfsSync, writeSync } from 'node:fs'
import { cpus, release, totalmem, type } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { MachineDescription } from './results.ts'
import { medianOrZero } from './statistics.ts'

const SYNC_SAMPLE_COUNT = 101
const BLOCK_BYTES = 4096
const BUSY_SAMPLE_MS = 500
const FIXED_LOOP = { steps: 1_000_000, tableLength: 2 ** 18 }

/**
 * Describes this machine for the report. It takes about a second if the disk is slow.
 *
 * @param directory - where the syncs are timed, with a temporary file. It is created if it is missing.
 */
export function collectMachineDescription(directory: string): MachineDescription {
  mkdirSync(directory, { recursive: true })
  const processors = cpus()
  return {
    cpu: processors[0]?.model.trim() || 'unknown',
    cores: processors.length,
    memoryGiB: Math.round((totalmem() / 2 ** 30) * 10) / 10,
    kernel: `${type()} ${release()}`,
    node: process.version,
    fileSystem: fileSystemOf(directory),
    fdatasyncUs: medianSyncUs(directory),
  }
}

/** The times of all cores together since the machine started. */
export interface MachineCpuTimes {
  readonly idleMs: number
  readonly totalMs: number
}

export function readMachineCpuTimes(): MachineCpuTimes {
  const times = cpus().map((cpu) => cpu.times)
  return {
    idleMs: times.reduce((sum, { idle }) => sum + idle, 0),
    totalMs: times.flatMap(Object.values).reduce((sum: number, ms: number) => sum + ms, 0),
  }
}

/** Returns the share of all cores that was busy between two readings, or null if the system does not tell. */
export const busyShareBetween = (from: MachineCpuTimes, to: MachineCpuTimes): number | null =>
  to.totalMs > from.totalMs ? 1 - (to.idleMs - from.idleMs) / (to.totalMs - from.totalMs) : null

/**
 * Returns how many cores are used by other programs or by other virtual machines on the same host. It takes a
 * second. Other virtual machines show up only as CPU time that we lose, so this process spins half the time.
 */
export async function measureBusyCores(): Promise<number> {
  const before = readMachineCpuTimes()
  await sleep(BUSY_SAMPLE_MS)
  const busyShare = busyShareBetween(before, readMachineCpuTimes()) ?? 0
  const usage = process.cpuUsage()
  const beganMs = performance.now()
  while (performance.now() - beganMs < BUSY_SAMPLE_MS) {
    // Spin.
  }
  const { user, system } = process.cpuUsage(usage)
  const lostShare = 1 - (user + system) / 1000 / (performance.now() - beganMs)
  return cpus().length * Math.max(busyShare, lostShare)
}

/**
 * Times a fixed amount of work, which takes some milliseconds. If a system gets slower together with this
 * loop, the machine has changed, and not the system. The loop also depends on the CPU's caches, because other
 * virtual machines share them.
 *
 * @returns microseconds.
 */
export function timeFixedLoop(): number {
  const table = new Int32Array(FIXED_LOOP.tableLength).fill(1)
  const beganMs = performance.now()
  for (let step = 0, hash = 1; step < FIXED_LOOP.steps; step++) {
    const index = (hash >>> 8) % table.length
    hash = Math.imul(hash + step + (table[index] ?? 0), 0x9e3779b1) // Knuth's multiplicative hash
    table[index] = hash
  }
  return Math.round((performance.now() - beganMs) * 1000)
}

function medianSyncUs(directory: string): number {
  const path = join(directory, 'fdatasync-probe')
  const fd = openSync(path, 'w')
  try {
    const block = Buffer.alloc(BLOCK_BYTES, 7) // any byte but zero, which a file system might skip
    const durationsUs = Array.from({ length: SYNC_SAMPLE_COUNT }, () => {
      const startMs = performance.now()
      writeSync(fd, block)
      fdatasyncSync(fd)
      return (performance.now() - startMs) * 1000
    })
    return Math.round(medianOrZero(durationsUs))
  } finally {
    closeSync(fd)
    rmSync(path, { force: true })
  }
}

/** Names of file systems, by their magic number in statfs(2). */
const FILE_SYSTEMS: Readonly<Record<number, string>> = {
  [0xef53]: 'ext4',
  [0x58465342]: 'xfs',
  [0x9123683e]: 'btrfs',
  [0x01021994]: 'tmpfs (memory: syncs cost nothing here)',
  [0x794c7630]: 'overlayfs',
  [0x6969]: 'nfs',
  [0x2fc12fc1]: 'zfs',
  [0x1a]: 'apfs',
}

function fileSystemOf(directory: string): string {
  const { type: magic } = statfsSync(directory)
  return FILE_SYSTEMS[magic] ?? `type 0x${magic.toString(16)}`
}

/**
 * Returns the git commit at `directory`, with a remark if tracked files differ from it. Returns `unknown` if
 * there is no commit, as in an installed package.
 */
export function readGitCommit(directory: string): string {
  const git = (...args: string[]) =>
    execFileSync('git', ['-C', directory, ...args], {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
    }).trim()
  try {
    const commit = git('rev-parse', '--short=12', 'HEAD')
    return git('status', '--porcelain', '--untracked-files=no') === '' ? commit : `${commit}, with changes`
  } catch {
    return 'unknown'
  }
}
