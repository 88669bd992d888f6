/** The program of the thread that `start-listener.ts` starts. Each message is a heartbeat of the main thread. */
import net from 'node:net'
import { parentPort, workerData } from 'node:worker_threads'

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
