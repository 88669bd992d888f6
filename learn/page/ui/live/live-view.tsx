/** Displays a real cluster from the status that its processes report. Processes may die at any time. */

import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import type {
  ClusterChangeLogLine,
  LiveChainConfig,
  LiveClusterSnapshot,
  LiveRatesAndLatencies,
} from '../../../live/snapshot.ts'
import { ALL_LAYERS, clusterPicture } from '../../drawing/cluster-picture.ts'
import { ChainSelector } from '../figure/chain-choice.tsx'
import { Figure } from '../figure/figure.tsx'
import { Tabs } from '../parts/tabs.tsx'
import { usePageStore } from '../run/page.ts'
import { TimeSeriesChart } from './chart.tsx'
import { HealthPage } from './health-page.tsx'
import './live.css'
import { liveSnapshotToClusterView } from './live-board.ts'
import { killOrRestart, type LiveFacts, withLiveFacts } from './live-picture.ts'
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

/** The figure is redrawn this often, so that each lease keeps running down between two polls. */
const EVERY_MS = 100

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
  const [nowMs, setNowMs] = useState(Date.now)
  useEffect(() => {
    const timer = setInterval(() => setNowMs(Date.now()), EVERY_MS)
    return () => clearInterval(timer)
  }, [])
  const facts: LiveFacts = {
    snapshot,
    before,
    chain,
    controls,
    act: (process, what) => void killOrRestartProcess(controls?.token ?? '', process, what).then(setProblem),
  }
  const picture = clusterPicture(view, { nowMs, layers: ALL_LAYERS, chain: chain?.chain ?? null })
  return (
    <>
      {problem !== null && (
        <p class="notice" role="alert">
          {problem}
        </p>
      )}
      {controls?.busy != null && <p class="live-busy">No buttons yet: {controls.busy}.</p>}
      <ChainSelector configs={view.configs} />
      {chain !== null && <ChainLine chain={chain} />}
      <Figure picture={withLiveFacts(picture, facts)} label="The processes of the cluster" />
      {snapshot.unidentified.length > 0 && <Unidentified facts={facts} />}
    </>
  )
}

function ChainLine({ chain: { chain, epoch, joining, members } }: { readonly chain: LiveChainConfig }) {
  return (
    <p class="live-busy">
      Chain <b>{chain}</b> is in epoch {epoch} and has {members.length} members. A link shows the entries (→)
      and the commits (←) of each second
      {joining !== null && <span class="live-joining">; {joining} is joining</span>}
    </p>
  )
}

/** Lists the processes that have never answered. Their kind is unknown, so the figure cannot draw them. */
function Unidentified({ facts }: { readonly facts: LiveFacts }) {
  return (
    <ul class="live-unidentified" aria-label="processes that have not answered yet">
      {facts.snapshot.unidentified.map(({ name, address, error }) => {
        const control = killOrRestart(name, facts)
        return (
          <li key={address}>
            <b>{name}</b> has not answered yet: {error}{' '}
            {control !== null && (
              <button
                type="button"
                aria-label={control.label}
                disabled={control.isDisabled}
                onClick={control.press}
              >
                {control.what}
              </button>
            )}
          </li>
        )
      })}
    </ul>
  )
}

function Charts({ points }: { readonly points: readonly RatesAndLatenciesSample[] }) {
  const { times, rates, latencies } = useMemo(() => {
    const line = (label: string, rate: keyof LiveRatesAndLatencies) => ({
      label,
      colour: rate.startsWith('read') ? '--good' : '--dirty',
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
