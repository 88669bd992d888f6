/** Displays a real cluster from the status that its processes report. Processes may die at any time. */

import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import type {
  ClusterChangeLogLine,
  LiveChainConfig,
  LiveClusterSnapshot,
  LiveRatesAndLatencies,
} from '../../../live/snapshot.ts'
import { CardSubcomponentsContext } from '../figure/card-parts.ts'
import { ChainSelector } from '../figure/chain-choice.tsx'
import { ClusterFigure } from '../figure/figure.tsx'
import type { ExtraRowHeightFunction } from '../figure/geometry.ts'
import { Tabs } from '../parts/tabs.tsx'
import { type AnimationClock, AnimationClockContext, usePageStore } from '../run/page.ts'
import { TimeSeriesChart } from './chart.tsx'
import { computeLinkTraffic, replicaCounterRatePerSecond } from './flow.ts'
import { LinkTrafficLayer } from './flow-layer.tsx'
import { HealthPage } from './health-page.tsx'
import './live.css'
import { liveSnapshotToClusterView } from './live-board.ts'
import {
  KillOrRestartButton,
  LIVE_CARD_SUBCOMPONENTS,
  type LiveCardData,
  LiveCardDataContext,
} from './live-cards.tsx'
import {
  killOrRestartProcess,
  type LiveStreamState,
  type RatesAndLatenciesSample,
  useLiveStream,
} from './live-stream.ts'
import { HashSlotOwnershipMap } from './slot-map.tsx'

const TABS = { cluster: 'Cluster', health: 'Health' }

export function LiveClusterDashboard() {
  const page = usePageStore()
  const state = useLiveStream()
  const [tab, setTab] = useState<keyof typeof TABS>('cluster')
  const { status, snapshot, story, points } = state
  if (status === 'alone') return <Alone />
  if (snapshot === null) return <p class="loading">The cluster is asked…</p>
  return (
    <div class="live">
      <h2>
        A real cluster, live
        <span class={`live-status ${status}`} role="status">
          {status === 'live'
            ? 'connected'
            : 'the server of this page does not answer; the picture below is old'}
        </span>
      </h2>
      <Tabs label="pages of the live view" tabs={TABS} chosen={tab} onChoose={setTab} />
      {tab === 'health' ? (
        <HealthPage />
      ) : (
        <>
          <LiveFigure state={state} snapshot={snapshot} />
          <HashSlotOwnershipMap chains={snapshot.chains} />
          <Charts key={page.state.shade} points={points} />
        </>
      )}
      <StoryList story={story} />
    </div>
  )
}

function Alone() {
  return (
    <div class="live">
      <h2>A real cluster, live</h2>
      <p>No cluster is connected to this page. To see one:</p>
      <ul>
        <li>
          <code>npm start</code> starts one on this machine, breaks every part of it, and prints the address
          of its page;
        </li>
        <li>
          <code>catenary lab --connect 127.0.0.1:8001,127.0.0.1:8002</code> shows one that runs: name the http
          ports of its servers and coordinators.
        </li>
      </ul>
      <p>
        <a href="#board">Back to the board</a>, which needs none.
      </p>
    </div>
  )
}

/**
 * Returns the extra height of a real process's card, which also shows request rates, an address and a button.
 * These need more lines in a narrow card.
 */
const TALLER: ExtraRowHeightFunction = (row, width) => {
  if (row === 0) return width < WIDE ? 90 : 68
  return width < NARROW ? 138 : width < WIDE ? 70 : 40
}
const NARROW = 120
const WIDE = 185
const EVERY_MS = 100

/** A clock that uses real time, so that the display of each lease keeps counting down between two polls. */
const WALL_CLOCK: AnimationClock = {
  onPaint: (painter) => {
    painter(Date.now())
    const timer = setInterval(() => painter(Date.now()), EVERY_MS)
    return () => clearInterval(timer)
  },
}

