import { useEffect, useState } from 'preact/hooks'
import type {
  ClusterChangeLogLine,
  LiveClusterSnapshot,
  LiveProcessControls,
  LiveRatesAndLatencies,
  LiveStreamEvent,
} from '../../../live/snapshot.ts'

export interface RatesAndLatenciesSample {
  readonly atMs: number
  readonly rates: LiveRatesAndLatencies | null
}

export interface LiveStreamState {
  /** `alone` means that the page is served without a cluster. */
  readonly status: 'connecting' | 'alone' | 'live' | 'lost'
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
  status: 'connecting',
  snapshot: null,
  cameMs: 0,
  before: [],
  leaseLengthMs: 1,
  story: [],
  points: [],
  controls: null,
}

/**
 * Subscribes to the web server's event stream while the view is displayed. The browser reconnects
 * automatically.
 */
export function useLiveStream(): LiveStreamState {
  const [state, setState] = useState(NOTHING)
  useEffect(() => {
    if (!location.protocol.startsWith('http')) return setState({ ...NOTHING, status: 'alone' })
    const source = new EventSource('/live/events')
    let fresh = true
    source.onopen = () => {
      fresh = true
    }
    source.onmessage = ({ data }: MessageEvent<string>) => {
      const event = JSON.parse(data) as LiveStreamEvent
      if (event.type === 'alone') {
        source.close()
        return setState({ ...NOTHING, status: 'alone' })
      }
      const anew = fresh
      fresh = false
      setState((old) => after(old, event, anew))
    }
    source.onerror = () => {
      const gone = source.readyState === EventSource.CLOSED
      setState((old) => ({ ...old, status: gone && old.snapshot === null ? 'alone' : 'lost' }))
    }
    return () => source.close()
  }, [])
  return state
}

/** @param anew - true for the first event of a connection, which carries the whole event log. */
function after(
  old: LiveStreamState,
  event: LiveStreamEvent & { type: 'look' },
  anew: boolean,
): LiveStreamState {
  const { snapshot, story, controls } = event
  return {
    status: 'live',
    snapshot,
    cameMs: Date.now(),
    before: old.snapshot === null ? [] : [...old.before, old.snapshot].slice(-BEFORE_MAX),
    leaseLengthMs: Math.max(old.leaseLengthMs, ...snapshot.servers.map(({ leaseMs }) => leaseMs)),
    controls,
    story: anew ? story : [...old.story, ...story].slice(-STORY_MAX),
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
