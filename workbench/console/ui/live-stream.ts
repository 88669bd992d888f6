import { useEffect, useState } from 'preact/hooks'
import type {
  ClusterChangeLogLine,
  LiveClusterSnapshot,
  LiveProcessControls,
  LiveRatesAndLatencies,
  LiveStreamEvent,
} from '../snapshot.ts'

export interface RatesAndLatenciesSample {
  readonly atMs: number
  readonly rates: LiveRatesAndLatencies | null
}

export interface LiveStreamState {
  /** Whether the page's web server has stopped answering. */
  readonly isLost: boolean
  readonly snapshot: LiveClusterSnapshot | null
  /** The arrival time of the snapshot, by the browser's clock. */
  readonly cameMs: number
  /**
   * The last few snapshots of the cluster. Rates are averaged over several polls, because the timing of a
   * single poll is imprecise.
   */
  readonly before: readonly LiveClusterSnapshot[]
  /** The length of a fresh lease, estimated as the longest remaining time seen so far. */
  readonly leaseLengthMs: number
  readonly story: readonly ClusterChangeLogLine[]
  readonly points: readonly RatesAndLatenciesSample[]
  readonly controls: LiveProcessControls | null
}

const STORY_MAX = 500
/** The number of points that a chart keeps: five minutes at two polls per second. */
const POINTS_MAX = 600

/** The number of earlier snapshots that are kept: two seconds at two polls per second. */
const BEFORE_MAX = 4

const NOTHING: LiveStreamState = {
  isLost: false,
  snapshot: null,
  cameMs: 0,
  before: [],
  leaseLengthMs: 1,
  story: [],
  points: [],
  controls: null,
}

/** Subscribes to the web server's event stream. The browser reconnects by itself. */
export function useLiveStream(isWanted: boolean): LiveStreamState {
  const [state, setState] = useState(NOTHING)
  useEffect(() => {
    if (!isWanted) return
    const source = new EventSource('/live/events')
    let fresh = true
    source.onopen = () => {
      fresh = true
    }
    source.onmessage = ({ data }: MessageEvent<string>) => {
      const event = JSON.parse(data) as LiveStreamEvent
      const isFirstEvent = fresh
      fresh = false
      setState((old) => applyEvent(old, event, isFirstEvent))
    }
    source.onerror = () => setState((old) => ({ ...old, isLost: true }))
    return () => source.close()
  }, [isWanted])
  return state
}

/** @param isFirstEvent - true for the first event of a connection, which carries the whole event log. */
function applyEvent(old: LiveStreamState, event: LiveStreamEvent, isFirstEvent: boolean): LiveStreamState {
  const { snapshot, story, controls } = event
  return {
    isLost: false,
    snapshot,
    cameMs: Date.now(),
    before: old.snapshot === null ? [] : [...old.before, old.snapshot].slice(-BEFORE_MAX),
    leaseLengthMs: Math.max(old.leaseLengthMs, ...snapshot.servers.map(({ leaseMs }) => leaseMs)),
    controls,
    story: isFirstEvent ? story : [...old.story, ...story].slice(-STORY_MAX),
    points: [...old.points, { atMs: snapshot.atMs, rates: snapshot.rates }].slice(-POINTS_MAX),
  }
}

/** @returns an error message, or null on success. */
export async function killOrRestartProcess(
  token: string,
  process: string,
  what: 'kill' | 'restart',
): Promise<string | null> {
  try {
    const body = JSON.stringify({ token, process, do: what })
    const response = await fetch('/live/act', { method: 'POST', body })
    return response.ok ? null : (await response.text()).trim()
  } catch {
    return 'the server of this page does not answer'
  }
}
