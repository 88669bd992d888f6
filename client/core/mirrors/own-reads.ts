/** The reads that a mirror makes for itself. The state machine routes and retries them like other reads. */
import { type ChangefeedCommand, type ReadCommand, STRONG_READ_OPTIONS } from '../../../protocol/commands.ts'
import { ERRORS, StoreError } from '../../../protocol/errors.ts'
import type { ChainId } from '../../../protocol/ids.ts'
import { dispatchRequest, failRequest, INTERNAL_REQUEST_ID } from '../attempts.ts'
import type { ClientOutbox, ReadOperation } from '../events.ts'
import { type ClientMirror, type ClientState, createPendingRequest, type PendingRequest } from '../state.ts'

/** The objects that the parts of a mirror need to handle one event. */
export interface MirrorContext {
  readonly state: ClientState
  readonly out: ClientOutbox
  readonly mirror: ClientMirror
}

const TIMEOUT_MS = 10_000

/**
 * Begins a read. Its request gets an `outcome` when it ends. The limit on outstanding requests does not
 * apply, because the writes of other clients may wait for this one.
 */
export function beginOwnRead(
  { state, out, mirror }: MirrorContext,
  chain: ChainId,
  command: ReadCommand | ChangefeedCommand,
): PendingRequest {
  const operation: ReadOperation = {
    type: 'read',
    id: INTERNAL_REQUEST_ID,
    destination: { type: 'chain', chain },
    command,
    consistency: STRONG_READ_OPTIONS.consistency,
    policy: 'spread',
    timeoutMs: TIMEOUT_MS,
    bytes: 0,
    mirror: mirror.handle,
  }
  const request = createPendingRequest(state, operation, null)
  state.outstandingCount++
  dispatchRequest(state, request, out)
  return request
}

/** Whether a request, of a mirror or not, is in flight or waits for its next attempt. */
export const isUnfinished = ({ calls, waiting }: ClientState, request: PendingRequest): boolean =>
  waiting.has(request) || calls.get(request.call) === request

export function cancelOwnRead({ state, out }: MirrorContext, request: PendingRequest | null): void {
  if (request !== null && isUnfinished(state, request))
    failRequest(state, request, { code: 'ABORTED', message: 'it is no longer needed' }, out)
}

/**
 * Whether an outcome is an error that lasts until somebody removes its cause, such as a revoked grant. The
 * mirror then drops its copy. It keeps the copy after `POSITION_LOST`, when it reads that chain's keys again,
 * and after `UNAUTHENTICATED`, when it catches up once the password is valid again.
 */
export const invalidatesMirror = (outcome: PendingRequest['outcome']): outcome is StoreError =>
  outcome instanceof StoreError &&
  ERRORS[outcome.code].retry === 'never' &&
  outcome.code !== 'POSITION_LOST' &&
  outcome.code !== 'UNAUTHENTICATED'
