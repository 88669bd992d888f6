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
 * The warnings of `catenary health` that do not keep a cluster from its full strength:
 * - A probation may last 30 minutes if a spare has taken the member's place (docs/operating/OUTAGES.md). If
 *   none has, `health` also says that the chain lacks a member.
 * - The torture's working clients share one event loop, so on a busy machine its mirrors really are late.
 */
const TOLERATED = [/^! n\d+ was demoted from /, /^! a client of .* has kept writes waiting /]
const MIXED_VERSIONS = /^! several versions are running/

/** Waits until every node has caught up, and `catenary health` finds nothing wrong with the cluster. */
export async function untilFullStrength(cluster: Machines): Promise<void> {
  await cluster.untilSynced()
  await cluster.repeat(async () => {
    const report = await cluster.command('health').catch((error: CommandError) => {
      if (!/^\d+ to look at$/m.test(error.output)) throw error
      return error.output
    })
    const isUpgrading = new Set(cluster.nodes.map(({ entry }) => entry)).size > 1
    const tolerated = isUpgrading ? [...TOLERATED, MIXED_VERSIONS] : TOLERATED
    const problems = (report.match(/^! .*/gm) ?? []).filter(
      (line) => !tolerated.some((one) => one.test(line)),
    )
    if (problems.length > 0) throw new Error(`catenary health says: ${problems.join(' ')}`)
  })
}
