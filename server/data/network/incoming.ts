/**
 * Receives the messages of other servers and of clients. It decodes them, checks the sender's rights, and
 * passes them to a replica or listener.
 */

import { type Principal, UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import type { ClientToServerMessage } from '../../../protocol/client-messages.ts'
import {
  type ClientOrPeerBatch,
  decodeClientOrPeerBatch,
  type MessageBatch,
} from '../../../protocol/codec/batch.ts'
import { CodecError, FieldReader, UndecodableMessageError } from '../../../protocol/codec/fields.ts'
import { PAYLOAD_KIND, readPayloadKind } from '../../../protocol/codec/payloads.ts'
import { FrameError } from '../../../protocol/frame.ts'
import { asServerId, type ServerId } from '../../../protocol/ids.ts'
import { type BufferingConnection, BufferMemoryLimit } from '../../../transport/buffer-memory-limit.ts'
import type { NativeProtocolListener } from '../clients/native-listener.ts'
import type { ClusterView } from '../cluster-view.ts'
import type { ServerContext } from '../context.ts'
import type { CurrentIteration } from '../current-iteration.ts'
import type { HealthMonitor } from '../health/health-monitor.ts'
import type { WorkSigns } from '../health/work-signs.ts'
import type { HostedReplicas } from '../hosting/hosted-replicas.ts'
import { logIfEntryUndecodable } from '../hosting/hosted-replicas.ts'
import type { ClientWorkScheduler, WorkQueue } from '../scheduler.ts'
import type { OutgoingMessageBatcher } from './outgoing.ts'
import type { PeerRouter } from './peers.ts'

/** An unauthenticated client may send a cluster id of any length. This much of it is repeated in errors. */
const NAME_SHOWN = 64
/**
 * Most bytes of queued requests of all native clients together. Above it, the client with the most bytes is
 * disconnected.
 */
const WAITING_BYTES_MAX = 256 * 1024 * 1024
const DECODED_BYTES_PER_UNIT = 128

export interface DataServerForIncoming extends ServerContext {
  readonly view: ClusterView
  readonly iteration: Pick<CurrentIteration, 'schedule'>
  readonly scheduler: ClientWorkScheduler
  readonly outgoing: Pick<OutgoingMessageBatcher, 'sender'>
  readonly replicas: Pick<HostedReplicas, 'get' | 'tellTime' | 'stepChain'>
  readonly work: Pick<WorkSigns, 'advance' | 'nextStep'>
  readonly health: Pick<HealthMonitor, 'onHeard' | 'onWorkSign'>
  readonly peers: Pick<PeerRouter, 'receive'>
  readonly native: Pick<NativeProtocolListener, 'onMessage' | 'refuseCluster'>
}

export class IncomingMessageDispatcher {
  /** Counts the waiting requests of all clients. */
  readonly memoryLimit = new BufferMemoryLimit(WAITING_BYTES_MAX)
  readonly #server: DataServerForIncoming
  readonly #inputs = new Map<string, ClientInput>()

  constructor(server: DataServerForIncoming) {
    this.#server = server
  }

  /**
   * Handles a payload from the transport. A server's payload is handled at once. A client's payload is
   * queued, and not even decoded until the scheduler runs that client.
   *
   * @throws {FrameError} the payload of a server is malformed. The transport then closes that connection, and
   * reports it once.
   */
  readonly onPayload = (from: string, payload: Uint8Array, principal: Principal): void => {
    this.#server.work.advance(payload.length / DECODED_BYTES_PER_UNIT)
    if (!principal.member || !isOfServer(payload)) return this.#inputOf(from).push(payload, principal)
    try {
      this.onBatch(from, batchOf(payload), principal)
    } catch (error) {
      if (!(error instanceof UndecodableMessageError)) throw error
      this.#onUnreadable(asServerId(from), error)
      throw new FrameError(error.message)
    }
  }

  /**
   * Handles the messages of one payload.
   *
   * @param principal - the authenticated sender. A member of the cluster may send any message.
   * @throws {FrameError} the sender claims to be a server, but is not in this cluster.
   */
  onBatch(from: string, batch: MessageBatch, principal: Principal = UNRESTRICTED_PRINCIPAL): void {
    if (batch.type === 'client') return this.#inputOf(from).push(batch, principal)
    if (batch.type === 'server') return
    const { view, replicas, iteration, peers, health, options } = this.#server
    this.#checkServer(batch, principal)
    const first = batch.items[0]?.message
    if (first?.type === 'work-sign') return health.onWorkSign(first)
    this.#server.work.nextStep()
    replicas.tellTime()
    iteration.schedule()
    const server = asServerId(from)
    // We have no address yet for a server that the coordinators have not announced, so it could not be
    // answered. Its configurations must not reach a replica either.
    if (!view.knows(server)) return options.onUnknownServer?.(server)
    health.onHeard(server)
    for (const { chain, message } of batch.items) peers.receive(server, chain, message)
  }

  /** Returns the queue of a native client's work. */
  queueOf(client: string): WorkQueue {
    return this.#inputOf(client).queue
  }

  /** Forgets the waiting requests of a client whose link broke. */
  onDown(client: string): void {
    this.#inputs.get(client)?.clear()
    this.#inputs.delete(client)
  }

  /** Forgets the waiting requests of all clients. */
  close(): void {
    for (const client of [...this.#inputs.keys()]) this.onDown(client)
  }

  #inputOf(client: string): ClientInput {
    let input = this.#inputs.get(client)
    if (input === undefined) {
      input = new ClientInput(client, this.#server, this)
      this.#inputs.set(client, input)
    }
    return input
  }

  /**
   * Returns the cluster id of a batch that is meant for another cluster, or null. This happens when the
   * sender has a wrong address, or an address that used to belong to another cluster's server.
   */
  #otherClusterOf({ cluster }: ClientOrPeerBatch): string | null {
    return cluster === undefined || cluster === this.#server.options.clusterId
      ? null
      : cluster.slice(0, NAME_SHOWN)
  }

  /** @throws {FrameError} the sender is not a server of this cluster. */
  #checkServer(batch: ClientOrPeerBatch, principal: Principal): void {
    const other = this.#otherClusterOf(batch)
    if (other !== null)
      throw new FrameError(
        `it connects to cluster "${other}"; this server belongs to "${this.#server.options.clusterId}"`,
      )
    if (!principal.member) throw noMember(principal)
  }

  /**
   * Returns the requests of a payload. @throws {FrameError} it is malformed, or this sender may not send it.
   */
  requestsIn(client: string, payload: Payload, principal: Principal): readonly ClientToServerMessage[] {
    // Refuse server messages from a user without decoding them, because they have higher size limits.
    if (payload instanceof Uint8Array && isOfServer(payload)) throw noMember(principal)
    const batch = payload instanceof Uint8Array ? clientsBatchOf(payload) : payload
    if (batch.type === 'chain') this.#checkServer(batch, principal)
    if (batch.type !== 'client') return []
    const other = this.#otherClusterOf(batch)
    if (other === null) return batch.messages
    this.#server.native.refuseCluster(client, batch.messages, other)
    return []
  }

  /**
   * Tells a replica that a neighbour has sent a message that cannot be decoded. The transport then closes
   * that connection.
   */
  #onUnreadable(server: ServerId, { chain, seq, message }: UndecodableMessageError): void {
    const { replicas, view, environment } = this.#server
    const hosted = replicas.get(chain)
    if (hosted === undefined || !view.knows(server)) return
    replicas.stepChain(chain, { type: 'peer-down', server, decodeFailure: { seq, reason: message } })
    logIfEntryUndecodable(hosted, environment.logger)
  }
}

