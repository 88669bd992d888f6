import { setTimeout as sleep } from 'node:timers/promises'

const PAUSE_MS = 50

/**
 * Retries until there is a result. An exception or null means "not yet".
 *
 * @param what - the error message for a timeout, such as `port 2181 does not serve`.
 */
export async function retryUntilResult<Answer>(
  what: string,
  timeoutMs: number,
  attempt: () => Promise<Answer | null>,
): Promise<Answer> {
  let cause: unknown
  const endMs = performance.now() + timeoutMs
  while (performance.now() < endMs) {
    try {
      const answer = await attempt()
      if (answer !== null) return answer
    } catch (error) {
      cause = error
    }
    await sleep(PAUSE_MS)
  }
  throw new Error(`${what} after ${timeoutMs} ms`, { cause })
}
