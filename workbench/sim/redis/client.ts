import type { PluggableSimClient } from '../client/pluggable-client.ts'
import { SimIncarnation, type SimProcessAndNetwork } from '../control/session-environment.ts'
import type { Rng } from '../kernel/rng.ts'
import { SimRedisClientConnection } from './connection.ts'
import type { RedisWorkloadContext } from './context.ts'
import { SIM_REDIS_PORT, SIM_REDIS_REPLICA_PORT } from './listener.ts'
import {
  type CommandWords,
  isOutcomeUnknown,
  isRetryableError,
  parseMovedAddress,
  type RespReply,
} from './resp.ts'

/** Range of the time without a reply after which a client closes its connection. */
const REPLY_TIMEOUT_MS = [1_000, 15_000] as const
export const SIM_REDIS_RETRY_DELAY_MS = 200
const DELAY_AFTER_RECONFIGURATION_MS = [1, 200] as const
const REPLICA_PORT_SHARE = 0.3

/** A simulated process that speaks to Redis listeners. It works in rounds until the run ends. */
export abstract class SimRedisClient implements PluggableSimClient {
  readonly name: string
  /** Describes what the client still waits for, or null once it has done its final checks. */
  waitsFor: string | null = 'a reply'
  protected readonly context: RedisWorkloadContext
  protected readonly rng: Rng
  readonly #processAndNetwork: SimProcessAndNetwork
  readonly #replyTimeoutMs: number
  #incarnation: SimIncarnation
  #connections = new Map<string, SimRedisClientConnection>()
  #endPause: (() => void) | null = null

  constructor(context: RedisWorkloadContext, name: string) {
    const { cluster } = context
    const process = cluster.addProcess(name)
    process.usesPromises = true
    this.name = name
    this.context = context
    this.rng = process.rng.fork('work')
    this.#processAndNetwork = { process, network: cluster.network }
    this.#incarnation = new SimIncarnation(this.#processAndNetwork)
    this.#replyTimeoutMs = this.rng.scale(...REPLY_TIMEOUT_MS)
    context.reconfigurationCallbacks.push(() => this.#endPauseSoon())
  }

  /** Sends one round of requests, and checks the replies. */
  protected abstract round(): Promise<void>
  /**
   * Checks that the client's requests succeed again after the faults. If this check never finishes, the run
   * fails.
   */
  protected abstract lastRound(): Promise<void>
  /** Sends the first requests of a new connection. */
  protected abstract greet(connection: SimRedisClientConnection): void

  start(): void {
    this.#processAndNetwork.process.start(() => {
      this.#incarnation = new SimIncarnation(this.#processAndNetwork)
      this.#connections = new Map()
      this.#endPause = null
      this.#work().catch(this.#incarnation.onBug)
    })
  }

  /** Ignores the fault `client-burst`. A subclass may override this. */
  burst(_requests: number): void {}

  async #work(): Promise<void> {
    while (this.context.phase !== 'ending') await this.round()
    await this.lastRound()
    this.waitsFor = null
  }

  protected after(ms: number, run: () => void): void {
    this.#incarnation.timers.after(ms, run)
  }

  protected sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.after(ms, resolve))
  }

  /**
   * Pauses between two rounds of requests. The pause ends early when a chain is reconfigured, because most
   * bugs appear during a reconfiguration.
   */
  protected pause([fromMs, toMs]: readonly [number, number]): Promise<void> {
    const ms = this.rng.scale(fromMs, toMs)
    return new Promise((resolve) => {
      this.#endPause = resolve
      this.after(ms, resolve)
    })
  }

  #endPauseSoon(): void {
    if (this.#endPause !== null) this.after(this.rng.scale(...DELAY_AFTER_RECONFIGURATION_MS), this.#endPause)
    this.#endPause = null
  }

  /** Draws the address of a proxy's main port, of any server's main port, or of either port of any server. */
  protected drawAddress(which: 'proxy' | 'main port' | 'any port'): string {
    const { servers, isProxy } = this.context
    const server = this.rng.pick(which === 'proxy' ? servers.filter(isProxy) : servers)
    const usesReplicaPort = which === 'any port' && this.rng.chance(REPLICA_PORT_SHARE)
    return `${server}:${usesReplicaPort ? SIM_REDIS_REPLICA_PORT : SIM_REDIS_PORT}`
  }

  /** Returns the connection to this address, and dials if there is none. */
  protected connectionTo(address: string): SimRedisClientConnection {
    const known = this.#connections.get(address)
    if (known?.isOpen) return known
    const connection = new SimRedisClientConnection(this.#processAndNetwork, {
      address,
      replyTimeoutMs: () => (this.context.phase === 'faults' ? this.#replyTimeoutMs : null),
      onSent: ([name = '']) => this.context.sentCommands.add(name),
    })
    this.#connections.set(address, connection)
    this.greet(connection)
    return connection
  }

  /**
   * Retries an idempotent request until it succeeds, or until it gets an error for which `givesUp` is true.
   * Returns the last reply. Follows `MOVED` redirects.
   */
  protected async askUntilAccepted(
    firstAddress: string,
    words: CommandWords,
    givesUp?: (reply: RespReply) => boolean,
  ): Promise<RespReply> {
    let address = firstAddress
    for (;;) {
      const reply = await this.connectionTo(address).ask(words)
      if (reply !== null && !isRetryableError(reply) && !isOutcomeUnknown(reply)) return reply
      if (reply !== null && givesUp?.(reply)) return reply
      this.waitsFor = `${words.join(' ')} at ${address}, which answers ${reply}`
      address = parseMovedAddress(reply) ?? firstAddress
      await this.sleep(SIM_REDIS_RETRY_DELAY_MS)
    }
  }

  protected fail(rule: string, details: string): void {
    this.context.fail(this.name, rule, details)
  }
}
