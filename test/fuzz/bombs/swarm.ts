/** Opens many hostile connections, and counts how they end. */
import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Scenario } from './scenarios.ts'

/** The connections rotate over this many source addresses in 127.0.0.0/8, to look like different machines. */
const ADDRESSES = 40
const STAY_MS = 3000

export class Swarm {
  readonly #port: number
  readonly #sockets: Socket[] = []
  /** Number of connections that the other side closed. */
  #closed = 0

  constructor(port: number) {
    this.#port = port
  }

  get count(): number {
    return this.#sockets.length
  }

  /** Opens the connections of a scenario, and runs the scenario on them. */
  async attack({ count, isDeaf, says, gapMs, trickle, stayMs = STAY_MS }: Scenario): Promise<void> {
    for (let n = 0; n < count; n++) {
      this.#sockets.push(this.#connect(2 + (n % ADDRESSES), isDeaf === true))
      if (n % 100 === 99) await sleep(10)
    }
    await sleep(200)
    for (const [n, socket] of this.#sockets.entries()) {
      for (const bytes of says?.(n) ?? []) socket.write(bytes)
      if (gapMs !== undefined) await sleep(gapMs)
    }
    for (let n = 0; n < (trickle?.seconds ?? 0) && this.#closed < count; n++) {
      for (const socket of this.#sockets)
        if (!socket.destroyed && trickle !== undefined) socket.write(trickle.bytes.subarray(n, n + 1))
      await sleep(1000)
    }
    if (trickle === undefined) await sleep(stayMs)
  }

  /** A "deaf" client never reads from its socket, so it does not notice a disconnect. */
  #connect(host: number, isDeaf: boolean): Socket {
    const socket = connect({ port: this.#port, host: '127.0.0.1', localAddress: `127.0.0.${host}` })
    socket.on('error', () => {})
    socket.once('close', () => {
      this.#closed++
    })
    if (!isDeaf) socket.resume()
    return socket
  }

  leave(): void {
    for (const socket of this.#sockets) socket.destroy()
  }
}
