import { StoreError } from '../protocol/errors.ts'

export const notServingError = (why: string): StoreError =>
  new StoreError('NOT_SERVING', `${why}; ask another server`)

/**
 * Returns the error that a port reports for a failed call. If this process has ended the call, the error says
 * why, because its caller has not given up.
 */
export function explainEndedCall(error: StoreError, whyEnded: () => string | null): StoreError {
  const { code, outcome } = error
  const why = code === 'ABORTED' || code === 'CLOSED' ? whyEnded() : null
  if (why === null) return error
  if (outcome === 'definite') return notServingError(why)
  return new StoreError('CONNECTION_LOST', `${why}; the write may have happened`, { outcome })
}
