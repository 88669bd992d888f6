import { CoordinatorError } from '../../../client/coordinator/errors.ts'

export const coordinatorErrorCode = (error: unknown): string | null =>
  error instanceof CoordinatorError ? error.code : null

/**
 * Whether an error means that the connection or the session is lost. The request is then repeated on the next
 * connection or session.
 */
export const isConnectionOrSessionLost = (error: unknown): boolean => {
  const code = coordinatorErrorCode(error)
  return (
    code === 'CONNECTION_LOSS' || code === 'SESSION_EXPIRED' || code === 'SESSION_MOVED' || code === 'CLOSED'
  )
}
