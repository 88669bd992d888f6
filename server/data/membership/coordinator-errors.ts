import { isCoordinatorError } from '../../../client/coordinator/errors.ts'

/**
 * Whether an error means that the connection or the session is lost. The request is then repeated on the next
 * connection or session.
 */
export const isConnectionOrSessionLost = (error: unknown): boolean =>
  isCoordinatorError(error, 'CONNECTION_LOSS', 'SESSION_EXPIRED', 'SESSION_MOVED', 'CLOSED')
