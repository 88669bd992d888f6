/** Makes data servers of a local cluster slow, hangs their disks, cuts their links and sets their clocks. It needs no root. */

import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { LocalCluster } from '../../server/node/local/local-cluster.ts'
import type { LocalProcess } from '../../server/node/local/local-process.ts'
import { throttleProcess } from '../../workbench/sim/local-cluster/throttle-process.ts'
import { type TestCluster, withCluster } from './cluster.ts'

/** A delay that lasts until `heal`: the disk hangs, or the link is cut. */
export const FOR_EVER_MS = 1e9

interface Delays {
  syncMs: number
  clockMs?: number
  /** The one-way delay of the messages to each port. */
  readonly linkMs: Record<number, number>
}

/** A server notices a new delay within 50 ms. */
export class MemberFaults {
  readonly #directory = mkdtempSync(join(tmpdir(), 'catenary-faults-'))
  readonly #file = join(this.#directory, 'delays.json')
  /** The environment with which the cluster must be started. */
  readonly env = {
    NODE_OPTIONS: `--import ${new URL('slow-server.mjs', import.meta.url)}`,
    MEMBER_FAULTS: this.#file,
  }
  #delays: Record<string, Delays> = {}
  readonly #stopped = new Set<LocalProcess>()
  #cure = () => {}

  constructor() {
    this.#publish()
  }

  slowSyncs(server: string, ms: number): void {
    this.#delaysOf(server).syncMs = ms
    this.#publish()
  }

  /** Sets the wall clock of a server this far ahead. */
  shiftClock(server: string, ms: number): void {
    this.#delaysOf(server).clockMs = ms
    this.#publish()
  }

  /** Delays the messages between one server and these others, in both directions. */
  slowLinks(cluster: LocalCluster, server: string, others: readonly string[], ms: number): void {
    for (const other of others) {
      this.#delaysOf(server).linkMs[cluster.port(other)] = ms
      this.#delaysOf(other).linkMs[cluster.port(server)] = ms
    }
    this.#publish()
  }

  freeze(process: LocalProcess): void {
    this.#stopped.add(process)
    process.signal('SIGSTOP')
  }

  /** Lets one process run only for `runMs` of every `everyMs`. */
  throttle(process: LocalProcess, times: { readonly runMs: number; readonly everyMs: number }): void {
    const { runMs, everyMs } = times
    if (process.pid !== null) this.#cure = throttleProcess(process.pid, { times: everyMs / runMs, runMs })
  }

  heal(): void {
    this.#cure()
    for (const process of this.#stopped) process.signal('SIGCONT')
    this.#stopped.clear()
    this.#delays = {}
    this.#publish()
  }

  /** Call it after the cluster has stopped. */
  close(): void {
    this.#cure()
    rmSync(this.#directory, { recursive: true, force: true })
  }

  #delaysOf(server: string): Delays {
    this.#delays[server] ??= { syncMs: 0, linkMs: {} }
    return this.#delays[server]
  }

  #publish(): void {
    writeFileSync(`${this.#file}.new`, JSON.stringify(this.#delays))
    renameSync(`${this.#file}.new`, this.#file)
  }
}

/** Runs a test on a new cluster whose servers can be given faults. */
export async function withMemberFaults(
  options: Parameters<typeof withCluster>[0],
  story: (test: TestCluster, faults: MemberFaults) => Promise<void>,
): Promise<void> {
  const faults = new MemberFaults()
  try {
    await withCluster({ ...options, env: faults.env }, (test) => story(test, faults))
  } finally {
    faults.close()
  }
}
