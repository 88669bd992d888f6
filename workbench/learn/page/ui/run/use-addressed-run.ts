import { useEffect, useRef } from 'preact/hooks'
import { describeLinkError, formatRunRecord, parseRunRecord, type RunRecord } from '../../board/run-record.ts'
import { usePageStore } from './page-store.ts'

/**
 * Like `useState`, for the run of a slide, but the address is the source of truth. If the address has no
 * valid run, the page says why, and the slide shows its initial run.
 *
 * @param fromRecord - throws a `RangeError` if the record is not valid.
 */
export function useAddressedRun<Run>(
  fromRecord: (record: RunRecord) => Run,
  toRecord: (run: Run) => Partial<RunRecord>,
): [run: Run, setRun: (run: Run) => void] {
  const page = usePageStore()
  const { changes } = page.state
  const current = useRef<{ readonly changes: string; readonly run: Run; readonly error?: string } | null>(
    null,
  )
  if (current.current?.changes !== changes) {
    try {
      current.current = { changes, run: fromRecord(parseRunRecord(changes)) }
    } catch (error) {
      current.current = { changes, error: describeLinkError(error), run: fromRecord(parseRunRecord('')) }
    }
  }
  const { run, error } = current.current
  useEffect(() => {
    if (error !== undefined) page.player.fail(error)
  }, [error, changes])
  const setRun = (next: Run) => {
    if (error !== undefined) page.player.dismissError()
    current.current = { changes: formatRunRecord(toRecord(next)), run: next }
    page.set({ changes: current.current.changes })
  }
  return [run, setRun]
}
