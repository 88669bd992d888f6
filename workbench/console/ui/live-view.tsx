/** Displays a real cluster from the status that its processes report. Processes may die at any time. */

import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { ALL_LAYERS, clusterPicture, type Layers } from '../../learn/page/drawing/cluster-picture.ts'
import { ChainSelector } from '../../learn/page/ui/figure/chain-selector.tsx'
import { Figure } from '../../learn/page/ui/figure/figure.tsx'
import type {
  LiveChainConfig,
  LiveClusterSnapshot,
  LiveRatesAndLatencies,
  LiveStoryLine,
} from '../snapshot.ts'
import { ActivityView } from './activity-view.tsx'
import { TimeSeriesChart } from './chart.tsx'
import { liveSnapshotToClusterView } from './cluster-view.ts'
import { type LiveFacts, processControl, withLiveFacts } from './live-picture.ts'
import { killOrRestartProcess, type LiveStreamState, type RatesAndLatenciesSample } from './live-stream.ts'
import { SlotMapView } from './slot-map.tsx'
import { counted, formatTimeOfDay } from './words.ts'

export function LiveView({ state }: { readonly state: LiveStreamState }) {
  const [isDetailed, setIsDetailed] = useState(false)
  const { isDisconnected, snapshot, story, samples } = state
  if (snapshot === null && !isDisconnected) return <p class="loading">The cluster is being asked…</p>
  return (
    <>
      {isDisconnected && (
        <p class="notice" role="alert">
          The server of this page does not answer, so the picture may be out of date.
        </p>
      )}
      {snapshot !== null && <LiveFigure state={state} snapshot={snapshot} isDetailed={isDetailed} />}
      <div class="pills">
        <button type="button" aria-pressed={isDetailed} onClick={() => setIsDetailed(!isDetailed)}>
          Details
        </button>
      </div>
      {isDetailed && <SlotMapView chains={snapshot?.chains ?? []} />}
      <Charts samples={samples} />
      <StoryList story={story} />
      <ActivityView />
    </>
  )
}

/** The layers of the figure while “Details” is off. */
const PLAIN_LAYERS: Layers = { names: true, leases: true, coordinators: 'all' }

/** The figure is redrawn this often, so that each lease keeps running down between two polls. */
const REDRAW_MS = 100

function LiveFigure({
  state,
  snapshot,
  isDetailed,
}: {
  readonly isDetailed: boolean
  readonly state: LiveStreamState
  readonly snapshot: LiveClusterSnapshot
}) {
  const [chosen, setChosen] = useState<string | null>(null)
  const { controls, arrivedAtMs, leaseLengthMs } = state
  const [problem, setProblem] = useState<string | null>(null)
  const before = state.earlierSnapshots[0] ?? null
  const chain = snapshot.chains.find((each) => each.chain === chosen) ?? snapshot.chains[0] ?? null
  const view = useMemo(
    () => liveSnapshotToClusterView(snapshot, chain?.chain ?? null, { atMs: arrivedAtMs, leaseLengthMs }),
    [snapshot, chain?.chain, arrivedAtMs, leaseLengthMs],
  )
  const [nowMs, setNowMs] = useState(Date.now)
  useEffect(() => {
    const timer = setInterval(() => setNowMs(Date.now()), REDRAW_MS)
    return () => clearInterval(timer)
  }, [])
  const facts: LiveFacts = {
    snapshot,
    before,
    chain,
    controls,
    isDetailed,
    act: (process, action) =>
      void killOrRestartProcess(controls?.token ?? '', process, action).then(setProblem),
  }
  const layers = isDetailed ? ALL_LAYERS : PLAIN_LAYERS
  const picture = clusterPicture(view, { nowMs, layers, chain: chain?.chain ?? null })
  return (
    <>
      {problem !== null && (
        <p class="notice" role="alert">
          {problem}
        </p>
      )}
      {controls?.busy != null && <p class="live-note">The buttons are disabled: {controls.busy}.</p>}
      <ChainSelector configs={view.configs} chosen={chosen} onChoose={setChosen} />
      <Figure picture={withLiveFacts(picture, facts)} label="The processes of the cluster" />
      {isDetailed && chain !== null && <ChainSummary chain={chain} />}
      {snapshot.unidentified.length > 0 && <UnidentifiedProcesses facts={facts} />}
    </>
  )
}

function ChainSummary({ chain: { chain, epoch, joining, members } }: { readonly chain: LiveChainConfig }) {
  return (
    <p class="live-note">
      Chain <b>{chain}</b> is in epoch {epoch} and has {counted(members.length, 'member')}. A link shows the
      entries (→) and the commits (←) of each second
      {joining !== null && <span class="live-joining">; {joining} is joining</span>}
    </p>
  )
}

/** Lists the processes that have never answered. Their kind is unknown, so the figure cannot draw them. */
function UnidentifiedProcesses({ facts }: { readonly facts: LiveFacts }) {
  return (
    <ul class="live-unidentified" aria-label="processes that have not answered yet">
      {facts.snapshot.unidentified.map(({ name, address, error }) => {
        const control = processControl(name, facts)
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
                {control.action}
              </button>
            )}
          </li>
        )
      })}
    </ul>
  )
}

function Charts({ samples }: { readonly samples: readonly RatesAndLatenciesSample[] }) {
  const { times, rates, latencies } = useMemo(() => {
    const line = (label: string, metric: keyof LiveRatesAndLatencies) => ({
      label,
      colour: metric.startsWith('read') ? '--good' : '--dirty',
      dashed: metric.includes('P99'),
      values: samples.map((sample) => sample.rates?.[metric] ?? null),
    })
    return {
      times: samples.map(({ atMs }) => atMs / 1000),
      rates: [line('reads', 'readsPerSecond'), line('writes', 'writesPerSecond')],
      latencies: [
        line('read p50', 'readP50Ms'),
        line('read p99', 'readP99Ms'),
        line('write p50', 'writeP50Ms'),
        line('write p99', 'writeP99Ms'),
      ],
    }
  }, [samples])
  if (samples.every((sample) => sample.rates === null))
    return (
      <p class="live-note">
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

function StoryList({ story }: { readonly story: readonly LiveStoryLine[] }) {
  const list = useRef<HTMLOListElement>(null)
  useEffect(() => {
    if (list.current !== null) list.current.scrollTop = list.current.scrollHeight
  }, [story.at(-1)])
  return (
    <section aria-label="what happened">
      <h3>What happened</h3>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls, and keys must reach it */}
      <ol class="live-story" ref={list} tabIndex={0} aria-live="polite">
        {story.map((line, i) => (
          <li key={`${line.atMs} ${i}`} class={line.kind}>
            <time>{formatTimeOfDay(line.atMs)}</time> {line.text}
          </li>
        ))}
      </ol>
    </section>
  )
}
