/**
 * Answers the checks at a server's http port until the real listener takes over, so that no liveness probe
 * ends a start. It runs in a thread of its own, because replaying the log holds the event loop.
 */
import type * as Net from 'node:net'
import type * as Threads from 'node:worker_threads'
import { Worker } from 'node:worker_threads'
import type { Address } from '../../../protocol/transport.ts'

export interface StartListener {
  /** Frees the port. It may be called more than once. */
  readonly close: () => Promise<void>
}

const HEARTBEAT_MS = 10_000

/** If the port is 0 or is taken, nothing listens. The real listener then reports the reason. */
export function openStartListener({ host, port }: Address): StartListener {
  if (port === 0) return { close: async () => {} }
  const source = `(${serveChecks})(require('node:worker_threads'), require('node:net'))`
  const worker = new Worker(source, { eval: true, execArgv: [], workerData: { host, port } })
  worker.on('error', () => {}).unref()
  const heartbeat = setInterval(() => worker.postMessage(null), HEARTBEAT_MS).unref()
  return {
    close: async () => {
      clearInterval(heartbeat)
      await worker.terminate()
    },
  }
}

/**
 * The thread is started from this function's source text, so it must not refer to anything else in this file.
 */
function serveChecks({ parentPort, workerData }: typeof Threads, net: typeof Net): void {
  /** An event loop that is held for this long is taken to be in an endless loop. */
  const HELD_MS_MAX = 15 * 60_000
  let heardAtMs = performance.now()
  parentPort?.on('message', () => {
    heardAtMs = performance.now()
  })
  const server = net.createServer((socket) => {
    const timer = setTimeout(() => socket.destroy(), 5000)
    let text = ''
    socket.on('error', () => {}).on('close', () => clearTimeout(timer))
    socket.on('data', (bytes) => {
      if (socket.writableEnded) return
      text += bytes.toString('latin1', 0, 64)
      if (text.length < 16) return
      const [, method, check] = /^(GET|HEAD) \/(health|ready|synced)z[ ?]/.exec(text) ?? []
      // Every other caller must try again later, as it would if nothing listened.
      if (check === undefined) return void socket.destroy()
      const isHung = performance.now() - heardAtMs > HELD_MS_MAX
      const isOk = check === 'health' && !isHung
      const body = isOk ? 'ok\n' : isHung ? 'the start hangs\n' : 'this server is starting\n'
      const head = `HTTP/1.1 ${isOk ? '200 OK' : '503 Service Unavailable'}\r\nconnection: close\r\n`
      socket.end(`${head}content-length: ${body.length}\r\n\r\n${method === 'GET' ? body : ''}`)
    })
  })
  server.maxConnections = 64
  server.listen(workerData)
}
