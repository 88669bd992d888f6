/** The program of the thread that `sign-thread.ts` starts. */

import { randomBytes } from 'node:crypto'
import { parentPort, workerData } from 'node:worker_threads'
import { createNodePlatform } from '../../../../client/coordinator/node-platform.ts'
import type { CoordinatorSocket } from '../../../../client/coordinator/platform.ts'
import { unreachable } from '../../../../protocol/invariants.ts'
import type { Address, Transport } from '../../../../protocol/transport.ts'
import { openClientTransport } from '../../../../transport/open-client.ts'
import { HELD_AFTER_MS } from '../../../data/health/work-signs.ts'
import type { FromSignThread, SignThreadOptions, ToSignThread } from './messages.ts'

/** A sign of life or a ping is repeated for five seconds at most. */
const REPEATS_MAX = 25
const REPEAT_EVERY_MS = 200
/** The CPU time that the process must have used for a sign to be repeated. A hung disk uses none. */
const REPEAT_CPU_MS_MIN = 10

const { tls: firstTls, ticks, ...options }: SignThreadOptions = workerData
let tls = firstTls ?? {}
const tlsSource = firstTls === null ? null : () => tls
const platform = createNodePlatform(tlsSource)
const sockets = new Map<number, CoordinatorSocket>()
/** The timers that will repeat the last sign to each server, and the ping on each socket. */
const repeatTimers = new Map<string | number, NodeJS.Timeout>()
let transport: Promise<Transport> | null = null
/** The main thread's count of ticks, and when this thread first saw it. */
let lastTick = { ticks: -1, atMs: 0 }

const post = (message: FromSignThread) => parentPort?.postMessage(message)

type Sign = Extract<ToSignThread, { type: 'sign' }>

/**
 * Calls `send` after each of the next `repeatsLeft` intervals, if the process has used the CPU during it.
 * @param to - the name of a server, or the number of a socket. A new call replaces its earlier repeats.
 */
function repeatLater(to: string | number, send: () => void, repeatsLeft = REPEATS_MAX): void {
  clearTimeout(repeatTimers.get(to))
  if (repeatsLeft === 0) return void repeatTimers.delete(to)
  const before = process.cpuUsage()
  const repeat = () => {
    const { user, system } = process.cpuUsage(before)
    if ((user + system) / 1000 >= REPEAT_CPU_MS_MIN) send()
    repeatLater(to, send, repeatsLeft - 1)
  }
  repeatTimers.set(to, setTimeout(repeat, REPEAT_EVERY_MS))
}

/** Whether long work holds the main thread: its count of ticks has not changed for `HELD_AFTER_MS`. */
function isMainThreadHeld(): boolean {
  const sample = { ticks: Atomics.load(ticks, 0), atMs: performance.now() }
  if (sample.ticks !== lastTick.ticks) lastTick = sample
  return sample.atMs - lastTick.atMs >= HELD_AFTER_MS
}

/** Sends a sign. One that cannot be sent is dropped, because the server's own links report what is wrong. */
function sendSign({ server, address, payloads }: Sign): void {
  const payload = isMainThreadHeld() ? payloads.held : payloads.responsive
  transport ??= openClientTransport({
    ...options,
    ...(tlsSource !== null && { tls: tlsSource }),
    self: `signs-${randomBytes(8).toString('hex')}`,
    events: { onPayload: () => {}, onDown: () => {} },
  })
  transport.then(
    (opened) => {
      opened.setAddress(server, address)
      opened.send(server, payload)
    },
    () => {
      transport = null
    },
  )
}

const dial = (socket: number, address: Address): CoordinatorSocket =>
  platform.dial(address, {
    onConnect: () => post({ type: 'connect', socket }),
    onData: (chunk) => post({ type: 'data', socket, bytes: new Uint8Array(chunk) }),
    onClose: (reason) => {
      sockets.delete(socket)
      post({ type: 'close', socket, reason })
    },
  })

parentPort?.on('message', (message: ToSignThread) => {
  switch (message.type) {
    case 'tls':
      tls = message.tls
      return
    case 'sign':
      sendSign(message)
      return repeatLater(message.server, () => sendSign(message))
    case 'dial':
      return void sockets.set(message.socket, dial(message.socket, message.address))
    case 'write':
      return sockets.get(message.socket)?.write(message.bytes)
    case 'keep-alive':
      return repeatLater(message.socket, () => sockets.get(message.socket)?.write(message.ping))
    case 'destroy':
      return sockets.get(message.socket)?.destroy()
    default:
      return unreachable(message)
  }
})
