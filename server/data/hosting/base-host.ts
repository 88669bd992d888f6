import { newFailure } from '../../../chain/commands/validation.ts'
import type { ReplicaRecord } from '../../../chain/events.ts'
import { DamagedRowError } from '../../../chain/store/clean-store.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { CodecError } from '../../../protocol/codec/field-reader.ts'
import type { ChangefeedPage, Failure, ReadResult, WriteResult } from '../../../protocol/commands.ts'
import {
  asEpoch,
  asSeq,
  type ChainId,
  type Epoch,
  type LogPosition,
  type Millis,
  NO_EPOCH,
  type RequestId,
  type ServerId,
} from '../../../protocol/ids.ts'
import type { ReplicaMessage } from '../../../protocol/peer-messages.ts'
import type { ReplicaStatus } from '../../../protocol/status.ts'
import type { TimerHandle } from '../../../protocol/timers.ts'
import { estimateRecordBytes } from '../../../storage/chain-log/unflushed-records.ts'
import type { DeferredStore } from '../../../storage/deferred-store.ts'
import { uncertainWriteFailure } from '../clients/pending-calls.ts'
import type { DataServerForHost, ReplicaHostOptions } from './host-options.ts'
import type { ReplicaHost, ReplicaHostEvent } from './replica-host.ts'

/** Converts a protocol's messages to and from the messages that servers exchange. */
export interface MessageCodec<Message> {
  pack(message: Message): ReplicaMessage
  /** @throws {CodecError} if the message does not belong to this protocol. */
  unpack(message: ReplicaMessage): Message
}

/**
 * Returns the `MessageCodec` of a protocol that has its own encoding. `decode` throws `CodecError` for
 * invalid bytes.
 */
export const createMessageCodec = <Message>(
  encode: (message: Message) => Uint8Array,
  decode: (payload: Uint8Array) => Message,
): MessageCodec<Message> => ({
  pack: (message) => ({ type: 'encoded', payload: encode(message) }),
  unpack: (message) => {
    if (message.type !== 'encoded') throw new CodecError(`${message.type} belongs to chain replication`)
    return decode(message.payload)
  },
})

/** All events that a replica handles, given the message type of its protocol. */
export type ProtocolEvent<Message> =
  | ReplicaHostEvent
  | { readonly type: 'clock'; readonly nowMs: Millis; readonly wallMs: Millis }
  | { readonly type: 'message'; readonly from: ServerId; readonly message: Message }
  /** The store has flushed everything that it held when `flushStore` was called. */
  | { readonly type: 'store-flushed' }
  /** The iteration of the event loop ends, so the replica sends its batched messages. */
  | { readonly type: 'flush' }

/**
 * Wraps a protocol's own bytes in a record of the write-ahead log. Each replica numbers its own records 1, 2,
 * 3 and so on. A `durable` event reports that number as `position.seq`.
 */
export const payloadToWalRecord = (recordNumber: number, payload: Uint8Array): ReplicaRecord => ({
  type: 'encoded',
  to: { epoch: RECORD_EPOCH, seq: asSeq(recordNumber) },
  payload,
})

/**
 * A fixed epoch for `encoded` records, in which other protocols store their own bytes. The log's format
 * requires an epoch in every record, but these records do not use it.
 */
const RECORD_EPOCH = asEpoch(1)
/**
 * How many times the bytes of a new entry are processed: it is logged, sent to the successor, and applied to
 * the store.
 */
const ENTRY_COPIES = 3

/**
 * The part of a host that all protocols share. A host runs one replica inside a server. This class turns the
 * server's calls into events for `run`, and offers the effects that a protocol needs: send, persist and
 * reply.
 *
 * @typeParam OwnEvent - events that the protocol sends to itself.
 */
