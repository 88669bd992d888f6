/**
 * A browser opens only six connections to one server, for all its tabs together. If streams took them all, a
 * save would wait for ever. So a page has one stream, only while it is visible, and only with one of a few slots.
 */
import { useEffect, useState } from 'preact/hooks'
import { useIsVisible } from './use-polled.ts'

const SLOT_NAMES = ['stream-1', 'stream-2', 'stream-3', 'stream-4']
/** A page that has got no slot in this time tells the user why. */
const CROWDED_AFTER_MS = 1_000

/** `crowded`: the page is waiting, because other windows hold all slots. */
export type StreamSlot = 'held' | 'none' | 'crowded'

export function useStreamSlot(isWanted: boolean): StreamSlot {
  const [slot, setSlot] = useState<StreamSlot>('none')
  const isVisible = useIsVisible()
  useEffect(() => {
    if (!isWanted || !isVisible) return
    const waiting = new AbortController()
    const released = Promise.withResolvers<void>()
    const timer = setTimeout(() => setSlot('crowded'), CROWDED_AFTER_MS)
    const hold = () => {
      if (waiting.signal.aborted) return // another slot was granted at the same time
      waiting.abort()
      clearTimeout(timer)
      setSlot('held')
      return released.promise
    }
    // The page waits for all slots, and keeps the first. The other requests are rejected by the abort.
    // Browsers have no locks for a page that is forwarded to another host without TLS.
    if (!isSecureContext) void hold()
    else
      for (const name of SLOT_NAMES)
        navigator.locks.request(name, { signal: waiting.signal }, hold).catch(() => {})
    return () => {
      waiting.abort()
      clearTimeout(timer)
      released.resolve()
      setSlot('none')
    }
  }, [isWanted, isVisible])
  return slot
}
