/**
 * Writes the status reports of this server's replicas for the manager. Each report goes into an ephemeral
 * znode under its chain (docs/internals/failover.md). The server's health report is written in the same
 * way.
 */

import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import { sleep } from '../../../client/sleep.ts'
import type { ReplicaReport } from '../../../protocol/cluster.ts'
import type { HealthReport } from '../../../protocol/health.ts'
import type { ChainId, ServerId } from '../../../protocol/ids.ts'
import { healthReportPath, replicaReportPath } from '../../../runtime/cluster-znodes.ts'
import type { ControlPlaneEnvironment } from '../../../runtime/control-environment.ts'

interface ReportsOptions {
  readonly client: CoordinatorClient
  readonly server: ServerId
  readonly environment: Pick<ControlPlaneEnvironment, 'timers' | 'onBug'>
  /** Whether these reports still belong to the server's current incarnation. */
  readonly isCurrent: () => boolean
  /** Called when a report could not be written. `repeatUnconfirmed` retries it. */
  readonly onError: (error: unknown) => void
}

/** The state of one report znode of this server. */
interface OwnReport {
  newest: ReplicaReport | HealthReport
  /** Whether the coordinators have stored `newest`. */
  isConfirmed: boolean
  isWriting: boolean
  /** The data version of our znode after the last write, or null if the znode must be looked up first. */
  dataVersion: number | null
}

/** The pause before a retry, while the parent of a report's znode does not exist. */
const PARENT_PAUSE_MS = 100
const NEW_ZNODE_VERSION = 0

export class StatusReportPublisher {
  readonly #options: ReportsOptions
  /** The reports, by the path of their znode. */
  readonly #reports = new Map<string, OwnReport>()

  constructor(options: ReportsOptions) {
    this.#options = options
  }

  /** Writes a report that replaces all earlier ones of its chain. */
  send(chain: ChainId, report: ReplicaReport): void {
    this.#send(replicaReportPath(chain, this.#options.server), report)
  }

  /** Writes a health report that replaces all earlier ones. */
  sendHealth(report: HealthReport): void {
    this.#send(healthReportPath(report.server), report)
  }

  get isHealthConfirmed(): boolean {
    return this.#reports.get(healthReportPath(this.#options.server))?.isConfirmed === true
  }

  #send(path: string, report: OwnReport['newest']): void {
    const known = this.#reports.get(path) ?? { isWriting: false, dataVersion: null }
    const own = Object.assign(known, { newest: report, isConfirmed: false })
    this.#reports.set(path, own)
    if (!own.isWriting) this.#writeNewest(path, own).catch(this.#options.environment.onBug)
  }

  repeatUnconfirmed(): void {
    for (const [path, { newest, isConfirmed }] of this.#reports) if (!isConfirmed) this.#send(path, newest)
  }

  repeatAll(): void {
    for (const [path, { newest }] of this.#reports) this.#send(path, newest)
  }

  async #writeNewest(path: string, own: OwnReport): Promise<void> {
    const { isCurrent, onError } = this.#options
    own.isWriting = true
    try {
      while (!own.isConfirmed && isCurrent()) {
        const { newest, dataVersion } = own
        // If the write throws, it may still have changed the znode, so the next one must look it up first.
        own.dataVersion = null
        own.dataVersion = await this.#tryWrite(path, JSON.stringify(newest), dataVersion)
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
    const { client, environment, isCurrent } = this.#options
    try {
      if (dataVersion !== null) {
        const { ephemeralOwner, version } = await client.setData(path, json, dataVersion)
        return ephemeralOwner === client.session.sessionId ? version : null
      }
      const stat = await client.exists(path)
      if (!isCurrent()) return null
      if (stat === null)
        return await client.create(path, json, { ephemeral: true }).then(() => NEW_ZNODE_VERSION)
      if (stat.ephemeralOwner === client.session.sessionId)
        return await this.#tryWrite(path, json, stat.version)
      await client.delete(path, stat.version) // an earlier session created it
    } catch (error) {
      if (!isCoordinatorError(error, 'NO_NODE', 'NODE_EXISTS', 'BAD_VERSION')) throw error
      // The parent znode may be missing until the manager creates it.
      if (error.code === 'NO_NODE') await sleep(environment.timers, PARENT_PAUSE_MS)
    }
    return null
  }
}