function LiveFigure({
  state,
  snapshot,
}: {
  readonly state: LiveStreamState
  readonly snapshot: LiveClusterSnapshot
}) {
  const page = usePageStore()
  const { controls, cameMs, leaseLengthMs } = state
  const [problem, setProblem] = useState<string | null>(null)
  const before = state.before[0] ?? null
  const chain = snapshot.chains.find((each) => each.chain === page.state.chain) ?? snapshot.chains[0] ?? null
  const view = useMemo(
    () => liveSnapshotToClusterView(snapshot, chain?.chain ?? null, { atMs: cameMs, leaseLengthMs }),
    [snapshot, chain?.chain, cameMs, leaseLengthMs],
  )
  const cardData: LiveCardData = {
    snapshot,
    controls,
    versionQueries: (server) =>
      chain === null
        ? null
        : replicaCounterRatePerSecond(
            before,
            snapshot,
            { server, chain },
            ({ versionQueries }) => versionQueries,
          ),
    act: (process, what) => void killOrRestartProcess(controls?.token ?? '', process, what).then(setProblem),
  }
  return (
    <LiveCardDataContext.Provider value={cardData}>
      {problem !== null && (
        <p class="notice" role="alert">
          {problem}
        </p>
      )}
      {controls?.busy != null && <p class="live-busy">No buttons yet: {controls.busy}.</p>}
      <ChainSelector configs={view.configs} />
      {chain !== null && <ChainLine chain={chain} />}
      <CardSubcomponentsContext.Provider value={LIVE_CARD_SUBCOMPONENTS}>
        <AnimationClockContext.Provider value={WALL_CLOCK}>
          <ClusterFigure
            view={view}
            chain={chain?.chain ?? null}
            taller={TALLER}
            over={(layout) =>
              chain !== null && (
                <LinkTrafficLayer flows={computeLinkTraffic(before, snapshot, chain)} layout={layout} />
              )
            }
          />
        </AnimationClockContext.Provider>
      </CardSubcomponentsContext.Provider>
      {snapshot.unidentified.length > 0 && <Unidentified unidentified={snapshot.unidentified} />}
    </LiveCardDataContext.Provider>
  )
}

function ChainLine({ chain: { chain, epoch, joining, members } }: { readonly chain: LiveChainConfig }) {
  return (
    <p class="live-busy">
      Chain <b>{chain}</b> <span class="epoch">epoch {epoch}</span> {members.length} members, the head at the
      left; on the links: entries down and commits up, a second
      {joining !== null && <span class="live-joining">; {joining} is joining</span>}
    </p>
  )
}

/** Lists the processes that have never answered. Their kind is unknown, so the figure cannot draw them. */
function Unidentified({ unidentified }: { readonly unidentified: LiveClusterSnapshot['unidentified'] }) {
  return (
    <ul class="live-unidentified" aria-label="processes that have not answered yet">
      {unidentified.map(({ name, address, error }) => (
        <li key={address}>
          <b>{name}</b> has not answered yet: {error} <KillOrRestartButton name={name} />
        </li>
      ))}
    </ul>
  )
}

function Charts({ points }: { readonly points: readonly RatesAndLatenciesSample[] }) {
  const { times, rates, latencies } = useMemo(() => {
    const line = (label: string, rate: keyof LiveRatesAndLatencies) => ({
      label,
      colour: rate.startsWith('read') ? '--clean' : '--dirty',
      dashed: rate.includes('P99'),
      values: points.map((point) => point.rates?.[rate] ?? null),
    })
    return {
      times: points.map(({ atMs }) => atMs / 1000),
      rates: [line('reads', 'readsPerSecond'), line('writes', 'writesPerSecond')],
      latencies: [
        line('read p50', 'readP50Ms'),
        line('read p99', 'readP99Ms'),
        line('write p50', 'writeP50Ms'),
        line('write p99', 'writeP99Ms'),
      ],
    }
  }, [points])
  if (points.every((point) => point.rates === null))
    return (
      <p class="live-busy">
        Rates and latencies appear when the http ports of the servers have answered twice.
      </p>
    )
  return (
    <div class="live-charts">
      <TimeSeriesChart title="Requests answered" unit="per second" times={times} lines={rates} />
      <TimeSeriesChart title="Latency at the servers’ ports" unit="ms" times={times} lines={latencies} />
    </div>
  )
}

const timeText = (atMs: number) => new Date(atMs).toLocaleTimeString('en-GB')

function StoryList({ story }: { readonly story: readonly ClusterChangeLogLine[] }) {
  const list = useRef<HTMLOListElement>(null)
  useEffect(() => {
    if (list.current !== null) list.current.scrollTop = list.current.scrollHeight
  }, [story.length])
  return (
    <section aria-label="what happened">
      <h3>What happened</h3>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls, and keys must reach it */}
      <ol class="live-story" ref={list} tabIndex={0} aria-live="polite">
        {story.map((line, i) => (
          <li key={`${line.atMs} ${i}`} class={line.kind}>
            <time>{timeText(line.atMs)}</time> {line.text}
          </li>
        ))}
      </ol>
    </section>
  )
}
