import type { LoginCounts } from '../security/login-counts.ts'
import { defineCounter, type MetricFamily, type MetricSample } from './metric-page.ts'

export interface LoginMetricsSource {
  readonly loginCounts?: LoginCounts | undefined
}

const listCounts = ({ loginCounts }: LoginMetricsSource) => [...(loginCounts?.byListener ?? [])]

export const LOGIN_METRICS: readonly MetricFamily<LoginMetricsSource>[] = [
  defineCounter('catenary_logins_accepted_total', 'Logins with the correct password or ticket', (source) =>
    listCounts(source).map(([listener, { accepted }]) => [{ listener }, accepted]),
  ),
  defineCounter(
    'catenary_logins_refused_total',
    'Logins that were wrong (UNAUTHENTICATED), or were not checked (OVERLOADED)',
    (source) =>
      listCounts(source).flatMap(([listener, { refused, busy }]): MetricSample[] => [
        [{ listener, code: 'UNAUTHENTICATED' }, refused],
        [{ listener, code: 'OVERLOADED' }, busy],
      ]),
  ),
]
