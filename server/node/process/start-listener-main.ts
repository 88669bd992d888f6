/** The program of the thread that `start-listener.ts` starts. Each message is a heartbeat of the main thread. */
import net from 'node:net'
import { parentPort, workerData } from 'node:worker_threads'

/** An event loop that is held for this long is taken to be in an endless loop. */
const HELD_MS_MAX = 15 * 60_000
const CONNECTION_MS_MAX = 5000
const CONNECTIONS_MAX = 64
/** This much of a request is enough to recognise the method and the path of a check. */
const REQUEST_START_BYTES = 16
/** The rest of a longer chunk is ignored. */
const CHUNK_BYTES_MAX = 64

let heardAtMs = performance.now()
parentPort?.on('message', () => {
  heardAtMs = performance.now()
})

const server = net.createServer((socket) => {
  const timer = setTimeout(() => socket.destroy(), CONNECTION_MS_MAX)
  let text = ''
  socket.on('error', () => {}).on('close', () => clearTimeout(timer))
  socket.on('data', (bytes) => {
    if (socket.writableEnded) return
    text += bytes.toString('latin1', 0, CHUNK_BYTES_MAX)
    if (text.length < REQUEST_START_BYTES) return
    const [, method, check] = /^(GET|HEAD) \/(health|ready|synced)z[ ?]/.exec(text) ?? []
    // Every other caller must try again later, as it would if nothing listened.
    if (check === undefined) return void socket.destroy()
    const isHung = performance.now() - heardAtMs > HELD_MS_MAX
    const isOk = check === 'health' && !isHung
    const problem = isHung ? 'the start hangs\n' : 'this server is starting\n'
    const body = isOk ? 'ok\n' : problem
    const head = `HTTP/1.1 ${isOk ? '200 OK' : '503 Service Unavailable'}\r\nconnection: close\r\n`
    socket.end(`${head}content-length: ${body.length}\r\n\r\n${method === 'GET' ? body : ''}`)
  })
})
server.maxConnections = CONNECTIONS_MAX
server.listen(workerData)
