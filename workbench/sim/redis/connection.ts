import type { TimerHandle } from '../../../protocol/timers.ts'
import { SimIncarnation, type SimProcessAndNetwork } from '../control/session-environment.ts'
import type { SimConnectionEndpoint } from '../kernel/connection.ts'
import { type CommandWords, encodeRequest, type RespReply, readReply } from './resp.ts'

interface ConnectionOptions {
  /** The server's address, as `server:port`. */
  readonly address: string
  /** Returns how long the client waits for a reply before it closes the connection, or null for no limit. */
  replyTimeoutMs(): number | null
  onSent(words: CommandWords): void
}

const PUSH_TYPES = ['$message', '$pmessage', '$smessage', '$invalidate']
/** Share of the socket writes whose bytes reach the server in two separate pieces. */
const SPLIT_SHARE = 0.1

/** A client's end of a Redis connection. */
export class SimRedisClientConnection {
  readonly address: string
  readonly server: string
  isOpen = true
  /** Receives the server's push messages. */
  onPush: (message: readonly RespReply[]) => void = () => {}
  readonly #processAndNetwork: SimProcessAndNetwork
  readonly #incarnation: SimIncarnation
  readonly #options: ConnectionOptions
  readonly #endpoint: SimConnectionEndpoint
  readonly #replyCallbacks: ((reply: RespReply | null) => void)[] = []
  #input = ''
  #output = ''
  #timeout: TimerHandle | null = null

  constructor(processAndNetwork: SimProcessAndNetwork, options: ConnectionOptions) {
    const [server = '', port = ''] = options.address.split(':')
    this.address = options.address
    this.server = server
    this.#processAndNetwork = processAndNetwork
    this.#incarnation = new SimIncarnation(processAndNetwork)
    this.#options = options
    this.#endpoint = processAndNetwork.network.dial(processAndNetwork.process, server, port, {
      onReceive: (payload) => this.#onText(String(payload)),
      onDown: () => this.close(),
    })
  }

  /**
   * Sends a request, in one batch with the other requests of this moment. `onReply` is called as soon as the
   * reply is read, before any push message that follows it is handled. It receives null if the connection
   * closes first.
   */
  send(words: CommandWords, onReply: (reply: RespReply | null) => void = () => {}): void {
    if (!this.isOpen) return onReply(null)
    this.#processAndNetwork.process.note('asks', () => `${this.address}: ${words.join(' ')}`)
    this.#options.onSent(words)
    if (this.#output === '') this.#incarnation.timers.after(0, () => this.#flush())
    this.#output += encodeRequest(words)
    this.#replyCallbacks.push(onReply)
    if (this.#replyCallbacks.length === 1) this.#restartTimeout()
  }

  /** Sends a request, and resolves to its reply, or to null if the connection closes first. */
  ask(words: CommandWords): Promise<RespReply | null> {
    return new Promise((resolve) => this.send(words, resolve))
  }

  close(): void {
    if (!this.isOpen) return
    this.#processAndNetwork.process.note('has lost', () => this.address)
    this.isOpen = false
    this.#endpoint.close()
    this.#timeout?.cancel()
    for (const onReply of this.#replyCallbacks.splice(0)) onReply(null)
  }

  #flush(): void {
    const { rng } = this.#processAndNetwork.process
    const text = this.#output
    const splitAt = rng.chance(SPLIT_SHARE) ? rng.below(text.length) : 0
    this.#output = ''
    if (splitAt > 0) this.#endpoint.send(text.slice(0, splitAt))
    this.#endpoint.send(text.slice(splitAt))
  }

  #restartTimeout(): void {
    const ms = this.#replyCallbacks.length === 0 ? null : this.#options.replyTimeoutMs()
    this.#timeout?.cancel()
    if (ms === null) return
    this.#timeout = this.#incarnation.timers.after(ms, () => {
      // The limit may have been lifted since the timer was set.
      if (this.#options.replyTimeoutMs() !== null) this.close()
    })
  }

  #onText(text: string): void {
    this.#input += text
    while (this.isOpen) {
      const next = readReply(this.#input, 0)
      if (next === null) return
      const { reply, end } = next
      this.#input = this.#input.slice(end)
      this.#processAndNetwork.process.note('hears', () => `${this.address}: ${JSON.stringify(reply)}`)
      if (typeof reply !== 'string' && PUSH_TYPES.includes(String(reply[0]))) this.onPush(reply)
      else this.#onReply(reply)
    }
  }

  #onReply(reply: RespReply): void {
    const onReply = this.#replyCallbacks.shift()
    if (onReply === undefined)
      throw new Error(`${this.address} has sent a reply without a request: ${JSON.stringify(reply)}`)
    this.#restartTimeout()
    onReply(reply)
  }
}
