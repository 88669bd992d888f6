/** The demo's final report. */

import type { LocalCluster } from '../../sim/local-cluster/local-cluster.ts'
import { withoutSecrets } from '../../transport/nats-url.ts'
import { msText, table } from '../output.ts'
import type { FaultReport } from './faults.ts'
import type { Period } from './load.ts'
import type { Verdict } from './verify.ts'

export function faultTable(reports: readonly FaultReport[]): string {
  const head = [
    'killed',
    'reads/writes',
    'done',
    'errors',
    'reads stalled',
    'writes stalled',
    'full strength after',
  ]
  const rows = reports.map(({ what, mix, cost, wholeAfterMs }) => [
    what,
    mix,
    `${cost.reads} / ${cost.writes}`,
    cost.errors,
    ...[cost.readStallMs, cost.writeStallMs, wholeAfterMs].map(msText),
  ])
  return `${table(head, rows, (column) => column > 1)}\n  stalled: the longest time in which not one read (write) of any client was answered`
}

export const growthTable = (periods: readonly Period[]): string =>
  `${periodTable('growing', periods)}\n  All processes share this machine. Rates grow only where a new server brings processors of its own.`

export function periodTable(title: string, periods: readonly Period[]): string {
  const head = [title, 'for', 'reads/s', 'writes/s', 'errors', 'slowest read', 'slowest write']
  const rows = periods.map(({ what, tookMs, cost }) => {
    const rates = [cost.reads, cost.writes].map((count) => Math.round((count * 1000) / tookMs))
    return [
      what,
      msText(tookMs),
      ...rates,
      cost.errors,
      msText(cost.slowestReadMs),
      msText(cost.slowestWriteMs),
    ]
  })
  return table(head, rows, (column) => column > 0)
}

export function verdictText(verdict: Verdict): string {
  const { writes, increments, lost, duplicated, wrongReads, unknown } = verdict
  const lines = [
    `Read back: ${writes} acknowledged writes and ${increments} acknowledged increments.`,
    `  lost: ${lost}    duplicated: ${duplicated}    wrong reads: ${wrongReads}    without an answer: ${unknown}`,
  ]
  return lines.join('\n')
}

export function nextSteps(cluster: LocalCluster, pageUrl: string): string {
  const servers = cluster.clientServers.join(',')
  const transport =
    cluster.options.transport === undefined || cluster.options.transport === 'tcp'
      ? ''
      : ` --transport ${withoutSecrets(cluster.options.transport)}`
  const [first] = cluster.servers
  return [
    `Watch it, and kill what you like, in a browser: ${pageUrl}`,
    'Try next, in another terminal:',
    `  npx catenary status --servers ${servers}${transport}`,
    `  npx catenary get 'city/NL/07/Amsterdam#1' --servers ${servers}${transport}`,
    `  npx catenary put hello world --servers ${servers}${transport}`,
    `  npx catenary scan --prefix city/IS/ --limit 5 --servers ${servers}${transport}`,
    `  npx catenary znode get /catenary/chains/c0 --coordinator ${cluster.coordinatorAddresses.join(',')}`,
    `  redis-cli -c -p ${cluster.redisPort(first?.name ?? 'n1')} get 'city/NL/07/Amsterdam#1'`,
    `  curl -s http://127.0.0.1:${cluster.httpPort(first?.name ?? 'n1')}/status`,
    `  kill -9 ${first?.pid}      # ${first?.name}: the others go on; the demo does not restart it now`,
  ].join('\n')
}
