/**
 * Writes the status reports of this server's replicas for the manager. Each report goes into an ephemeral
 * znode under its chain (ARCHITECTURE §4).
 */
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import type { ReplicaReport } from '../../protocol/cluster.ts'
import type { ChainId, ServerId } from '../../protocol/ids.ts'
import { reportPath } from '../../runtime/cluster-znodes.ts'
import type { ControlPorts } from '../../runtime/control-ports.ts'

interface ReportsOptions {
  readonly client: CoordinatorClient
  readonly server: ServerId
  readonly ports: Pick<ControlPorts, 'timers' | 'onBug'>
  /**
   * Whether these reports still belong to the server's current run (incarnation), and not to one that has
   * ended.
   */
  readonly isCurrent: () => boolean
  /** Called when a report could not be written. `repeatUnconfirmed` retries it. */
  readonly onError: (error: unknown) => void
}

interface ChainReport {
  newest: ReplicaReport
  isConfirmed: boolean
  isWriting: boolean
  /** The data version of our znode after the last write, or null if the znode must be looked up first. */
  dataVersion: number | null
}

const PARENT_PAUSE_MS = 100

export class Reports {
  readonly #options: ReportsOptions
  readonly #chains = new Map<ChainId, ChainReport>()

  constructor(options: ReportsOptions) {
    this.#options = options
  }

  /** Writes a report that replaces all earlier ones of its chain. */
  send(chain: ChainId, report: ReplicaReport): void {
    const known = this.#chains.get(chain) ?? { isWriting: false, dataVersion: null }
    const own = Object.assign(known, { newest: report, isConfirmed: false })
    this.#chains.set(chain, own)
    if (!own.isWriting) this.#writeNewest(chain, own).catch(this.#options.ports.onBug)
  }

  repeatUnconfirmed(): void {
    for (const [chain, { newest, isConfirmed }] of this.#chains) if (!isConfirmed) this.send(chain, newest)
  }

  repeatAll(): void {
    for (const [chain, { newest }] of this.#chains) this.send(chain, newest)
  }

  /** Hands the reports over to another session of the same incarnation. */
  passTo(next: Reports): void {
    for (const [chain, { newest }] of this.#chains) next.send(chain, newest)
  }

  async #writeNewest(chain: ChainId, own: ChainReport): Promise<void> {
    const { server, isCurrent, onError } = this.#options
    own.isWriting = true
    try {
      while (!own.isConfirmed && isCurrent()) {
        const { newest, dataVersion } = own
        own.dataVersion = null
        own.dataVersion = await this.#tryWrite(reportPath(chain, server), JSON.stringify(newest), dataVersion)
        own.isConfirmed = own.dataVersion !== null && own.newest === newest
      }
    } catch (error) {
      onError(error)
    } finally {
      own.isWriting = false
    }
  }

  /**
   * Writes a report to its znode. If the znode's version is known, it does not read the znode first. That
   * saves a round trip, which matters because a slot move waits for this write.
   *
   * @returns the new version of our znode, or null if the caller must retry.
   */
  async #tryWrite(path: string, json: string, dataVersion: number | null): Promise<number | null> {
    const { client, ports, isCurrent } = this.#options
    try {
      if (dataVersion !== null) {
        const { ephemeralOwner, version } = await client.setData(path, json, dataVersion)
        return ephemeralOwner === client.session.sessionId ? version : null
      }
      const stat = await client.exists(path)
      if (!isCurrent()) return null
      if (stat === null) return await client.create(path, json, { ephemeral: true }).then(() => 0)
      if (stat.ephemeralOwner === client.session.sessionId)
        return await this.#tryWrite(path, json, stat.version)
      await client.delete(path, stat.version) // an earlier session created it
    } catch (error) {
      if (!isCoordinatorError(error, 'NO_NODE', 'NODE_EXISTS', 'BAD_VERSION')) throw error
      // Wait for the manager to create the parent znode.
      if (error.code === 'NO_NODE')
        await new Promise<void>((done) => ports.timers.after(PARENT_PAUSE_MS, done))
    }
    return null
  }
}
