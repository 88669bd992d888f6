import { useEffect, useRef, useState } from 'preact/hooks'

export interface Recorded<Script, Recording> {
  readonly script: Script
  readonly recording: Recording
}

/**
 * Creates a hook that simulates a script in the background, and caches the recording. Until that is done, or
 * while the script is null, the hook returns the previous recording. The hook throws if a simulation fails.
 *
 * A figure runs one simulation at a time. It skips a script that is replaced before its simulation begins.
 */
export function createRecordingHook<Script, Recording>(record: (script: Script) => Promise<Recording>) {
  const recordings = new Map<Script, Recording>()
  return function useRecording(script: Script | null): Recorded<Script, Recording> | null {
    const [result, setResult] = useState<Recorded<Script, Recording> | Error | null>(null)
    const queue = useRef(Promise.resolve())
    useEffect(() => {
      if (script === null) return
      let isWanted = true
      const recordIfWanted = async () => {
        if (!isWanted) return
        const recording = recordings.get(script) ?? (await record(script))
        recordings.set(script, recording)
        if (isWanted) setResult({ script, recording })
      }
      queue.current = queue.current.then(recordIfWanted).catch(setResult)
      return () => {
        isWanted = false
      }
    }, [script])
    if (result instanceof Error) throw result
    return result
  }
}
