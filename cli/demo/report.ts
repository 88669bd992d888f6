/** The longer texts of the demo. */

import { availableParallelism } from 'node:os'
import { formatStoreUrl } from '../../client/url.ts'
import { quoteForShell } from '../../runtime/shell-word.ts'
import type { LocalNodes } from '../../server/node/local/local-nodes.ts'
import { formatShortDuration } from '../output/print.ts'
import type { DemoVerdict } from './verify.ts'
import type { FaultImpact } from './workload.ts'

export const DEMO_INTRODUCTION_TEXT = `Catenary keeps each key on a chain of servers. A write enters at the head, and
is acknowledged when the tail has it. Every server answers reads. This demo
takes about a minute. It breaks such a chain, and counts what was lost.`

/** A fault's indented label is padded to this width, so that the times behind the labels line up. */
const LABEL_COLUMNS = 28

export const formatCount = (count: number): string => count.toLocaleString('en-US')

/**
 * Returns the beginning of a fault's line. `formatFaultImpact` completes that line when the fault is over.
 */
export const formatFaultLabel = (label: string): string => `  ${label}`.padEnd(LABEL_COLUMNS)

export const formatFaultImpact = ({ slowestReadMs, slowestWriteMs, errors }: FaultImpact): string =>
  `slowest read ${formatShortDuration(slowestReadMs).padStart(6)}, write ${formatShortDuration(slowestWriteMs).padStart(6)}, ${errors} failed`

export function formatDemoVerdict({
  writes,
  lost,
  duplicated,
  reads,
  readsFromMemory,
  wrongReads,
  unknownIncrements,
}: DemoVerdict): string {
  const lines = [
    `Of ${formatCount(writes)} acknowledged writes, ${lost} were lost and ${duplicated} were applied twice.`,
    `Of ${formatCount(reads)} reads, ${wrongReads} returned a wrong or stale value.`,
    `${formatCount(readsFromMemory)} of them were permission checks that a mirror answered from memory.`,
  ]
  if (unknownIncrements > 0)
    lines.push(`${unknownIncrements} increments got no answer, so they may or may not have been applied.`)
  return `${lines.join('\n')}

Each killed node was started again, and caught up before the next fault. All
nodes shared this machine (CPU cores: ${availableParallelism()}), so the times are not a benchmark.`
}

/** Lists what to try with the demo's cluster while it runs. */
export function formatDemoSuggestions(
  cluster: LocalNodes,
  { pageUrl, key }: { pageUrl: string; key: string },
): string {
  const { app: password } = cluster.logins
  const first = cluster.node('n1')
  const url = formatStoreUrl({ servers: cluster.connectOptions.servers, user: 'app', password, tls: {} })
  return `The cluster runs until you press Ctrl-C. Watch it, and kill nodes yourself:
  ${pageUrl}
Read a city, in another terminal:
  npx catenary get '${key}' --url ${url}
  redis-cli --cacert ${quoteForShell(first.directory.caFile)} -u rediss://app:${password}@${first.addressOf('redis-port')} get '${key}'`
}

export const DEMO_NEXT_STEPS_TEXT = `Start a store for your own application:
  npx catenary dev`
