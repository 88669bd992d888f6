/** Shows what the protocols cost on paper, beside what was measured. */

import { countText, latencyText, timesText } from '../../runtime/number-text.ts'
import { escapeHtml } from '../../sim/checker/explain/text.ts'
import { type Costs, costs, OUTAGES, PROTOCOLS, type Protocol, slowFollower } from '../predictions.ts'
import type { Point, Results } from '../results.ts'
import {
  bytesOf,
  groupOf,
  growths,
  medianUsOf,
  messagesOf,
  nameOf,
  outstandingOf,
  plainIdOf,
  pointsOf,
  syncsOf,
} from '../summary.ts'
import { htmlTable, type Section } from './section.ts'

const NAMES: Record<Protocol, string> = {
  chain: 'Chain replication',
  craq: 'CRAQ',
  raft: 'Raft (ReadIndex at its leader)',
  'primary-backup': 'Primary, backups',
}

/** Predictions and measurements are of three replicas. */
const n = 3

export const PREDICTIONS: Section = {
  id: 'predictions',
  title: 'Predicted, and measured',
  lead: 'What follows from the protocols alone, for three replicas: one operation at a time, without batches. docs/guide/chain-or-quorum.md has the formulas and the reasons.',
  body(results) {
    const valueBytes = pointsOf(results, 'headline')[0]?.workload.valueBytes ?? 100
    return `<div class="card"><h3>On paper</h3>${paperTable(valueBytes)}</div>${measuredCard(results)}<div class="card"><h3>While a part is down, until the others know</h3>${outageTable()}</div>`
  },
}

function paperTable(valueBytes: number): string {
  const all = PROTOCOLS.map((protocol) => ({ protocol, cost: costs({ protocol, n, valueBytes, batch: 1 }) }))
  const row = (name: string, field: keyof Costs) => [name, ...all.map(({ cost }) => String(cost[field]))]
  return htmlTable(
    ['', ...all.map(({ protocol }) => NAMES[protocol])],
    [
      row('messages between replicas, a write', 'messagesPerWrite'),
      row('… a read', 'messagesPerRead'),
      row('… a read of a key that is being written', 'messagesPerDirtyRead'),
      row('message delays, a write', 'writeDelays'),
      row('… a read', 'readDelays'),
      row('… a read of a key that is being written', 'dirtyReadDelays'),
      row('bytes of values that the busiest replica sends for a write', 'busiestSendsBytes'),
      row('disk syncs of all replicas, a write', 'syncsPerWrite'),
      row('replicas that may answer a linearizable read', 'readers'),
      row('failures survived', 'failuresSurvived'),
      [
        'a write, where a follower is 10 times slower',
        ...PROTOCOLS.map((protocol) => timesText(slowFollower({ protocol, n }, 10))),
      ],
    ],
  )
}

const PROTOCOL_OF: Readonly<Record<string, Protocol>> = {
  'catenary-craq': 'craq',
  'catenary-chain': 'chain',
  'catenary-raft': 'raft',
  'catenary-raft-lease': 'raft',
  'catenary-primary-backup': 'primary-backup',
  etcd: 'raft',
  zookeeper: 'raft',
  jetstream: 'raft',
}

const protocolOf = (point: Point): Protocol | null => PROTOCOL_OF[plainIdOf(point)] ?? null

/**
 * Shows what can be compared with a prediction: messages, bytes, syncs, delays of single writes, and growth
 * with replicas.
 */
function measuredCard(results: Results): string {
  const alone = pointsOf(results, 'headline').filter(
    (point) =>
      protocolOf(point) !== null &&
      point.workload.name === 'writes' &&
      groupOf(results, point) === 'durable' &&
      outstandingOf(point) === 1,
  )
  const rows = alone.map((point) => {
    const protocol = protocolOf(point) ?? 'raft'
    const cost = costs({ protocol, n, valueBytes: point.workload.valueBytes, batch: 1 })
    const measured = (spread: { median: number } | null, text: (value: number) => string) =>
      spread === null ? 'not counted' : text(spread.median)
    return [
      nameOf(results, point),
      `${cost.messagesPerWrite} · ${measured(messagesOf(point), countText)}`,
      `${cost.totalBytes} · ${measured(bytesOf(point), countText)}`,
      `${cost.syncsPerWrite} · ${measured(syncsOf(point), countText)}`,
      `${cost.writeDelays} delays · ${measured(medianUsOf(point), latencyText)}`,
    ]
  })
  const scaling = scalingRows(results)
  return [
    rows.length === 0
      ? ''
      : `<div class="card"><h3>One write at a time: predicted · measured</h3><p class="remark">Predicted bytes are those of the values; measured ones include keys, headers and heartbeats. A system may say more than the protocol needs: to tell that a disk has written, for one.</p>${htmlTable(['', 'messages', 'bytes', 'disk syncs', 'latency'], rows)}</div>`,
    scaling.length === 0
      ? ''
      : `<div class="card"><h3>Linearizable and stale reads, from the fewest replicas to the most: predicted · measured</h3>${htmlTable(['', 'growth of the rate'], scaling)}</div>`,
  ].join('')
}

const scalingRows = (results: Results): string[][] =>
  growths(results, 'read-scaling').flatMap(({ name, first, last, low, high }) => {
    const protocol = protocolOf(first)
    if (protocol === null || high === 0) return []
    const [few, many] = [first, last].map(({ x }) => readersOf(first, protocol, x ?? 1))
    return [[name, `${timesText((many ?? 1) / (few ?? 1))} · ${timesText(high / low)}`]]
  })

/**
 * etcd's members and any replica of ours answer linearizable reads once the leader has told them how far to
 * wait.
 */
function readersOf({ system, variant, level }: Point, protocol: Protocol, replicas: number): number {
  if (level === 'stale') return replicas
  const isSpread = system.startsWith('etcd') || variant.startsWith('any')
  const read = isSpread ? 'follower-read-index' : 'read-index'
  return costs({ protocol, n: replicas, valueBytes: 0, batch: 1 }, read).readers
}

function outageTable(): string {
  const rows = PROTOCOLS.flatMap((protocol) =>
    OUTAGES[protocol].map((cells) => {
      const words = cells.map((cell) => `<td>${escapeHtml(cell)}</td>`).join('')
      return `<tr><th scope="row">${escapeHtml(NAMES[protocol].replace(/ \(.*/, ''))}</th>${words}</tr>`
    }),
  )
  const heads = ['', 'part', 'writes', 'linearizable reads'].map((text) => `<th scope="col">${text}</th>`)
  return `<div class="scroll" tabindex="0" role="region" aria-label="Outages"><table class="words"><thead><tr>${heads.join('')}</tr></thead><tbody>${rows.join('')}</tbody></table></div>`
}
