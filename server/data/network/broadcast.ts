/**
 * Connects the Redis listener to `BroadcastChain`. It gathers what clients publish into one batch at a time,
 * answers the publishers, and notices when the messages of other servers no longer arrive.
 *
 * All messages pass down the *first chain*: the chain with the lowest number that has not been removed. That
 * gives them one order at all servers. Servers that are not members of that chain are *outside*.
 */
import { BroadcastChain, bytesOfMessages } from '../../../chain/extensions/broadcast.ts'
import {
  type BroadcastEntry,
  decodeBroadcastMessage,
  encodeBroadcastMessage,
  type RoutedBroadcastMessage,
} from '../../../protocol/broadcast-messages.ts'
import type { Failure } from '../../../protocol/commands.ts'
import { asChainId, type ServerId } from '../../../protocol/ids.ts'
import { LOCAL_REQUEST_DEADLINE_MS, tryAgainFailure } from '../clients/local-calls.ts'
import type { DataServer } from '../data-server.ts'
import type { BroadcastDriver } from './peers.ts'

/** A batch takes no further request once it has this size. */
const BATCH_BYTES = 1024 * 1024
/** Above this many waiting bytes, further requests are refused. */
const WAITING_BYTES_MAX = 256 * 1024 * 1024
/** A server with subscribers sends an empty batch when nothing has been delivered for this long. */
const PROBE_MS = 1000
/**
 * Subscribers are told of a gap when nothing has been delivered for this long. A member of the first chain
 * waits longer. It cannot miss a message, because none is acknowledged before all members have it.
 */
const SILENCE_MS = { outside: 3000, member: LOCAL_REQUEST_DEADLINE_MS }

/** The subscribers at this server. */
export interface BroadcastSubscribers {
  /** Whether any client waits for published messages. */
  readonly isListening: boolean
  /** Delivers a message of another server. */
  onMessage(message: Uint8Array): void
  /** Called when acknowledged messages may have been missed. */
  onGap(reason: string): void
}

interface PublishRequest {
  readonly messages: readonly Uint8Array[]
  readonly done: (failure: Failure | null) => void
  readonly beganAtMs: number
}

/**
 * Returns a server's broadcast, and creates it at the first call. `DataServer` does not create it, so that
 * the teaching page need not bundle this code.
 */
export function attachBroadcast(server: DataServer): ServerBroadcast {
  const attached = server.peers.broadcast
  return attached instanceof ServerBroadcast ? attached : new ServerBroadcast(server)
}

export class ServerBroadcast implements BroadcastDriver {
  /** The listener's subscribers, or null if the server has no Redis listener and only passes messages on. */
  subscribers: BroadcastSubscribers | null = null
  readonly #server: DataServer
  readonly #chain: BroadcastChain
  /**
   * Whether messages pass down the first chain. They do not if the replication protocol has fixed members,
   * because a dead member would block them. A message then goes straight to each server, at most once.
   */
  #isOrdered = false
  readonly #waiting: PublishRequest[] = []
  #waitingBytes = 0
  /** The requests of the batch that is under way. */
  #submitted: PublishRequest[] = []
  #batchCount = 0
  /** The clock of this class: the sum of all tick intervals. A pause of the process counts as one tick. */
  #tickedMs = 0
  #deliveredAtMs = Number.NEGATIVE_INFINITY

