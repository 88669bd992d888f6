/** The program of the thread that `start-listener.ts` starts. */
import { createServer, type ServerResponse } from 'node:http'
import { Server as TcpServer } from 'node:net'
import { parentPort, workerData } from 'node:worker_threads'
import { StoreError } from '../../../protocol/errors.ts'
import { askEventSourceToRetry } from '../../../runtime/http/event-stream.ts'
import { errorToJson } from '../../../runtime/json-records.ts'
import { unidentifiedConnectionsMax } from '../../../transport/descriptor-limits.ts'

/** The thread answers `close` with a message as soon as the port is free. */
export type StartListenerMessage = { readonly type: 'heartbeat' } | { readonly type: 'close' }

/** If the main thread sends no heartbeat for this long, it is taken to be in an endless loop. */
const SILENCE_MS_MAX = 15 * 60_000
/** A connection is closed after this time, even if its request has not arrived. */
const CONNECTION_MS_MAX = 5000
const CONNECTIONS_MAX = unidentifiedConnectionsMax(1024)
/** The real listener has the same limit. */
const HEADER_BYTES_MAX = 32 * 1024
const HEALTH_CHECKS = ['healthz', 'readyz', 'syncedz']
/** The paths of applications and monitors, which are answered with a request to try again. */
const REFUSED_PATHS = ['kv', 'changes', 'metrics']
const STARTING_TEXT = 'this server is starting'

let lastHeartbeatAtMs = performance.now()

const server = createServer({ maxHeaderSize: HEADER_BYTES_MAX }, ({ url = '' }, response) => {
  response.setHeader('connection', 'close')
  const [, firstSegment = ''] = url.split(/[/?]/)
  if (HEALTH_CHECKS.includes(firstSegment)) return answerHealthCheck(response, firstSegment)
  if (REFUSED_PATHS.includes(firstSegment)) return refuse(response)
  // The other paths are for our own processes and commands, which try again after a broken connection.
  response.destroy()
})
server.on('connection', (socket) => {
  const timer = setTimeout(() => socket.destroy(), CONNECTION_MS_MAX)
  socket.on('close', () => clearTimeout(timer))
})
// This listener has no TLS, which would slow the server's start, so a TLS handshake ends up here. Such a
// client has not sent its request yet, so it can safely ask another server.
server.on('clientError', (_, socket) => socket.destroy())
server.maxConnections = CONNECTIONS_MAX
server.listen(workerData)

parentPort?.on('message', ({ type }: StartListenerMessage) => {
  lastHeartbeatAtMs = performance.now()
  if (type !== 'close') return
  // The `close` of an http server would also drop the connections whose request is still on its way.
  TcpServer.prototype.close.call(server, () => parentPort?.close())
  parentPort?.postMessage(null) // tells the main thread that the port is free
})

function answerHealthCheck(response: ServerResponse, check: string): void {
  const isHung = performance.now() - lastHeartbeatAtMs > SILENCE_MS_MAX
  const isOk = check === 'healthz' && !isHung
  const problem = isHung ? 'the start hangs' : STARTING_TEXT
  response.statusCode = isOk ? 200 : 503
  response.end(`${isOk ? 'ok' : problem}\n`)
}

function refuse(response: ServerResponse): void {
  const error = new StoreError('NOT_SERVING', `${STARTING_TEXT}; try again, or ask another server`)
  if (askEventSourceToRetry(response, error)) return
  response.writeHead(503, { 'content-type': 'application/json', 'retry-after': '1' })
  response.end(`${JSON.stringify(errorToJson(error))}\n`)
}
