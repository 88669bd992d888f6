/** Adds to the picture of a real cluster what only a real cluster has: rates, addresses and buttons. */

import {
  type Control,
  type Link,
  type Picture,
  plainText,
  type Row,
  rowIfAny,
} from '../../learn/page/drawing/picture.ts'
import type {
  LiveChainConfig,
  LiveClusterSnapshot,
  LiveProcessControls,
  LiveServerStatus,
} from '../snapshot.ts'
import { missingStatusReason } from './cluster-view.ts'
import { formatCompactNumber } from './compact-number.ts'
import { computeLinkTraffic, replicaCounterRatePerSecond } from './link-traffic.ts'
import { counted } from './words.ts'

export interface LiveFacts {
  readonly snapshot: LiveClusterSnapshot
  /** An earlier snapshot, from which the rates of the links are computed. */
  readonly before: LiveClusterSnapshot | null
  /** The chain that the picture shows. */
  readonly chain: LiveChainConfig | null
  readonly controls: LiveProcessControls | null
  /** Whether the user has switched “Details” on. */
  readonly isDetailed: boolean
  /** Asks the page's web server to kill or restart a process. */
  act(process: string, action: 'kill' | 'restart'): void
}

export function withLiveFacts(picture: Picture, facts: LiveFacts): Picture {
  const { snapshot, before, chain, isDetailed } = facts
  const allTraffic = chain === null || !isDetailed ? [] : computeLinkTraffic(before, snapshot, chain)
  const rate = (value: number | null) => (value === null ? '–' : `${formatCompactNumber(value)}/s`)
  const withTraffic = (link: Link): Link => {
    const traffic = allTraffic.find(({ from, to }) => from === link.from && to === link.to)
    if (traffic === undefined) return link
    const { entriesPerSecond, acksPerSecond, hopMs, lag } = traffic
    const texts = [
      `→ ${rate(entriesPerSecond)}`,
      `← ${rate(acksPerSecond)}`,
      ...(hopMs === null ? [] : [`${formatCompactNumber(hopMs)} ms`]),
      ...(lag ? [`lag ${formatCompactNumber(lag)}`] : []),
    ]
    return { ...link, texts }
  }
  return {
    ...picture,
    machines: picture.machines.map((each) => ({
      ...each,
      rows: [...each.rows, ...rowsOf(each.name, facts)],
    })),
    links: picture.links.map(withTraffic),
  }
}

/** Returns the button that stops or starts a process, if the page's web server has started that process. */
export function processControl(
  name: string,
  { controls, act }: LiveFacts,
): (Control & { readonly action: 'kill' | 'restart' }) | null {
  const process = controls?.processes.find((each) => each.name === name)
  if (process === undefined) return null
  const action = process.runs ? 'kill' : 'restart'
  return {
    action,
    label: `${action} ${name}`,
    isDisabled: controls?.busy != null,
    press: () => act(name, action),
  }
}

const LATE_TEXT = 'Its state is unknown: it has not answered in time. This is what it said before.'

function rowsOf(name: string, facts: LiveFacts): Row[] {
  const { snapshot, isDetailed } = facts
  const server = snapshot.servers.find((each) => each.name === name)
  const coordinator = snapshot.coordinators.find((each) => each.name === name)
  const process = server ?? coordinator
  const missingReason = missingStatusReason(snapshot, name)
  const control = processControl(name, facts)
  const counts = coordinator && [
    counted(coordinator.sessions, 'session'),
    counted(coordinator.znodes, 'znode'),
    `${coordinator.watches} watched`,
  ]
  const late = process?.isLate === true && plainText(isDetailed ? LATE_TEXT : 'state unknown', 'bad')
  return [
    ...rowIfAny([isDetailed && missingReason !== null && plainText(missingReason, 'bad'), late]),
    ...(missingReason === null && server ? serverRowsOf(server, facts) : []),
    ...rowIfAny(isDetailed && missingReason === null && counts ? [plainText(counts.join(', '))] : []),
    ...rowIfAny([isDetailed && process !== undefined && plainText(process.address)]),
    ...rowIfAny([
      control !== null && {
        type: 'button',
        text: control.action,
        tone: control.action === 'kill' ? 'bad' : 'good',
        control,
      },
    ]),
  ]
}

function serverRowsOf(
  { name, rates, replicas, storage }: LiveServerStatus,
  { snapshot, before, chain, isDetailed }: LiveFacts,
): Row[] {
  const total = (count: 'dirty' | 'keys') => replicas.reduce((sum, replica) => sum + replica[count], 0)
  const queriesPerSecond =
    chain &&
    replicaCounterRatePerSecond(before, snapshot, { server: name, chain }, (each) => each.versionQueries)
  const keys = total('keys')
  const lines = [
    rates !== null && plainText(`${formatCompactNumber(rates.readsPerSecond)} reads/s`, 'read'),
    rates !== null && plainText(`${formatCompactNumber(rates.writesPerSecond)} writes/s`, 'write'),
    isDetailed && total('dirty') > 0 && plainText(`${formatCompactNumber(total('dirty'))} dirty`, 'dirty'),
    isDetailed &&
      !!queriesPerSecond &&
      plainText(`asks the tail ${formatCompactNumber(queriesPerSecond)}/s`, 'query'),
    storage !== 'ok' && plainText(`disk: ${storage}`, 'bad'),
  ]
  const keyCountRow: Row = [
    { type: 'value', tone: 'clean', text: formatCompactNumber(keys) },
    plainText(keys === 1 ? 'key' : 'keys'),
  ]
  return [...(replicas.length > 0 ? [keyCountRow] : []), ...lines.flatMap((line) => rowIfAny([line]))]
}
