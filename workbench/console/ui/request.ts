/** Sends the requests that need the page's secret: those for keys, and for the clients of the cluster. */

const PRECONDITION_FAILED = 412
const SECRET_ITEM = 'catenary-secret'
const INDEFINITE_NOTE = ' The write may have happened.'

/**
 * Keeps the secret in `localStorage`, so that the link to a key also opens in a new tab. Unlike a cookie, it
 * is not sent to servers on other ports. It is worthless once the page's web server has ended.
 */
export const rememberSecret = (secret: string): void => localStorage.setItem(SECRET_ITEM, secret)

/** @throws {Error} with a sentence for the user. Status 412 (Precondition Failed) is not an error. */
export async function requestOrThrow(
  url: string,
  init: RequestInit & { headers?: Record<string, string> } = {},
): Promise<Response> {
  const headers = { ...init.headers, authorization: `Bearer ${localStorage.getItem(SECRET_ITEM)}` }
  const response = await fetch(url, { ...init, headers }).catch(() => {
    const isWrite = init.method !== undefined
    throw new Error(`The server of this page does not answer.${isWrite ? INDEFINITE_NOTE : ''}`)
  })
  if (response.ok || response.status === PRECONDITION_FAILED) return response
  const { message = response.statusText, outcome = '' } =
    (await response.json().catch(() => ({}))).error ?? {}
  const sentence = `${message.charAt(0).toUpperCase()}${message.slice(1)}.`
  throw new Error(outcome === 'indefinite' ? sentence + INDEFINITE_NOTE : sentence)
}

export const getJson = async (url: string) => (await requestOrThrow(url)).json()
