/**
 * Well-behaved clients (witnesses) of the attacked listeners. During any attack, each must read what it has
 * written.
 */
import { connect as connectSocket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../../client/client.ts'
import { connect } from '../../client/connect.ts'
import { coordinator } from '../../client/coordinator/client.ts'
import { StoreError } from '../../protocol/errors.ts'
import { FuzzError, type Target } from './target.ts'

const KEYS = 200
const TRIES = 5
const START_TRIES = 50
const WAIT_TIMEOUT_MS = 20_000

export abstract class Witness {
  #stopped = false
  calls = 0
  maxMs = 0

  /** Writes a value and reads it back. */
  protected abstract ask(): Promise<void>
  abstract close(): Promise<void>

  /** Checks at the end that everything is as this client has left it. */
  checkAll(): Promise<void> {
    return Promise.resolve()
  }

  /** @throws {FuzzError} if an answer is wrong. If there is no answer, it throws the client's error. */
  async checkAnswers(): Promise<void> {
    const begunMs = performance.now()
    await this.ask()
    this.calls += 2
    this.maxMs = Math.max(this.maxMs, performance.now() - begunMs)
  }

  /** Calls `checkAnswers` repeatedly until `stop` is called. */
  async run(): Promise<void> {
    while (!this.#stopped) {
      await this.checkAnswers()
      await sleep(2)
    }
  }

  stop(): void {
    this.#stopped = true
  }
}

export class NativeWitness extends Witness {
  readonly #client: Client
  /** The prefix of this client's keys. */
  readonly #prefix: string
  /** The value that this client expects to read, for each key. */
  readonly #written = new Map<string, string>()
  readonly #isSecured: boolean
  #number = 0

  private constructor(client: Client, prefix: string, isSecured: boolean) {
    super()
    this.#client = client
    this.#prefix = prefix
    this.#isSecured = isSecured
  }

  static async connect({ addresses, cluster, credentials }: Target, name: string): Promise<NativeWitness> {
    // This client uses no session. Hostile clients could guess a session's number and mark its requests as
    // answered.
    const timeouts = { timeoutMs: WAIT_TIMEOUT_MS, connectTimeoutMs: WAIT_TIMEOUT_MS }
    const options = { ...timeouts, exactlyOnce: false, ...credentials }
    const client = await connect({ servers: addresses, cluster, ...options })
    return new NativeWitness(client, `witness/${name}/`, credentials !== null)
  }

  protected async ask(): Promise<void> {
    const number = ++this.#number
    const [key, value] = [`${this.#prefix}${number % KEYS}`, `value ${number}`]
    await this.#put(key, value)
    this.#written.set(key, value)
    await this.#check(key)
  }

  /**
   * The client reconnects when the server is busy. The outcome of a write without a session is then unknown,
   * so retry it.
   */
  async #put(key: string, value: string): Promise<void> {
    for (let left = TRIES; ; left--) {
      try {
        await this.#client.put(key, value)
        return
      } catch (error) {
        if (!(error instanceof StoreError) || error.outcome !== 'indefinite' || left === 0) throw error
      }
    }
  }

  async #check(key: string): Promise<void> {
    const found = (await this.#client.get(key))?.text() ?? null
    if (found !== this.#written.get(key))
      throw new FuzzError(
        `the well-behaved client read ${JSON.stringify(found)}, and had written ${JSON.stringify(this.#written.get(key))}`,
      )
  }

  /** Also checks that no hostile client has written anything, if there is authentication. */
  override async checkAll(): Promise<void> {
    let count = 0
    for await (const { key } of this.#client.scan())
      if (`${key}`.startsWith(this.#prefix)) count++
      else if (this.#isSecured && !`${key}`.startsWith('witness/'))
        throw new FuzzError(`somebody without a proof has written ${JSON.stringify(key)}`)
    for (const key of this.#written.keys()) await this.#check(key)
    if (count !== this.#written.size)
      throw new FuzzError(
        `${count} keys are there of the ${this.#written.size} that the well-behaved client wrote`,
      )
  }

  async close(): Promise<void> {
    await this.#client.close()
  }
}

/** Matches a complete answer, right or wrong, so that the Redis client can stop waiting. */
const WHOLE = /^\+OK\r\n(\$-1\r\n|\$\d+\r\n[^\r]*\r\n)$|-/

/**
 * A Redis client that sets its own key and reads it back. Another client's FLUSHALL may delete the key in
 * between.
 */
class RedisWitness extends Witness {
  readonly #socket
  readonly #chunks: AsyncIterator<Buffer>
  #number = 0

  constructor(port: number) {
    super()
    this.#socket = connectSocket(port, '127.0.0.1')
    this.#chunks = this.#socket[Symbol.asyncIterator]()
  }

  protected async ask(): Promise<void> {
    const value = `value-${++this.#number}`
    this.#socket.write(`SET {witness} ${value}\r\nGET {witness}\r\n`)
    const timer = setTimeout(
      () => this.#socket.destroy(new FuzzError('the Redis listener is silent')),
      WAIT_TIMEOUT_MS,
    )
    let text = ''
    while (!WHOLE.test(text)) text += (await this.#chunks.next()).value?.toString('latin1') ?? '-closed'
    clearTimeout(timer)
    if (text !== `+OK\r\n$${value.length}\r\n${value}\r\n` && text !== '+OK\r\n$-1\r\n')
      throw new FuzzError(`the well-behaved client was told ${JSON.stringify(text.slice(0, 200))}`)
  }

  close(): Promise<void> {
    this.#socket.destroy()
    return Promise.resolve()
  }
}

/**
 * A ZooKeeper client that sets a watch on its own znode, and then changes the znode. The watch event must
 * arrive before the reply to the change.
 */
class ZnodeWitness extends Witness {
  readonly #zk
  #version = 0

  private constructor(port: number) {
    super()
    this.#zk = coordinator({ servers: `127.0.0.1:${port}`, sessionTimeoutMs: 10_000 })
  }

  /** The coordinator may not have elected itself yet. */
  static async connect(port: number): Promise<ZnodeWitness> {
    const witness = new ZnodeWitness(port)
    for (let left = START_TRIES; ; left--) {
      try {
        await witness.#zk.create('/witness', '0')
        return witness
      } catch (error) {
        if (left === 0) throw error
        await sleep(100)
      }
    }
  }

  protected async ask(): Promise<void> {
    const heard: string[] = []
    const { stat } = await this.#zk.getData('/witness', { watch: ({ type }) => heard.push(type) })
    if (stat.version !== this.#version)
      throw new FuzzError(`the well-behaved client read version ${stat.version}, not ${this.#version}`)
    await this.#zk.setData('/witness', `${this.#version}`, this.#version)
    this.#version++
    if (heard.join() !== 'data-changed')
      throw new FuzzError(`the well-behaved client heard "${heard}" before the reply`)
  }

  async close(): Promise<void> {
    await this.#zk.close()
  }
}

/** Opens the well-behaved client for a listener. */
export function openWitness(
  target: Target,
  listener: 'native' | 'http' | 'redis' | 'zookeeper',
): Promise<Witness> {
  const [server = ''] = target.servers
  if (listener === 'redis') return Promise.resolve(new RedisWitness(target.port(listener, server)))
  if (listener === 'zookeeper') return ZnodeWitness.connect(target.port(listener, server))
  return NativeWitness.connect(target, listener)
}
