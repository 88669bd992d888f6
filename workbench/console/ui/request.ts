/** Sends the requests that need the page's secret: those for keys, and for the clients of the cluster. */
import { toSentence } from './words.ts'

const TIMEOUT_MS = 60_000
const PRECONDITION_FAILED = 412
const SECRET_ITEM = 'catenary-secret'
const INDEFINITE_NOTE = ' The write may have happened.'

/**
 * Keeps the secret in `localStorage`, so that the link to a key also opens in a new tab. Unlike a cookie, it
 * is not sent to servers on other ports. It is worthless once the page's web server has ended.
 */
export const rememberSecret = (secret: string): void => localStorage.setItem(SECRET_ITEM, secret)

/** A request has failed. The message is a sentence for the user. */
export class RequestError extends Error {
  /** The code of the store's error, or null if there is none. */
  readonly code: string | null

  constructor(message: string, code: string | null = null) {
    super(message)
    this.code = code
  }
}

/** Returns a signal that also aborts when the page's web server takes too long to answer. */
export const withTimeout = (signal?: AbortSignal): AbortSignal =>
  AbortSignal.any([AbortSignal.timeout(TIMEOUT_MS), ...(signal ? [signal] : [])])

/** @throws {RequestError} Status 412 (Precondition Failed) is not an error. */
export async function requestOrThrow(
  url: string,
  init: RequestInit & { headers?: Record<string, string> },
): Promise<Response> {
  const headers = { ...init.headers, authorization: `Bearer ${localStorage.getItem(SECRET_ITEM)}` }
  const response = await fetch(url, { signal: withTimeout(), ...init, headers }).catch(() => {
    const isWrite = init.method !== undefined
    throw new RequestError(`The server of this page does not answer.${isWrite ? INDEFINITE_NOTE : ''}`)
  })
  if (response.ok || response.status === PRECONDITION_FAILED) return response
  const {
    message = response.statusText,
    outcome = '',
    code = null,
  } = (await response.json().catch(() => ({}))).error ?? {}
  const mayHaveWritten = outcome === 'indefinite' && init.method !== undefined
  throw new RequestError(toSentence(message) + (mayHaveWritten ? INDEFINITE_NOTE : ''), code)
}

export const getJson = async (url: string, signal?: AbortSignal) =>
  (await requestOrThrow(url, { signal: withTimeout(signal) })).json()

export const isForbidden = (error: unknown): boolean =>
  error instanceof RequestError && error.code === 'FORBIDDEN'
