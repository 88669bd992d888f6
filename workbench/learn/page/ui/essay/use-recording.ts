import { useEffect, useRef, useState } from 'preact/hooks'

/** A recording, and the input of the simulation that made it, such as a scenario or a write rate. */
export interface Recorded<Input, Recording> {
  readonly input: Input
  readonly recording: Recording
}

/**
 * Creates a hook that calls `record` with its input in the background, and caches the recording. Until that
 * is done, or while the input is null, the hook returns the previous recording, or null if there is none. If
 * `record` fails, the hook throws the error while rendering, so that the page's error boundary shows it.
 *
 * Each component makes one recording at a time. It skips an input that is replaced before it is recorded.
 */
export function createRecordingHook<Input, Recording>(record: (input: Input) => Promise<Recording>) {
  const recordings = new Map<Input, Recording>()
  return function useRecording(input: Input | null): Recorded<Input, Recording> | null {
    const [result, setResult] = useState<Recorded<Input, Recording> | Error | null>(null)
    const queue = useRef(Promise.resolve())
    useEffect(() => {
      if (input === null) return
      let isWanted = true
      const recordIfWanted = async () => {
        if (!isWanted) return
        const recording = recordings.get(input) ?? (await record(input))
        recordings.set(input, recording)
        if (isWanted) setResult({ input, recording })
      }
      queue.current = queue.current.then(recordIfWanted).catch(setResult)
      return () => {
        isWanted = false
      }
    }, [input])
    if (result instanceof Error) throw result
    return result
  }
}
