import { useEffect, useState } from 'preact/hooks'
import {
  type LiveClusterSnapshot,
  type LiveProcessControls,
  type LiveSample,
  type LiveStoryLine,
  type LiveStreamEvent,
  SAMPLES_MAX,
} from '../snapshot.ts'
import { watchForSilence } from './silence.ts'

export interface LiveStreamState {
  /** Whether the page's web server has stopped answering. */
  readonly isDisconnected: boolean
  readonly snapshot: LiveClusterSnapshot | null
  /** The arrival time of the snapshot, by the browser's clock. */
  readonly arrivedAtMs: number
  /**
   * The last few snapshots of the cluster. Rates are averaged over several polls, because the timing of a
   * single poll is imprecise.
   */
  readonly earlierSnapshots: readonly LiveClusterSnapshot[]
  /** The length of a fresh lease, estimated as the longest remaining time seen so far. */
  readonly leaseLengthMs: number
  /** The lines that say what has happened in the cluster, oldest first. */
  readonly story: readonly LiveStoryLine[]
  readonly samples: readonly LiveSample[]
  readonly remarks: readonly string[]
  readonly controls: LiveProcessControls | null
}

const STORY_LINES_MAX = 500

/** The number of earlier snapshots that are kept: two seconds at two polls per second. */
const EARLIER_SNAPSHOTS_MAX = 4

const INITIAL_STATE: LiveStreamState = {
  isDisconnected: false,
  snapshot: null,
  arrivedAtMs: 0,
  earlierSnapshots: [],
  leaseLengthMs: 1, // any real lease is longer, and replaces this
  story: [],
  samples: [],
  remarks: [],
  controls: null,
}

/** Subscribes to the web server's event stream. The browser reconnects by itself. */
export function useLiveStream(isEnabled: boolean): LiveStreamState {
  const [state, setState] = useState(INITIAL_STATE)
  useEffect(() => {
    if (!isEnabled) return
    const source = new EventSource('/live/events')
    const onLost = () => setState((old) => ({ ...old, isDisconnected: true }))
    const silence = watchForSilence(onLost)
    let isNewConnection = true
    source.onopen = () => {
      isNewConnection = true
    }
    source.onmessage = ({ data }: MessageEvent<string>) => {
      silence.heard()
      const event = JSON.parse(data) as LiveStreamEvent
      const isFirstEvent = isNewConnection
      isNewConnection = false
      setState((old) => applyEvent(old, event, isFirstEvent))
    }
    source.onerror = onLost
    return () => {
      silence.stop()
      source.close()
    }
  }, [isEnabled])
  return state
}

/** @param isFirstEvent - true for the first event of a connection, which carries the whole story and all samples. */
function applyEvent(old: LiveStreamState, event: LiveStreamEvent, isFirstEvent: boolean): LiveStreamState {
  const { snapshot, story, samples, remarks, controls } = event
  return {
    isDisconnected: false,
    snapshot,
    arrivedAtMs: Date.now(),
    earlierSnapshots:
      old.snapshot === null || isFirstEvent
        ? []
        : [...old.earlierSnapshots, old.snapshot].slice(-EARLIER_SNAPSHOTS_MAX),
    leaseLengthMs: Math.max(old.leaseLengthMs, ...snapshot.servers.map(({ leaseMs }) => leaseMs)),
    controls,
    remarks,
    story: isFirstEvent ? story : [...old.story, ...story].slice(-STORY_LINES_MAX),
    samples: isFirstEvent ? samples : [...old.samples, ...samples].slice(-SAMPLES_MAX),
  }
}

/**
 * @param token - the token of `LiveProcessControls`, which authorizes the request.
 * @returns an error message, or null on success.
 */
export async function killOrRestartProcess(
  token: string,
  process: string,
  action: 'kill' | 'restart',
): Promise<string | null> {
  try {
    const body = JSON.stringify({ token, process, do: action })
    const response = await fetch('/live/act', { method: 'POST', body })
    return response.ok ? null : (await response.text()).trim()
  } catch {
    return 'the server of this page does not answer'
  }
}
