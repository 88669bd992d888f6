/**
 * An `EventSource` connects again when its stream ends, but gives up for good at any status other than 200
 * (HTML §9.2.3). So a transient failure is sent with status 200, as the only event of a stream.
 */
import type { ServerResponse } from 'node:http'
import type { StoreError } from '../../protocol/errors.ts'
import { errorToJson, httpStatusOfError } from '../json-records.ts'

export const EVENT_STREAM_HEADERS = {
  'content-type': 'text/event-stream',
  'cache-control': 'no-store',
  'x-content-type-options': 'nosniff',
  'x-accel-buffering': 'no',
}

/** The statuses of failures that pass by themselves, so that a retry may succeed. */
const TRANSIENT_STATUSES = [429, 503, 504]
const RETRY_MS_MIN = 1000
const RETRY_JITTER_MS = 2000
const CHANGES_URL = /^(https?:\/\/[^/]*)?\/changes(\?|$)/

/** Returns the line that sets the pause before a reconnection. A random pause spreads the clients out. */
export const retryLine = (): string =>
  `retry: ${RETRY_MS_MIN + Math.floor(Math.random() * RETRY_JITTER_MS)}\n`

const statusOfFailedStream = new WeakMap<ServerResponse, number>()

/** Returns the status of a response. A stream that has ended with a failure has the status of that failure. */
export const effectiveStatus = (response: ServerResponse): number =>
  statusOfFailedStream.get(response) ?? response.statusCode

/**
 * Ends a stream with the event `failure`, and remembers the error's status for `effectiveStatus`.
 * @param id - the event id at which the caller resumes. If it is empty, the event gets no id.
 */
export function endWithFailureEvent(response: ServerResponse, error: StoreError, id = ''): void {
  statusOfFailedStream.set(response, httpStatusOfError(error))
  const idLine = id === '' ? '' : `id: ${id}\n`
  response.end(`event: failure\n${idLine}data: ${JSON.stringify(errorToJson(error))}\n\n`)
}

/**
 * Tells the caller to connect again, if it has asked for `/changes` as an `EventSource` does, and the failure
 * is transient.
 *
 * @returns whether the request is answered.
 */
export function askEventSourceToRetry(response: ServerResponse, error: StoreError): boolean {
  const { method, url = '', headers } = response.req
  const isEventSource =
    method === 'GET' && CHANGES_URL.test(url) && /text\/event-stream/i.test(headers.accept ?? '')
  if (!isEventSource || !TRANSIENT_STATUSES.includes(httpStatusOfError(error))) return false
  // Repeat the caller's id. By the standard, a first event without an id would erase it (HTML §9.2.6).
  const id = String(headers['last-event-id'] ?? '')
  // A new connection lets a load balancer choose another server.
  response.writeHead(200, { ...EVENT_STREAM_HEADERS, connection: 'close' })
  response.write(retryLine())
  endWithFailureEvent(response, error, id)
  return true
}