  constructor(server: DataServer) {
    this.#server = server
    this.#chain = new BroadcastChain(server.id, server.replicas.incarnation, {
      send: (to, message) => this.#send(to, message),
      deliver: (entry, isOwn) => this.#deliver(entry, isOwn),
      gap: (hasLostOwn) => {
        const reason = 'this server may have missed published messages'
        this.subscribers?.onGap(reason)
        if (hasLostOwn) this.#finishBatch(indefiniteFailure(reason))
      },
    })
    server.peers.broadcast = this
    server.interruptions.listen((reason) => this.#failRequestsBegunBy(this.#tickedMs, reason))
    server.view.onConfig = () => this.#followFirstChain()
    this.#followFirstChain()
  }

  /** Whether this server has received a batch within `PROBE_MS`. If not, a new subscriber must wait. */
  get isCurrent(): boolean {
    return !this.#isOrdered || this.#tickedMs - this.#deliveredAtMs < PROBE_MS
  }

  /** Whether a connection should wait for the reply to each message before it sends the next. */
  get isBusy(): boolean {
    return this.#waitingBytes > BATCH_BYTES
  }

  /**
   * Sends messages to all other servers, after all earlier messages. `done` is called exactly once, perhaps
   * synchronously. On success, the caller must itself deliver the messages to this server's subscribers.
   */
  publish(messages: readonly Uint8Array[], done: PublishRequest['done']): void {
    if (!this.#isOrdered) {
      for (const message of messages) this.#server.peers.sendToRedisListeners(message)
      return done(null)
    }
    if (this.#waitingBytes > WAITING_BYTES_MAX) return done(tryAgainFailure('too many messages wait'))
    this.#waiting.push({ messages, done, beganAtMs: this.#tickedMs })
    this.#waitingBytes += bytesOfMessages(messages)
    this.#server.iteration.schedule()
  }

  /** Submits the waiting requests at the end of an iteration, unless a batch is under way. */
  flush(): void {
    if (this.#submitted.length > 0 || this.#waiting.length === 0) return
    let count = 0
    let bytes = 0
    for (const { messages } of this.#waiting) {
      if (bytes >= BATCH_BYTES) break
      bytes += bytesOfMessages(messages)
      count++
    }
    this.#waitingBytes -= bytes
    this.#submitted = this.#waiting.splice(0, count)
    const { id, replicas } = this.#server
    this.#updatedChain().submit({
      id: `${id} ${replicas.incarnation} ${++this.#batchCount}`,
      messages: this.#submitted.flatMap(({ messages }) => messages),
    })
  }

  /** Handles a message of another server. A malformed one counts as lost. */
  receive(from: ServerId, payload: Uint8Array): void {
    const message = decodeBroadcastMessage(payload)
    if (message !== null) this.#updatedChain().onMessage(from, message)
  }

  /**
   * Fails the requests that have waited too long, or all of them if this server is cut off. Then probes a
   * silent chain. `stepMs` is the time since the last tick.
   */
  onTick(stepMs: number): void {
    this.#tickedMs += stepMs
    this.#updatedChain().onTick(stepMs)
    const { cutOff } = this.#server.health
    const reason = cutOff ?? `the first chain has not answered in ${LOCAL_REQUEST_DEADLINE_MS} ms`
    const allowedMs = cutOff === null ? LOCAL_REQUEST_DEADLINE_MS : 0
    this.#failRequestsBegunBy(this.#tickedMs - allowedMs, reason)
    this.#probeIfSilent()
  }

  /** Sends an empty batch if subscribers wait and the first chain is silent. A long silence is a gap. */
  #probeIfSilent(): void {
    if (this.isCurrent || this.subscribers?.isListening !== true) return
    const silenceMs = this.#chain.isMember ? SILENCE_MS.member : SILENCE_MS.outside
    // Mutant: broadcast-silence-unnoticed
    if (this.#tickedMs - this.#deliveredAtMs >= silenceMs)
      this.subscribers.onGap(`the first chain has been silent for ${silenceMs} ms`)
    if (this.#submitted.length + this.#waiting.length === 0) this.publish([], () => {})
  }

  /** Fails the requests that began at or before a time. */
  #failRequestsBegunBy(beganAtMs: number, reason: string): void {
    const isLate = (request: PublishRequest | undefined) =>
      request !== undefined && request.beganAtMs <= beganAtMs
    if (isLate(this.#submitted[0])) {
      const mayBeDelivered = this.#chain.giveUp()
      this.#finishBatch(mayBeDelivered ? indefiniteFailure(reason) : tryAgainFailure(reason))
    }
    if (!isLate(this.#waiting[0])) return
    for (const { messages, done } of this.#waiting.splice(0, this.#waiting.findLastIndex(isLate) + 1)) {
      this.#waitingBytes -= bytesOfMessages(messages)
      done(tryAgainFailure(reason))
    }
  }

  #finishBatch(failure: Failure | null): void {
    for (const { done } of this.#submitted.splice(0)) done(failure)
    if (this.#waiting.length > 0) this.#server.iteration.schedule()
  }

  #deliver({ messages }: BroadcastEntry, isOwn: boolean): void {
    this.#deliveredAtMs = this.#tickedMs
    if (isOwn) this.#finishBatch(null)
    else for (const message of messages) this.subscribers?.onMessage(message)
  }

  /** Returns `#chain`, after telling it this server's present incarnation. */
  #updatedChain(): BroadcastChain {
    this.#chain.onIncarnation(this.#server.replicas.incarnation)
    return this.#chain
  }

  #followFirstChain(): void {
    const { view } = this.#server
    this.#isOrdered ||= view.protocol.members === 'managed' && view.chains.length > 0
    let chainNumber = 0
    while (view.config(chainIdOfNumber(chainNumber))?.removed) chainNumber++
    const config = view.config(chainIdOfNumber(chainNumber))
    if (config === null || !this.#isOrdered) return
    const members = config.members.map(({ server, incarnation }) => ({ server, incarnation }))
    this.#updatedChain().onRoute({ chain: chainNumber, epoch: config.epoch, members })
  }

  #send(to: readonly ServerId[] | 'outside', message: RoutedBroadcastMessage): void {
    const { view, health } = this.#server
    const { chain, members } = message.route
    const isOutside = (server: ServerId) =>
      !members.some((member) => member.server === server) && health.presenceOf(server) !== 'gone'
    const servers = to === 'outside' ? [...view.redisListeners.keys()].filter(isOutside) : to
    if (servers.length > 0)
      this.#server.peers.sendBroadcast(encodeBroadcastMessage(message), servers, chainIdOfNumber(chain))
  }
}

const chainIdOfNumber = (number: number) => asChainId(`c${number}`)

const indefiniteFailure = (reason: string): Failure => ({
  type: 'failure',
  code: 'CONNECTION_LOST',
  message: `${reason}; the message may have been published`,
})
