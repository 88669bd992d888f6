/** One machine of the torture. With root, it has a network namespace, a disk and a boot id of its own. */
import { readFileSync, rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { LocalNode, type LocalNodeOptions } from '../../server/node/local/local-node.ts'
import type { CommandError, LocalNodes } from '../../server/node/local/local-nodes.ts'
import type { NamespaceNetwork } from './network.ts'

export type Machines = LocalNodes<Machine>

export class Machine extends LocalNode {
  /** The machine's name. It stays when its node is replaced. */
  readonly label: string
  readonly #network: NamespaceNetwork | null
  #logBytesRead = 0

  constructor(label: string, network: NamespaceNetwork | null, options: LocalNodeOptions) {
    super(options)
    this.label = label
    this.#network = network
  }

  /** Also ends the processes that are only starting, because a disk cannot be unmounted while they run. */
  override async kill(): Promise<void> {
    await super.kill()
    for (let tries = 0; tries < 1000 && (await this.#network?.signal(this.label, 'SIGKILL')); tries++)
      await sleep(20)
  }

  erase(): void {
    rmSync(this.options.path, { recursive: true })
  }

  /** Returns what the node has logged since the last call. */
  takeLog(): string {
    const bytes = readFileSync(this.options.logFile)
    const added = bytes.toString('utf8', this.#logBytesRead)
    this.#logBytesRead = bytes.length
    return added
  }
}

/**
 * Waits until every node has caught up, and `catenary health` finds nothing wrong. Only a probation may go
 * on, which docs/operating/OUTAGES.md allows for up to 30 minutes if a spare has taken the member's place. If none
 * has, `health` also says that the chain lacks a member. During the upgrade, the versions may differ.
 */
export async function untilFullStrength(cluster: Machines): Promise<void> {
  await cluster.untilSynced()
  await cluster.repeat(async () => {
    const report = await cluster.command('health').catch((error: CommandError) => {
      if (!/^\d+ to look at$/m.test(error.output)) throw error
      return error.output
    })
    const isUpgrading = new Set(cluster.nodes.map(({ entry }) => entry)).size > 1
    const problems = (report.match(/^! (?!n\d+ was demoted from ).*/gm) ?? []).filter(
      (problem) => !(isUpgrading && problem.startsWith('! several versions are running')),
    )
    if (problems.length > 0) throw new Error(`catenary health says: ${problems.join(' ')}`)
  })
}