const noMember = ({ name }: Principal): FrameError =>
  new FrameError(`user "${name}" sent a message that only servers of the cluster may send`)

/** Whether a payload has messages between servers, as its first bytes say. */
function isOfServer(payload: Uint8Array): boolean {
  // This runs for every payload, so it avoids creating a `FieldReader` in the usual case. In that case the
  // payload has the cluster id near its start, and the length of the id fits into one byte.
  const length = payload[1] ?? 0
  if (payload[0] === PAYLOAD_KIND.cluster && length < 0x80) return payload[2 + length] === PAYLOAD_KIND.chain
  if (payload[0] !== PAYLOAD_KIND.cluster) return payload[0] === PAYLOAD_KIND.chain
  try {
    return readPayloadKind(new FieldReader(payload)) === PAYLOAD_KIND.chain
  } catch (error) {
    if (error instanceof CodecError) return false
    throw error
  }
}

function clientsBatchOf(payload: Uint8Array): ClientOrPeerBatch {
  try {
    return decodeClientOrPeerBatch(payload)
  } catch (error) {
    throw error instanceof CodecError ? new FrameError(error.message) : error
  }
}

function batchOf(payload: Uint8Array): ClientOrPeerBatch {
  try {
    return decodeClientOrPeerBatch(payload)
  } catch (error) {
    const isOther = error instanceof UndecodableMessageError || !(error instanceof CodecError)
    throw isOther ? error : new FrameError(error.message)
  }
}