export abstract class BaseHost<Message, OwnEvent extends { readonly type: string } = never>
  implements ReplicaHost
{
  readonly chain: ChainId
  readonly store: DeferredStore
  protected readonly server: DataServerForHost
  readonly #codec: MessageCodec<Message>
  #isFlushScheduled = false
  /** Whether background work was postponed to the next iteration. */
  #isPostponed = false
  /** The monotonic time that the replica was last told. */
  #clockMs = 0
  /** The earliest time that was passed to `flushAt` during the last flush, or null. */
  #flushAtMs: number | null = null
  #flushTimer: { readonly atMs: number; readonly timer: TimerHandle } | null = null

  constructor(options: ReplicaHostOptions, codec: MessageCodec<Message>) {
    this.chain = options.chain
    this.store = options.store
    this.server = options.server
    this.#codec = codec
  }

  abstract readonly config: ChainConfig | null
  abstract readonly held: ReplicaHost['held']
  abstract readonly status: ReplicaStatus
  abstract restore(records: readonly ReplicaRecord[]): void
  /** Passes one event to the protocol. */
  protected abstract run(event: ProtocolEvent<Message> | OwnEvent): void

  // Methods that the server calls.

  get keyCount(): number | null {
    return this.store.keyCount
  }

  setClock(nowMs: Millis, wallMs: Millis): void {
    this.#clockMs = nowMs
    this.run({ type: 'clock', nowMs, wallMs })
  }

  /** Runs an event, and schedules a flush. A damaged row stops the replica, and fails the event's request. */
  step(event: ProtocolEvent<Message> | OwnEvent): void {
    try {
      this.run(event)
    } catch (error) {
      this.stopAtDamagedRow(error)
      const isWrite = event.type === 'write' || event.type === 'released-write'
      if ('request' in event) this.reply(event.request, this.#failureAfterStop(isWrite))
    }
    this.scheduleFlush()
  }

  /**
   * Stops this replica until the process restarts, because a damaged row has interrupted its step, which may
   * have left its state half changed. The server's other chains go on.
   *
   * @throws `error`, unless it is a `DamagedRowError`.
   */
  protected stopAtDamagedRow(error: unknown): void {
    if (!(error instanceof DamagedRowError)) throw error
    this.server.damage.report(this.chain, error.message)
    this.stopForDamage()
  }

  /** Stops the replica from answering and acknowledging, as a failure of the disk does. */
  protected stopForDamage(): void {
    this.run({ type: 'storage-failed', reason: 'its data is damaged' })
    // The replica has answered the requests that it knows of. Native clients time out on any others.
    this.server.local.failAll(this.chain, (isWrite) => this.#failureAfterStop(isWrite))
  }

  #failureAfterStop(isWrite: boolean): Failure {
    const message = `the data of ${this.chain} on ${this.server.id} is damaged`
    return isWrite
      ? uncertainWriteFailure(message)
      : newFailure('NOT_SERVING', `${message}; ask another replica`)
  }

  receive(from: ServerId, packed: ReplicaMessage): void {
    let message: Message
    try {
      message = this.#codec.unpack(packed)
    } catch (error) {
      if (!(error instanceof CodecError)) throw error
      return this.note(`dropped a message of ${from} that is not of this protocol: ${error.message}`)
    }
    this.step({ type: 'message', from, message })
  }

  flush(): void {
    this.#flushAtMs = null
    try {
      this.run({ type: 'flush' })
    } catch (error) {
      this.stopAtDamagedRow(error)
    }
    this.#isFlushScheduled = false
    if (this.#isPostponed) this.scheduleFlush()
    this.#isPostponed = false
    this.#setFlushTimer()
  }

  #setFlushTimer(): void {
    const atMs = this.#flushAtMs
    // The time shifts a little with each flush. Timers are precise only to 1 ms, so ignore a smaller shift.
    if (atMs !== null && this.#flushTimer !== null && Math.abs(atMs - this.#flushTimer.atMs) < 1) return
    this.#flushTimer?.timer.cancel()
    this.#flushTimer = null
    if (atMs === null) return
    const timer = this.server.environment.timers.after(Math.max(1, Math.round(atMs - this.#clockMs)), () => {
      this.#flushTimer = null
      if (this.server.replicas.atPresentTime(this.chain) === this) this.scheduleFlush()
    })
    this.#flushTimer = { atMs, timer }
  }

  onStoreFlushed(applied: LogPosition, memberEpoch: Epoch): void {
    // The store was rolled back while it flushed, so `applied` does not describe the entries it has now.
    if (this.store.isBefore(applied)) return
    this.server.log.onStoreFlushed(this.chain, applied.seq, memberEpoch)
  }

  /** Makes sure that the replica gets a `flush` at the end of this iteration. */
  protected scheduleFlush(): void {
    if (this.#isFlushScheduled) return
    this.#isFlushScheduled = true
    this.server.iteration.scheduleFlush(this)
  }

  // Methods that the protocol calls.

  send(to: ServerId, message: Message): void {
    this.server.outgoing.toServer(to, this.chain, this.#codec.pack(message))
  }

  /** Asks for a `flush` at `atMs` at the latest. Call it during a `flush`. The next `flush` cancels it. */
  flushAt(atMs: Millis): void {
    this.#flushAtMs = Math.min(atMs, this.#flushAtMs ?? atMs)
  }

  // Mutant: relinks-behind-data
  deliveredUntilMs(server: ServerId): number | null {
    return this.server.health.deliveredUntilMs(server)
  }

  /**
   * Appends to the write-ahead log. A `durable` event follows. The bytes count against the free space on the
   * disk, and those of entries also against the running client's share of the event loop.
   */
  persist(record: ReplicaRecord): void {
    const bytes = estimateRecordBytes(record)
    if (record.type === 'entries') this.server.scheduler.spendBytes(ENTRY_COPIES * bytes)
    this.server.space.spend(bytes)
    this.server.work.nextStep()
    this.server.log.append(this.chain, record)
  }

  /** Lets the log drop the encoded records up to this number. */
  releaseRecords(upTo: number): void {
    this.server.log.onStoreFlushed(this.chain, upTo, NO_EPOCH)
  }

  /** Starts to write the store to the disk. One `store-flushed` event follows for each call, in order. */
  flushStore(): void {
    this.store
      .flush()
      .then(
        () => {
          if (!this.config?.removed) this.step({ type: 'store-flushed' })
        },
        (error) => this.server.failStorage(error),
      )
      .catch(this.server.environment.onBug)
  }

  reply(request: RequestId, result: WriteResult | ReadResult | ChangefeedPage | Failure): void {
    this.#listenerOf(request).reply(request, result)
  }

  /** Whether the client still waits for the reply to a request. */
  isWanted(request: RequestId): boolean {
    return this.#listenerOf(request).isWanted(request)
  }

  /**
   * Continues a request when the scheduler next runs its connection's queue, unless the client has
   * disconnected by then.
   */
  later(request: RequestId, resume: () => void): void {
    this.#listenerOf(request).later(request, resume)
  }

  /** Requests from inside this process have negative ids, and those of native clients positive ones. */
  #listenerOf(request: RequestId) {
    return request < 0 ? this.server.local : this.server.native
  }

  /**
   * Whether a step of background work may begin now. If not, the replica gets a `flush` in the next
   * iteration.
   */
  mayWork(): boolean {
    this.#isPostponed = !this.server.iteration.hasTime
    return !this.#isPostponed
  }

  /** Writes one line to the operator's log. */
  note(text: string): void {
    this.server.environment.logger.info({ chain: this.chain }, text)
  }
}
