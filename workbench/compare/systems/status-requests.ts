/** Asks a third-party server for its status, over TCP or HTTP. */
import { connect } from 'node:net'

const TIMEOUT_MS = 2000

/**
 * Sends a text on a new connection. Collects the answer until the server closes or `isComplete` returns true.
 */
export function sendTcpRequest(
  port: number,
  request: string,
  isComplete: (answer: string) => boolean,
  timeoutMs = TIMEOUT_MS,
): Promise<string> {
  return new Promise((resolve, reject) => {
    let answer = ''
    const socket = connect({ host: '127.0.0.1', port })
    socket.setTimeout(timeoutMs, () => socket.destroy(new Error(`no answer from port ${port}`)))
    socket.once('connect', () => socket.write(request))
    socket.on('data', (chunk: Buffer) => {
      answer += chunk.toString('latin1')
      if (isComplete(answer)) socket.end()
    })
    socket.once('error', reject)
    socket.once('close', () => resolve(answer))
  })
}

/** Sends a GET, or a POST if there is a `body`, and parses the JSON response. @throws after a timeout. */
export async function fetchJson(url: string, body?: unknown): Promise<unknown> {
  const response = await fetch(url, {
    signal: AbortSignal.timeout(TIMEOUT_MS),
    ...(body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) }),
  })
  return response.json()
}