/** Reading from a connection is paused while more than this many bytes of its requests are queued. */
const PAUSE_BYTES = 256 * 1024
/** Memory for a payload besides its bytes; an estimate. */
const PAYLOAD_OVERHEAD_BYTES = 256
/**
 * Up to this many gets and puts of one key run in a row before the server checks whether the client's time
 * slice is over. Reading the clock after each one would slow them down.
 */
const SHORT_REQUESTS_MAX = 16
/** A put counts among them if its value has at most this many bytes. */
const SHORT_BYTES = 4096

/** A payload as it has arrived, or its messages if it is decoded already. */
type Payload = Uint8Array | MessageBatch

interface Waiting {
  readonly payload: Payload
  readonly principal: Principal
  readonly bytes: number
  /** Null until the payload is decoded. */
  messages: readonly ClientToServerMessage[] | null
  handled: number
}

/** The requests of one native client, queued in order until the scheduler runs them. */
class ClientInput implements BufferingConnection {
  readonly queue: WorkQueue
  heldBytes = 0
  readonly #client: string
  readonly #server: DataServerForIncoming
  readonly #dispatcher: IncomingMessageDispatcher
  #waiting: Waiting[] = []
  /** The index of the first payload that has not been handled completely. */
  #first = 0
  #isPaused = false

  constructor(client: string, server: DataServerForIncoming, dispatcher: IncomingMessageDispatcher) {
    this.#client = client
    this.#dispatcher = dispatcher
    this.#server = server
    this.queue = server.scheduler.queue(() => this.#work())
  }

  push(payload: Payload, principal: Principal): void {
    const bytes = PAYLOAD_OVERHEAD_BYTES + (payload instanceof Uint8Array ? payload.length : 0)
    this.#waiting.push({ payload, principal, bytes, messages: null, handled: 0 })
    this.heldBytes += bytes
    this.queue.run()
    if (this.heldBytes > 0) this.#balance()
  }

  /**
   * Drops the queued requests. The client treats them like requests that were in flight when the link broke.
   */
  clear(): void {
    this.#waiting = []
    this.#first = 0
    this.heldBytes = 0
    this.#dispatcher.memoryLimit.forget(this)
  }

  giveUp(reason: string): void {
    this.clear()
    this.#server.outgoing.sender.refuse?.(this.#client, reason)
  }

  #work(): void {
    try {
      this.#handlePayloads()
    } catch (error) {
      if (!(error instanceof FrameError)) throw error
      return this.giveUp(error.message)
    }
    if (2 * this.#first >= this.#waiting.length) {
      if (this.#waiting.length === 1)
        this.#waiting.pop() // the usual case, which allocates nothing
      else this.#waiting = this.#waiting.slice(this.#first)
      this.#first = 0
    }
    if (this.#waiting.length > 0) this.queue.wake()
    this.#balance()
  }

  #handlePayloads(): void {
    for (let next = this.#waiting[this.#first]; next !== undefined; next = this.#waiting[this.#first]) {
      if (!this.#handleMessages(next)) return
      this.#first++
      this.heldBytes -= next.bytes
      if (this.heldBytes === 0 || this.queue.isOver) return
    }
  }

  /** Handles the messages of one payload. @returns false if the time slice ended before the last message. */
  #handleMessages(waiting: Waiting): boolean {
    const { payload, principal } = waiting
    waiting.messages ??= this.#dispatcher.requestsIn(this.#client, payload, principal)
    const { messages } = waiting
    for (let shortCount = 0; waiting.handled < messages.length; ) {
      const message = messages[waiting.handled++] as ClientToServerMessage
      this.#server.native.onMessage(this.#client, message, principal)
      if (isShort(message) && ++shortCount % SHORT_REQUESTS_MAX !== 0) continue
      if (waiting.handled < messages.length && this.queue.isOver) return false
    }
    return true
  }

  #balance(): void {
    const { outgoing } = this.#server
    this.#dispatcher.memoryLimit.look(this)
    const isFull = this.heldBytes > PAUSE_BYTES
    if (isFull !== this.#isPaused) outgoing.sender.setPaused?.(this.#client, isFull)
    this.#isPaused = isFull
  }
}

const isShort = (message: ClientToServerMessage): boolean =>
  message.type === 'read'
    ? message.command.type === 'get' && message.command.keys.length === 1
    : message.type === 'write' &&
      message.command.type === 'put' &&
      message.command.value.length <= SHORT_BYTES
