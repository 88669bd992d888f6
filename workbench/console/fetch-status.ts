/** Sends one request to the http listener of a process. */
import { httpFailureText, httpGet } from '../../transport/http-get.ts'
import type { TlsOptions } from '../../transport/tls-options.ts'

export type StatusFetchResult =
  | { readonly type: 'answered'; readonly text: string }
  | { readonly type: 'failed'; readonly error: string }
  /** The process does not accept the login that was sent. */
  | { readonly type: 'refused'; readonly error: string }
  /** There was no answer in time. The process may only be busy. */
  | { readonly type: 'timed-out'; readonly error: string }

const LOGIN_REQUIRED_MESSAGE = 'it requires a login: give --secret-file, or --user and --password-file'
/** The maximum length of a response. No process of a cluster sends this much. */
const RESPONSE_LENGTH_MAX = 4 * 1024 * 1024

export interface StatusFetchOptions {
  /** `host:port`. */
  readonly address: string
  readonly path: string
  readonly timeoutMs: number
  /** The value of the Authorization header, or null to send none. */
  readonly authorization: string | null
  /** Null means plain http. */
  readonly tls: TlsOptions | null
}

/**
 * Sends a GET request, and waits at most `timeoutMs`. Failures of the network or the process are results. It
 * rejects only if the options are invalid, such as a malformed address or TLS key.
 */
export function fetchStatusText({
  address,
  path,
  timeoutMs,
  authorization,
  tls,
}: StatusFetchOptions): Promise<StatusFetchResult> {
  return new Promise((resolve) => {
    let text = ''
    const fail = (error: string, type: 'failed' | 'refused' | 'timed-out' = 'failed') => {
      clearTimeout(timer)
      request.destroy()
      resolve({ type, error })
    }
    const { hostname, port } = new URL(`http://${address}`)
    const host = hostname.replace(/^\[|\]$/g, '')
    const request = httpGet({ host, port: Number(port), path, authorization, tls }, (response) => {
      if (response.statusCode === 401)
        return authorization === null ? fail(LOGIN_REQUIRED_MESSAGE) : fail('it refuses the login', 'refused')
      if (response.statusCode !== 200) return fail(`it answers with HTTP status ${response.statusCode}`)
      response.setEncoding('utf8')
      response.on('data', (part: string) => {
        text += part
        if (text.length > RESPONSE_LENGTH_MAX) fail('its answer is too long for a process of a cluster')
      })
      response.on('error', (error) => fail(error.message))
      response.on('end', () => {
        clearTimeout(timer)
        resolve({ type: 'answered', text })
      })
    })
    const timer = setTimeout(() => fail(`no answer in ${timeoutMs} ms`, 'timed-out'), timeoutMs)
    request.on('error', (error) => fail(httpFailureText(error, tls)))
  })
}
