/** Sends one request to the http listener of a process. */
import { httpFailureText, httpGet } from '../../transport/http-get.ts'
import type { TlsOptions } from '../../transport/tls-options.ts'

export interface StatusFetchResult {
  readonly text: string | null
  readonly error: string | null
  /** Whether there was no answer in time. The process may only be busy. */
  readonly isLate?: boolean
}

const WHO = 'it requires a login: give --secret-file, or --user and --password-file'
/** Maximum size of a response. No process of a cluster sends this much. */
const BYTES_MAX = 4 * 1024 * 1024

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

/** Sends a GET request. It never throws and never hangs: any failure is returned in the answer's `error`. */
export function fetchStatusText({
  address,
  path,
  timeoutMs,
  authorization,
  tls,
}: StatusFetchOptions): Promise<StatusFetchResult> {
  return new Promise((resolve) => {
    let text = ''
    const failed = (error: string, isLate = false) => {
      clearTimeout(timer)
      request.destroy()
      resolve({ text: null, error, isLate })
    }
    const { hostname, port } = new URL(`http://${address}`)
    const host = hostname.replace(/^\[|\]$/g, '')
    const request = httpGet({ host, port: Number(port), path, authorization, tls }, (response) => {
      if (response.statusCode === 401) return failed(WHO)
      if (response.statusCode !== 200) return failed(`it answers ${response.statusCode}`)
      response.setEncoding('utf8')
      response.on('data', (part: string) => {
        text += part
        if (text.length > BYTES_MAX) failed('it says too much for a process of a cluster')
      })
      response.on('error', (error) => failed(error.message))
      response.on('end', () => {
        clearTimeout(timer)
        resolve({ text, error: null })
      })
    })
    const timer = setTimeout(() => failed(`no answer in ${timeoutMs} ms`, true), timeoutMs)
    request.on('error', (error) => failed(httpFailureText(error, tls)))
  })
}
