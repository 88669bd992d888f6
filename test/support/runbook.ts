/**
 * Types commands of the runbooks at a local cluster, for tests that look inside the cluster meanwhile.
 * reader.ts runs the same examples on separate hosts.
 */

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { LocalCluster } from '../../server/node/local/local-cluster.ts'
import { LocalProcess } from '../../server/node/local/local-process.ts'
import { builtEntry } from './cluster.ts'
import { commandsOf, exampleBelow, keepsRunning } from './examples.ts'

const COMMAND_TIMEOUT_MS = 60_000

/** Returns the commands of the first example after `text` in the runbooks. */
export const commandsBelow = (text: string): string[] =>
  commandsOf(exampleBelow(text)).map((command) => command.text)

/** A shell in which the machines of the runbook are the processes of this cluster. */
export class Operator {
  readonly #cluster: LocalCluster
  /** The commands that keep running. */
  readonly #jobs: LocalProcess[] = []

  constructor(cluster: LocalCluster) {
    this.#cluster = cluster
  }

  async type(command: string): Promise<void> {
    const here = this.#withLocalAddresses(command)
    return keepsRunning(here) ? this.#startJob(here) : this.#run(here)
  }

  /** Ends the commands that run in the background. */
  async close(): Promise<void> {
    await Promise.all(this.#jobs.map((job) => job.kill()))
  }

  /** The machine 10.0.0.1 has the ports of coordinator-1 and n1, and so on. */
  #withLocalAddresses(command: string): string {
    const cluster = this.#cluster
    return command.replaceAll(/10\.0\.0\.(\d)((?::\d+)+)/g, (_, n: string, ports: string) => {
      const local: Record<string, number> = {
        2181: cluster.port(`coordinator-${n}`),
        2881: cluster.peerPort(`coordinator-${n}`),
      }
      return `127.0.0.1${ports.replaceAll(/\d+/g, (port) => String(local[port]))}`
    })
  }

  #startJob(command: string): void {
    const { logDirectory, options } = this.#cluster
    const name = `job-${this.#jobs.length + 1}`
    const words = command.split(' ').slice(1)
    const args = [...words.map((word) => word.replace(/^\./, options.directory)), '--http-port', '0']
    const job = new LocalProcess({ entry: builtEntry(), args, logFile: join(logDirectory, `${name}.log`) })
    this.#jobs.push(job)
    job.start()
  }

  async #run(command: string): Promise<void> {
    const { coordinatorAddresses, clientServers, options } = this.#cluster
    const program = `catenary() { ${process.execPath} ${builtEntry()} "$@"; }`
    await promisify(execFile)('bash', ['-euc', `${program}; ${command}`], {
      cwd: options.directory,
      env: {
        ...process.env,
        CATENARY_COORDINATOR: coordinatorAddresses.join(','),
        CATENARY_SERVERS: clientServers.join(','),
      },
      timeout: COMMAND_TIMEOUT_MS,
    })
  }
}
