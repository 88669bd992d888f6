/**
 * The metrics of a chain manager. The manager may run in its own process or inside a coordinator's process.
 */

import {
  defineCounter,
  defineGauge,
  type MetricFamily,
  PrometheusMetricsPage,
} from '../../runtime/metrics/metric-page.ts'
import type { ManagerStatus } from './status.ts'

interface MetricsInput {
  /** `manager` is null if there is none in this process. */
  readonly status: { readonly manager: ManagerStatus | null }
}

/** Defines a gauge of the manager. It has no value if this process runs no manager. */
const defineManagerGauge = (name: string, help: string, value: (manager: ManagerStatus) => number) =>
  defineGauge(name, help, ({ status: { manager } }: MetricsInput) =>
    manager === null ? null : value(manager),
  )

export const MANAGER_METRICS: readonly MetricFamily<MetricsInput>[] = [
  defineManagerGauge('catenary_manager_leads', '1 for the leading manager', ({ leads }) => (leads ? 1 : 0)),
  defineManagerGauge(
    'catenary_manager_connected',
    '1 while it has a session with the coordinators',
    ({ session }) => (session === 'connected' ? 1 : 0),
  ),
  defineCounter(
    'catenary_manager_changes_total',
    'Configurations that it has written',
    ({ status: { manager } }) => manager?.changes ?? null,
  ),
  defineManagerGauge(
    'catenary_manager_waiting_chains',
    'Chains that the manager cannot repair; /status says what they need',
    ({ waiting }) => new Set(waiting.map(({ chain }) => chain)).size,
  ),
  defineManagerGauge(
    'catenary_manager_misplaced_chains',
    'Chains that lack members in a site, or could use more zones; /status says which',
    ({ misplaced }) => misplaced.length,
  ),
  defineManagerGauge(
    'catenary_manager_probations',
    'Running servers that were demoted from a chain and may not return yet; /status says why',
    ({ demoted }) => demoted.length,
  ),
  defineManagerGauge(
    'catenary_manager_move_copied_bytes',
    'Keys and values that the present move of slots has copied; 0 if no slots move',
    ({ move }) => move?.copiedBytes ?? 0,
  ),
  defineManagerGauge(
    'catenary_manager_move_stalled',
    '1 while a move of slots makes no progress, or waits for its next attempt',
    ({ move }) => (move?.isStalled ? 1 : 0),
  ),
]

export const createManagerMetricsPage = (read: () => MetricsInput): PrometheusMetricsPage<MetricsInput> =>
  new PrometheusMetricsPage(MANAGER_METRICS, read)
