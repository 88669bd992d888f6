/** Runs the commands of docs/OPERATIONS.md exactly as they are written there. */
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { LocalCluster } from '../../sim/local-cluster/local-cluster.ts'
import { builtEntry } from './cluster.ts'

const RUNBOOK = readFileSync(join(import.meta.dirname, '..', '..', 'docs', 'OPERATIONS.md'), 'utf8')
const COMMAND_TIMEOUT_MS = 60_000

/** Returns the commands of the first shell snippet after `text`, one per line, without comments. */
export function commandsBelow(text: string): string[] {
  const from = RUNBOOK.indexOf(text)
  if (from < 0) throw new Error(`docs/OPERATIONS.md has no "${text}"`)
  const snippet = /```sh\n([\s\S]*?)```/.exec(RUNBOOK.slice(from))?.[1] ?? ''
  const lines = snippet.split('\n').map((line) => line.replace(/(^|\s+)#.*$/, ''))
  return lines.filter((line) => line !== '')
}

/** A shell in which the machines of the runbook are the processes of this cluster. */
export class Operator {
  readonly #cluster: LocalCluster

  constructor(cluster: LocalCluster) {
    this.#cluster = cluster
  }

  async type(command: string): Promise<void> {
    const unit = /^systemctl restart catenary-(?:server|coordinator)@(\S+)$/.exec(command)?.[1]
    if (unit === undefined) return this.#run(command)
    // Like systemctl, return as soon as the process has started, without waiting until it is ready.
    await this.#cluster.process(unit).stop()
    this.#cluster.process(unit).start()
  }

  async #run(command: string): Promise<void> {
    const { coordinatorAddresses, clientServers } = this.#cluster
    const here = command
      .replaceAll(/10\.0\.0\.(\d):9001/g, (_, n) => `127.0.0.1:${this.#cluster.httpPort(`coordinator-${n}`)}`)
      .replaceAll(/10\.0\.0\.(\d):8001/g, (_, n) => `127.0.0.1:${this.#cluster.httpPort(`n${n}`)}`)
    const npx = `npx() { shift; ${process.execPath} ${builtEntry()} "$@"; }`
    await promisify(execFile)('bash', ['-euc', `${npx}; ${here}`], {
      env: {
        ...process.env,
        CATENARY_COORDINATOR: coordinatorAddresses.join(','),
        CATENARY_SERVERS: clientServers.join(','),
      },
      timeout: COMMAND_TIMEOUT_MS,
    })
  }
}
