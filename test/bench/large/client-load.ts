/** The clients that work during a step. They use a few small keys, so the disk is read only for the step. */
import { randomUUID } from 'node:crypto'
import type { Client } from '../../../client/index.ts'

/**
 * `steady` has the rate of reads of the join's target. `light` is too little for a server to count as busy.
 * `saturating` reads as fast as it can.
 */
export const LOADS = {
  none: { readsPerSecond: 0, writesPerSecond: 0, readers: 0 },
  light: { readsPerSecond: 20, writesPerSecond: 20, readers: 0 },
  steady: { readsPerSecond: 900, writesPerSecond: 20, readers: 0 },
  saturating: { readsPerSecond: 0, writesPerSecond: 20, readers: 64 },
} as const
export type LoadName = keyof typeof LOADS

export interface ClientFigures {
  /** The requests that were answered in a second. */
  readonly rate: number
  /** The longest time that one request has taken. */
  readonly stallMs: number
}

const HOT_KEYS = Array.from({ length: 100 }, (_, i) => `hot:${i}`)
/** While this many requests wait, the clients send no more. */
const OUTSTANDING_MAX = 2000
const valueFor = (key: string) => key.padEnd(100, '.')

export async function writeHotKeys(client: Client): Promise<void> {
  await client.transaction({ write: HOT_KEYS.map((key) => ({ key, value: valueFor(key) })) })
}

export class ClientLoad {
  readonly #client: Client
  readonly #beganMs = performance.now()
  readonly #timer: NodeJS.Timeout
  readonly #outstanding = new Set<Promise<void>>()
  readonly #prefix = `written:${randomUUID().slice(0, 8)}:`
  readonly #written: string[] = []
  #answerCount = 0
  #stallMs = 0
  #failure: unknown = null
  #isStopped = false

  constructor(client: Client, name: LoadName) {
    const { readsPerSecond, writesPerSecond, readers } = LOADS[name]
    this.#client = client
    let [reads, writes] = [0, 0]
    const sendDue = () => {
      const seconds = (performance.now() - this.#beganMs) / 1000
      for (; reads < readsPerSecond * seconds; reads++) this.#send(() => this.#read(reads))
      for (; writes < writesPerSecond * seconds; writes++) this.#send(() => this.#write(writes))
    }
    this.#timer = setInterval(sendDue, 1000 / Math.max(readsPerSecond, writesPerSecond, 1))
    const readOnAndOn = async () => {
      while (!this.#isStopped && this.#failure === null) await this.#time(() => this.#read(this.#answerCount))
    }
    for (let i = 0; i < readers; i++) this.#outstanding.add(readOnAndOn())
  }

  /** Waits for the last answers. @throws if a request has failed, or a read was wrong. */
  async stop(): Promise<ClientFigures> {
    clearInterval(this.#timer)
    this.#isStopped = true
    const rate = (1000 * this.#answerCount) / (performance.now() - this.#beganMs)
    await Promise.all(this.#outstanding)
    if (this.#failure !== null) throw this.#failure
    return { rate, stallMs: this.#stallMs }
  }

  /** @throws unless every acknowledged write can be read. */
  async checkWrites(): Promise<void> {
    for (let keys = this.#written.splice(0, 500); keys.length > 0; keys = this.#written.splice(0, 500)) {
      const found = await this.#client.getMany(keys, { readPolicy: 'tail' })
      const lost = keys.find((key, i) => found[i]?.text() !== valueFor(key))
      if (lost !== undefined) throw new Error(`the acknowledged write of ${lost} is lost`)
    }
  }

  #send(request: () => Promise<void>): void {
    if (this.#outstanding.size >= OUTSTANDING_MAX) return
    const answered: Promise<void> = this.#time(request).then(() => void this.#outstanding.delete(answered))
    this.#outstanding.add(answered)
  }

  async #time(request: () => Promise<void>): Promise<void> {
    const beganMs = performance.now()
    try {
      await request()
      this.#answerCount++
    } catch (error) {
      this.#failure ??= error
    }
    this.#stallMs = Math.max(this.#stallMs, performance.now() - beganMs)
  }

  async #read(number: number): Promise<void> {
    const key = HOT_KEYS[number % HOT_KEYS.length] ?? ''
    if ((await this.#client.get(key))?.text() !== valueFor(key)) throw new Error(`a read of ${key} was wrong`)
  }

  async #write(number: number): Promise<void> {
    const key = `${this.#prefix}${number}`
    await this.#client.put(key, valueFor(key))
    this.#written.push(key)
  }
}
