import { setTimeout as sleep } from 'node:timers/promises'

const PAUSE_MS = 50

/**
 * Retries until there is a result. An exception or null means "not yet".
 *
 * @param timeoutMessage - such as `port 2181 does not serve`.
 */
export async function retryUntilResult<Result>(
  timeoutMessage: string,
  timeoutMs: number,
  attempt: () => Promise<Result | null>,
): Promise<Result> {
  let cause: unknown
  const endMs = performance.now() + timeoutMs
  while (performance.now() < endMs) {
    try {
      const result = await attempt()
      if (result !== null) return result
    } catch (error) {
      cause = error
    }
    await sleep(PAUSE_MS)
  }
  throw new Error(`${timeoutMessage} after ${timeoutMs} ms`, { cause })
}
