/** Displays a real cluster from the status that its processes report. Processes may die at any time. */

import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { ALL_LAYERS, clusterPicture, type Layers } from '../../learn/page/drawing/cluster-picture.ts'
import { ChainSelector } from '../../learn/page/ui/figure/chain-selector.tsx'
import { Figure } from '../../learn/page/ui/figure/figure.tsx'
import {
  type LiveChainConfig,
  type LiveClusterSnapshot,
  type LiveRatesAndLatencies,
  type LiveSample,
  type LiveStoryLine,
  LOGIN_REFUSED_MESSAGE,
} from '../snapshot.ts'
import { ActivityView } from './activity-view.tsx'
import { TimeSeriesChart } from './chart.tsx'
import { liveSnapshotToClusterView } from './cluster-view.ts'
import { type LiveFacts, processControl, withLiveFacts } from './live-picture.ts'
import { killOrRestartProcess, type LiveStreamState } from './live-stream.ts'
import { SlotMapView } from './slot-map.tsx'
import { WithCode } from './with-code.tsx'
import { counted, formatTimeOfDay, toSentence } from './words.ts'

export function LiveView({ state }: { readonly state: LiveStreamState }) {
  const [isDetailed, setIsDetailed] = useState(false)
  const { isDisconnected, snapshot, story, samples, remarks } = state
  if (snapshot === null && !isDisconnected) return <p class="loading">The cluster is being asked…</p>
  if (snapshot?.isLoginRefused && !isDisconnected)
    return (
      <p class="notice" role="alert">
        <WithCode text={toSentence(LOGIN_REFUSED_MESSAGE)} />
      </p>
    )
  const isAllSilent =
    snapshot && ![...snapshot.servers, ...snapshot.coordinators].some(({ answers }) => answers)
  return (
    <>
      {isDisconnected && (
        <p class="notice" role="alert">
          The server of this page does not answer, so the picture may be out of date.
        </p>
      )}
      {isAllSilent && !isDisconnected && (
        <p class="notice" role="alert">
          No process answers. The cluster is down, or this machine is cut off from it.
        </p>
      )}
      {snapshot !== null && <LiveFigure state={state} snapshot={snapshot} isDetailed={isDetailed} />}
      {remarks.length > 0 && (
        <ul class="notice live-remarks" aria-label="status">
          {remarks.map((remark) => (
            <li key={remark}>
              <WithCode text={remark} />
            </li>
          ))}
        </ul>
      )}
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
      <UnidentifiedProcesses facts={facts} />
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

/** Lists the processes that have never answered, and that the figure cannot draw. */
function UnidentifiedProcesses({ facts }: { readonly facts: LiveFacts }) {
  const processes = facts.snapshot.unidentified.filter(({ kind }) => kind === undefined)
  if (processes.length === 0) return null
  return (
    <ul class="live-unidentified" aria-label="processes that have not answered yet">
      {processes.map(({ name, address, error }) => {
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

function Charts({ samples }: { readonly samples: readonly LiveSample[] }) {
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
