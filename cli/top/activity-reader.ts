/** Reads the activity of a cluster again and again, for `catenary top` and for the live page. */
import { StoreError } from '../../protocol/errors.ts'
import { type DiscoveredClusterTarget, discoverCluster } from '../connection/discover-cluster.ts'
import type { ClusterTarget } from '../connection/target.ts'
import { fetchReport, findReportSources, type ReportSource } from './fetch-reports.ts'
import { type ClusterActivity, mergeReports } from './merge-reports.ts'

/** The result of the latest search for the processes of a cluster. */
interface DiscoveredCluster {
  readonly target: DiscoveredClusterTarget
  readonly sources: readonly ReportSource[]
  /** The time of the latest search, even if it failed, by `performance.now()`. */
  readonly searchedAtMs: number
}

export class ActivityReader {
  readonly #searchEveryMs: number
  #cluster: DiscoveredCluster | null = null

  /**
   * @param searchEveryMs - the time between searches for new processes. A search costs a login at each
   * server. Default: only the first `read` searches.
   */
  constructor(searchEveryMs = Number.POSITIVE_INFINITY) {
    this.#searchEveryMs = searchEveryMs
  }

  /**
   * Asks all processes for their reports. Each process first samples its requests for
   * `ACTIVITY_LIMITS.windowMs`.
   * @throws if the user is not an admin, or if no data server has ever answered.
   */
  async read(given: ClusterTarget): Promise<ClusterActivity> {
    this.#cluster = await this.#findCluster(given)
    const { target, sources } = this.#cluster
    const answers = await Promise.all(sources.map((source) => fetchReport(target, source)))
    for (const answer of answers)
      if (answer.type === 'forbidden')
        throw new StoreError('FORBIDDEN', `listing the clients needs an admin: ${answer.reason}`)
    return mergeReports(answers)
  }

  /** Returns the known processes, or searches again if it is time for that. */
  async #findCluster(given: ClusterTarget): Promise<DiscoveredCluster> {
    const known = this.#cluster
    if (known !== null && performance.now() < known.searchedAtMs + this.#searchEveryMs) return known
    try {
      const target = await discoverCluster(given)
      return { target, sources: await findReportSources(target), searchedAtMs: performance.now() }
    } catch (error) {
      if (known === null) throw error
      // Keep the known processes. If the cluster is down, each of them is then reported as unanswered.
      return { ...known, searchedAtMs: performance.now() }
    }
  }
}
