/**
 * The only path from a connection to the keys. A short read may be answered at once (`short-reads.ts`). Any
 * other command on keys, alone or in a transaction, becomes part of a batch. `#send` passes every batch to
 * the store, and `#writeReplies` writes every reply.
 *
 * Requests are executed in order, but share the chain's round trips. Consecutive reads form one batch, and so
 * see one snapshot. Consecutive writes are in flight together, and reads of small values may be between
 * them. A small transaction on keys counts as such a write. Consecutive published messages are in flight together, too.
 */

import type {
  Failure,
  ReadCommand,
  ReadResult,
  WriteCommand,
  WriteResult,
} from '../../../protocol/commands.ts'
import { ERRORS } from '../../../protocol/errors.ts'
import { type ChainId, type Key, NO_VERSION } from '../../../protocol/ids.ts'
import type { ProgramLimit } from '../../../protocol/programs.ts'
import type { WriteLane } from '../../data/clients/write-lane.ts'
import { checkKeySizes, extractCommandKeys, isWriteCommand, type RedisCommand } from '../command.ts'
import type { ReplyMemoryReservation } from '../listener/reply-memory.ts'
import { REDIS_LISTENER_LIMITS } from '../listener/settings.ts'
import {
  type AtomicRequestBatch,
  type BatchOutcome,
  batchToStoreReadCommand,
  batchToStoreWriteCommand,
  copyReadRequest,
  type RedisRequestWithKeys,
  runKeylessBatch,
  storeResultToBatchOutcome,
} from '../programs/store-operations.ts'
import { isNextReadCachedByClient } from '../pubsub/tracking.ts'
import { ReplyError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import type { RedisChainRoute } from '../routing/topology.ts'
import { keysNamedByWrites, trackAfterReply, trackBeforeReply } from './invalidation-order.ts'
import { countedErrorCode, recordEndedRequest } from './redis-activity.ts'
import { withAdvice } from './refusal-advice.ts'
import { type ConnectionInputOffsets, RefusedWrites } from './refused-writes.ts'
import type { ExecutedBatchResult, RedisListenerServices, RedisSession, RedisTransaction } from './session.ts'
import { answerShortRead } from './short-reads.ts'
import { SplitRequest } from './split-request.ts'
import { failureToRedisError } from './store-errors.ts'

/** The requests of a batch and their keys. Both lists grow while further reads join the batch. */
interface RequestGroup extends AtomicRequestBatch {
  readonly requests: RedisRequestWithKeys[]
  readonly keys: Key[]
}

/** A group of requests that passes through the pipeline together, with its route and its progress. */
interface Batch extends RequestGroup {
  /** Null if the requests name no key. This server then runs them locally. */
  readonly chain: ChainId | null
  /** If true, the batch is ordered among the writes at the head. Otherwise any replica can answer it. */
  readonly isAtHead: boolean
  readonly transaction: RedisTransaction | null
  /** True if the store has received the batch, or if the batch runs locally and so needs no sending. */
  isSent: boolean
  /** When the batch began to run, by the clock of `store.activity`. */
  beganMs: number
  outcome: BatchOutcome | null
  /** The number of receivers of each message of the transaction. */
  receivers: readonly number[]
  /**
   * Accounts for the memory of a read's result until its reply is written, because that memory is limited for
   * all connections together.
   */
  reservation: ReplyMemoryReservation | null
  /** The error replies for the refused requests that directly follow this batch. */
  refusals: string[] | null
  /** The replies to MULTI and to its queued commands, if they follow this batch and its refusals. */
  statuses: string[] | null
}

/** The `operation` of a transaction that only publishes one message. */
const PUBLISH_OPERATION = 'publish'
/** At most this many error replies wait behind one write (see `queueRefusal`). */
const REFUSALS_IN_ROW_MAX = 16
const NONE = [] as const
const EMPTY_GROUP: RequestGroup = { requests: [], keys: [], watched: null, isTracked: false }
/** The outcome of a batch that has no commands, and only publishes a message. */
const NOTHING_EXECUTED: ExecutedBatchResult = {
  type: 'done',
  count: 0,
  at: NO_VERSION,
  messages: NONE,
  read: NONE,
  changed: NONE,
  writeReply: () => {},
}
const NO_WATCHED_KEYS: RedisTransaction['watched'] = new Map()

export class CommandPipeline {
  readonly #session: RedisSession
  readonly #listener: RedisListenerServices
  readonly #onOutcome: () => void
  readonly #lane: WriteLane
  readonly #refusedWrites: RefusedWrites
  /**
   * The batches that accept no more requests, oldest first. They are all at the head (writes, and reads of
   * small values between them), or all messages, or all reads. The first two kinds have already been sent.
   * Batches of reads are sent one at a time.
   */
  #batches: Batch[] = []
  /** The batch that further reads may join. */
  #openReadBatch: Batch | null = null
  /** The request whose parts run now, one at a time. No other request is under way then. */
  #split: SplitRequest | null = null
  #splitBeganMs = 0
  /** How many keys the next batch of reads may have (see `#adaptReadBatchSize`). */
  #readKeysMax: number = REDIS_LISTENER_LIMITS.firstReadKeysMax
  /** The number of reads that were sent to the head since the last write. */
  #readsSinceWrite = 0
  /** The number of reads that `add` has answered at once. */
  shortReadCount = 0

  /** `onOutcome` is called when a batch gets its outcome. It runs inside the store, and must not call it. */
  constructor(session: RedisSession, input: ConnectionInputOffsets, onOutcome: () => void) {
    this.#session = session
    this.#listener = session.listener
    this.#onOutcome = onOutcome
    this.#lane = session.listener.store.openLane(session)
    this.#refusedWrites = new RefusedWrites(input)
  }

  get isEmpty(): boolean {
    return this.#openReadBatch === null && this.#batches.length === 0
  }

  /** Whether a write or a message waits for its outcome. */
  get isWriting(): boolean {
    return this.#batches.some((batch) => (batch.isAtHead || batch.chain === null) && batch.outcome === null)
  }

  /** Whether a split request is under way, whose further parts would be lost if the connection closed now. */
  get isSplitting(): boolean {
    return this.#split !== null
  }

  /** Whether the last request was a read that further reads may join. */
  get hasOpenReadBatch(): boolean {
    return this.#openReadBatch !== null
  }

  /**
   * Whether a read may skip the pipeline: no request is under way, and the client has no write to retry.
   */
  get allowsShortRead(): boolean {
    // Mutant: short-read-overtakes
    if (!this.isEmpty) return false
    return this.#refusedWrites.isEmpty
  }

  /** Whether the newest request is at the head, and further writes may be in flight together with it. */
  get endsWithPipelinedWrite(): boolean {
    const last = this.#batches.at(-1)
    return last !== undefined && this.#split === null && isPipelinedWrite(last)
  }

  /** Whether `advance` has a batch to send or a reply to write. */
  get canAdvance(): boolean {
    const first = this.#batches[0]
    return first !== undefined && (!first.isSent || first.outcome !== null)
  }

  /** Drops all requests without answering them, when the connection has closed. */
  clear(): void {
    for (const { reservation } of this.#batches) reservation?.release()
    this.#batches = []
    this.#openReadBatch = null
    this.#split = null
  }

  /**
   * Adds a command on keys to the pipeline. A short read may be answered at once instead, into `reply`.
   *
   * @returns false if it has to wait for earlier requests.
   * @throws {ReplyError} another server has to answer it, or no server can.
   */
  add(command: RedisCommand, args: RespRequestArguments, reply: ReplyWriter): boolean {
    const keys = extractCommandKeys(command, args)
    if (keys.length === 0)
      return this.isEmpty && this.#startAlone(this.#groupWith({ command, args: args.keep(), keys }), null)
    if (command.joins !== undefined && this.#mustSplit({ command, args, keys })) {
      if (!this.isEmpty) return false
      this.#split = new SplitRequest(
        { command, args: args.keep(), keys },
        isNextReadCachedByClient(this.#session),
      )
      this.#splitBeganMs = this.#listener.store.activity.inputBeganMs
      this.#continueSplit(this.#split, reply)
      return true
    }
    const { chain, isWriter } = this.#route(command, keys)
    const isWrite = isWriteCommand(command)
    const followsWrite = this.#batches.at(-1)?.isAtHead === true
    if (!isWrite && !followsWrite)
      return (
        this.#tryShortRead(command, args, keys, chain, reply) || this.#addRead(command, args, keys, chain)
      )
    if (isWrite) {
      if (!this.#mayGoToHead(chain)) return false
      this.#readsSinceWrite = 0
    } else {
      // This read directly follows a write, so the client believes that this server is the head (the Redis
      // master) for the key. If it is not, redirect the client, which then updates its slot map.
      if (!isWriter && !this.#session.readOnly && !this.#listener.proxies)
        throw new ReplyError(this.#listener.topology.redirection(keys[0] as Key))
      if (!this.#readsSmallValue(command, chain, keys) || !this.#mayGoToHead(chain)) return false
      this.#readsSinceWrite++
    }
    return this.#start(createBatch(this.#groupWith({ command, args, keys }), chain, 'head'))
  }

  /** @returns whether the read was answered at once, without a batch. */
  #tryShortRead(
    command: RedisCommand,
    args: RespRequestArguments,
    keys: Key[],
    chain: ChainId,
    reply: ReplyWriter,
  ): boolean {
    // Mutant: short-read-untracked
    const isTracked = isNextReadCachedByClient(this.#session)
    if (isTracked || !this.allowsShortRead) return false
    if (!answerShortRead(this.#session, { command, args, keys, chain }, reply)) return false
    this.shortReadCount++
    this.#listener.store.activity.redis.onFastReads(1)
    return true
  }

  /**
   * Publishes a message, as a transaction without commands.
   *
   * @returns false if it has to wait for earlier requests.
   * @throws {ReplyError} `encode` has refused it.
   */
  addMessage(encode: () => Uint8Array): boolean {
    const last = this.#batches.at(-1)
    const hasRoom =
      this.#batches.length < REDIS_LISTENER_LIMITS.writesMax && !this.#listener.store.peers.broadcast.isBusy
    if (this.#openReadBatch !== null || (last !== undefined && !(isMessage(last) && hasRoom))) return false
    const batch = createBatch(EMPTY_GROUP, null, 'local', {
      operation: PUBLISH_OPERATION,
      requests: NONE,
      watched: NO_WATCHED_KEYS,
      isTracked: false,
      messages: [encode()],
      writeReply: writeReceiverCount,
    })
    return this.#startKeyless(batch, NOTHING_EXECUTED)
  }

  /**
   * Adds a transaction. The pipeline must be empty.
   * @throws {ReplyError} see `add`.
   */
  addTransaction(transaction: RedisTransaction): void {
    this.#startAlone(groupOfTransaction(transaction), transaction)
  }

  /**
   * Adds a transaction behind the writes in flight (`endsWithPipelinedWrite`).
   *
   * @returns false if it has to wait for them.
   * @throws {ReplyError} see `add`.
   */
  addTransactionBehindWrites(transaction: RedisTransaction): boolean {
    const write = transaction.requests.find(({ command }) => isWriteCommand(command))?.command
    const group = groupOfTransaction(transaction)
    if (write === undefined || group.keys.length === 0) return false
    const { chain } = this.#route(write, group.keys)
    if (!this.#mayGoToHead(chain)) return false
    this.#readsSinceWrite = 0
    return this.#start(createBatch(group, chain, 'head', transaction))
  }

  /** Writes a status reply: now if no request is under way, and otherwise after the newest one's reply. */
  addStatus(text: string, reply: ReplyWriter): void {
    const last = this.#batches.at(-1)
    if (last === undefined) return reply.simple(text)
    last.statuses ??= []
    last.statuses.push(text)
  }

  /**
   * Stops adding reads to the current batch, so that it can be sent.
   * @returns false if there is no such batch.
   */
  closeReadBatch(): boolean {
    if (this.#openReadBatch === null) return false
    this.#batches.push(this.#openReadBatch)
    this.#openReadBatch = null
    return true
  }

  /**
   * Queues an error reply after the replies of the pending writes, so that later requests need not wait for
   * these writes. Otherwise, after slots have moved, each `MOVED` in a pipeline would cost the time of one
   * commit.
   *
   * @returns false if the request has to wait.
   */
  queueRefusal(text: string): boolean {
    const last = this.#batches.at(-1)
    if (!last?.isAtHead) return false
    last.refusals ??= []
    if (last.refusals.length >= REFUSALS_IN_ROW_MAX) return false
    last.refusals.push(text)
    return true
  }

  /**
   * Sends the next batch of reads, and writes the available replies until the buffer needs flushing.
   *
   * @returns false if no further request may be added until the store has answered.
   */
  advance(reply: ReplyWriter): boolean {
    const batches = this.#batches
    const first = batches[0]
    if (first === undefined) return true
    if (!first.isSent) this.#send(first)
    if (this.#split !== null)
      return first.outcome !== null && this.#endPart(this.#split, first, first.outcome, reply)
    // While the oldest batch is in flight, further requests may follow only a write or a message.
    if (first.outcome === null) return isPipelinedWrite(first) || isMessage(first)
    if (shouldRetrySeparately(first, first.outcome)) {
      first.reservation?.release()
      const { requests, chain, isTracked } = first
      batches.splice(
        0,
        1,
        ...requests.map((request) => createBatch(this.#groupWith(request, isTracked), chain)),
      )
      return true
    }
    let writtenCount = 0
    for (const batch of batches) {
      if (batch.outcome === null || reply.length > REDIS_LISTENER_LIMITS.outputPauseBytes) break
      writtenCount++
      this.#writeRepliesAndInvalidations(batch, batch.outcome, reply)
    }
    batches.splice(0, writtenCount)
    // A replica may answer only the first reads of a batch. The others form a new batch.
    if (writtenCount > 0 && first.outcome.type === 'done' && first.outcome.count < first.requests.length)
      batches.unshift(batchOfRemainingReads(first, first.outcome.count))
    return true
  }

  /** Whether a proxy runs this request in parts. MSET is split only if the operator allows it. */
  #mustSplit({ command, args, keys }: RedisRequestWithKeys): boolean {
    const { proxies, topology, programServices } = this.#listener
    if (!proxies || !topology.needSeveralRequests(keys)) return false
    const isMset = command.joins === 'ok'
    // An MSET that lacks a value is not split, so that it fails as a whole.
    const hasWholePairs = args.count % 2 === 1
    return !isMset || (programServices.settings().splitMset === true && hasWholePairs)
  }

  /** Queues the next part of a split request, or writes its reply. */
  #continueSplit(split: SplitRequest, reply: ReplyWriter): void {
    this.#runSplitStep(split, reply, () => {
      if (split.isDone) {
        this.#split = null
        return split.writeReply(reply)
      }
      const part = split.nextPart(this.#listener.topology)
      const { chain } = this.#route(part.command, part.keys)
      const runsAt = isWriteCommand(part.command) ? 'head' : 'any-replica'
      this.#batches.push(createBatch(this.#groupWith(part, split.isTracked), chain, runsAt))
    })
  }

  /** Handles the outcome of a part of a split request: retries the part, starts the next one, or replies. */
  #endPart(split: SplitRequest, part: Batch, outcome: BatchOutcome, reply: ReplyWriter): true {
    this.#batches.shift()
    if (this.#session.tracking !== null) {
      trackBeforeReply(this.#session, part, outcome)
      split.endedParts.push({ part, outcome })
    }
    const hasMoved =
      outcome.type === 'failure' && (outcome.code === 'WRONG_CHAIN' || outcome.code === 'CROSS_CHAIN')
    if (hasMoved && split.takeRetry()) part.reservation?.release()
    else {
      const replyStart = reply.length
      this.#writePartReply(part, outcome, reply)
      const partReply = Buffer.from(reply.written.subarray(replyStart))
      reply.rewind(replyStart)
      this.#runSplitStep(split, reply, () => split.addPartReply(partReply))
    }
    // A step that ends the request clears `#split`. The step above may do so, and so may the next one.
    if (this.isSplitting) this.#continueSplit(split, reply)
    if (this.isSplitting) return true
    for (const ended of split.endedParts) trackAfterReply(this.#session, ended.part, ended.outcome)
    recordEndedRequest(this.#session, {
      operation: split.command.name,
      key: part.keys[0],
      beganMs: this.#splitBeganMs,
    })
    return true
  }

  /** Writes the reply of a part. The client never sees this reply, so no error is recorded for the client. */
  #writePartReply(part: Batch, outcome: BatchOutcome, reply: ReplyWriter): void {
    this.#listener.replyingTo = null
    this.#writeReplies(part, outcome, reply)
    this.#listener.replyingTo = this.#session
  }

  /**
   * Runs a step of a split request. An error ends the request. The client gets it as an UNCERTAIN error if
   * an earlier part has changed keys.
   */
  #runSplitStep(split: SplitRequest, reply: ReplyWriter, step: () => void): void {
    try {
      step()
    } catch (error) {
      if (!(error instanceof ReplyError)) throw error
      this.#split = null
      const hasWritten = split.hasExecutedPart && isWriteCommand(split.command)
      const text = hasWritten
        ? `UNCERTAIN only some of the keys were changed: ${error.message}`
        : error.message
      this.#listener.store.activity.redis.onError(this.#session, countedErrorCode(text))
      reply.error(text)
    }
  }

  /**
   * Finds the chain of the keys. If that fails for a write, it records the refusal (`refused-writes.ts`).
   * @throws {ReplyError} another server has the keys, or the request must not overtake a refused write.
   */
  #route(command: Pick<RedisCommand, 'flags'>, keys: readonly Key[]): RedisChainRoute {
    this.#listener.programServices.onWork(keys.length)
    if (!this.#session.isUnheard) this.#refusedWrites.check(keys)
    try {
      return this.#listener.routeFor(this.#session, command, keys)
    } catch (error) {
      if (error instanceof ReplyError && isWriteCommand(command))
        this.#refusedWrites.note(error.message, keys[0] as Key)
      throw error
    }
  }

  #groupWith(
    request: RedisRequestWithKeys,
    isTracked = isNextReadCachedByClient(this.#session),
  ): RequestGroup {
    return { requests: [request], keys: [...request.keys], watched: null, isTracked }
  }

  /**
   * Sends requests to their chain as a batch of their own. The pipeline must be empty. Requests without keys
   * run at this server.
   */
  #startAlone(group: RequestGroup, transaction: RedisTransaction | null): true {
    if (group.keys.length > 0) {
      // If any request writes, route all of them like that write, to the head. The head can answer the reads
      // too.
      const write = group.requests.find(({ command }) => isWriteCommand(command))?.command
      const { chain } = this.#route(write ?? { flags: [] }, group.keys)
      return this.#start(createBatch(group, chain, write === undefined ? 'any-replica' : 'head', transaction))
    }
    const outcome = runKeylessBatch(group, this.#session)
    if (outcome.type === 'needs-key') return this.#startAlone({ ...group, keys: [outcome.key] }, transaction)
    return this.#startKeyless(createBatch(group, null, 'local', transaction), outcome)
  }

  /** Adds a batch that has run at this server. Only its messages are left to publish. */
  #startKeyless(batch: Batch, outcome: BatchOutcome): true {
    batch.beganMs = this.#listener.store.activity.inputBeganMs
    this.#batches.push(batch)
    this.#publishAndFinish(batch, outcome)
    return true
  }

  /**
   * Sends a batch immediately, because its request's arguments are still in the input buffer, which will be
   * reused.
   */
  #start(batch: Batch): true {
    this.#send(batch)
    this.#batches.push(batch)
    return true
  }

  /**
   * Adds a read to the open batch of reads, or opens such a batch.
   * @returns false if the read cannot join the open batch, and has to wait.
   */
  #addRead(command: RedisCommand, args: RespRequestArguments, keys: Key[], chain: ChainId): boolean {
    const batch = this.#openReadBatch
    if (batch === null) {
      this.#openReadBatch = createBatch(this.#groupWith(copyReadRequest(command, args, keys)), chain)
      return true
    }
    // An EVALSHA may expand to a script of megabytes, so it starts a new batch.
    if (batch.chain !== chain || command.expandScriptHash !== undefined) return false
    if (batch.keys.length + keys.length > this.#readKeysMax) return false
    if (batch.isTracked !== isNextReadCachedByClient(this.#session)) return false
    batch.requests.push(copyReadRequest(command, args, keys))
    for (const key of keys) batch.keys.push(key)
    return true
  }

  /** True if a request may be sent to the head now, while earlier writes are still in flight. */
  #mayGoToHead(chain: ChainId): boolean {
    const last = this.#batches.at(-1)
    if (last === undefined) return this.#openReadBatch === null
    // A user with too many writes in flight gets only one write at a time per connection. This leaves room
    // for other users.
    if (this.#listener.writesInFlight.isFull(this.#session.principal)) return false
    return (
      last.isAtHead && this.#lane.mayFollow(chain) && this.#batches.length < REDIS_LISTENER_LIMITS.writesMax
    )
  }

  /**
   * True if this is a read of one small value, which may be sent to the head between pipelined writes.
   * Otherwise the read waits for the earlier writes, and the later writes wait for the read. An application
   * that mixes reads and writes on one connection would then get only one write per round trip.
   */
  #readsSmallValue({ flags, group }: RedisCommand, chain: ChainId, keys: readonly Key[]): boolean {
    const readsOneValue =
      keys.length === 1 && flags.includes('fast') && (group === 'string' || group === 'generic')
    if (!readsOneValue || this.#readsSinceWrite >= REDIS_LISTENER_LIMITS.readsBehindWriteMax) return false
    const bytes = this.#listener.store.sizeAtHead(chain, keys[0] as Key)
    return bytes !== null && bytes <= REDIS_LISTENER_LIMITS.bytesBehindWriteMax
  }

  /**
   * Gives a batch to the store.
   * @throws {ReplyError} it is malformed or too long, and was not sent.
   */
  #send(batch: Batch): void {
    const session = this.#session
    const { store, writesInFlight, pendingReplyMemory } = this.#listener
    const chain = batch.chain as ChainId
    batch.isSent = true
    batch.beganMs = store.activity.inputBeganMs
    this.#listener.programServices.onWork(batch.keys.length)
    if (batch.isAtHead) {
      const command = batchToStoreWriteCommand(batch, session)
      const user = session.principal
      writesInFlight.add(user, 1)
      if (session.tracking !== null) this.#listener.tracking.beginWrite(session, keysNamedByWrites(batch))
      return this.#lane.write(chain, command, (result) => {
        writesInFlight.add(user, -1)
        this.#onResult(batch, command, makeReadFailureRetryable(batch, result))
      })
    }
    const command = batchToStoreReadCommand(batch, session)
    store.read(chain, command, (result) => {
      // A connection that was closed meanwhile must not hold memory.
      if (session.closed) return
      batch.reservation = pendingReplyMemory.createReservation()
      this.#onResult(batch, command, batch.reservation.reserveFor(result))
    })
  }

  /**
   * Handles the store's result for a batch. A replica calls this in the middle of its own work. So an error
   * that concerns only this connection must not be thrown to the caller.
   */
  #onResult(
    batch: Batch,
    command: ReadCommand | WriteCommand,
    result: ReadResult | WriteResult | Failure,
  ): void {
    try {
      this.#publishAndFinish(batch, storeResultToBatchOutcome(command, result))
    } catch (error) {
      this.#session.giveUp(this.#listener.programServices.errorFor(error).message)
    }
  }

  /**
   * Publishes the messages of a finished batch, even if the client has disconnected. The batch gets its
   * outcome only afterwards, so its reply waits for the messages.
   */
  #publishAndFinish(batch: Batch, outcome: BatchOutcome): void {
    if (outcome.type !== 'done') return this.#finish(batch, outcome)
    const transactionMessages = batch.transaction?.messages ?? NONE
    if (outcome.messages.length + transactionMessages.length === 0) return this.#finish(batch, outcome)
    this.#listener.channels.publish([...outcome.messages, ...transactionMessages], (result) => {
      if (!Array.isArray(result))
        return this.#finish(batch, batch.isAtHead ? failureAfterWrite(result) : result)
      batch.receivers = result.slice(outcome.messages.length)
      this.#finish(batch, outcome)
    })
  }

  #finish(batch: Batch, outcome: BatchOutcome): void {
    batch.outcome = outcome
    // A split request is recorded once, when it ends. Reads that will be retried are recorded later.
    if (this.#split === null && !shouldRetrySeparately(batch, outcome))
      recordEndedRequest(this.#session, describeEndedBatch(batch, outcome))
    this.#onOutcome()
  }

  /** Writes the replies of a batch together with their invalidations, and the replies that wait behind it. */
  // Mutant: multi-untracked
  #writeRepliesAndInvalidations(batch: Batch, outcome: BatchOutcome, reply: ReplyWriter): void {
    const session = this.#session
    if (session.tracking !== null) trackBeforeReply(session, batch, outcome)
    this.#writeReplies(batch, outcome, reply)
    if (session.tracking !== null) trackAfterReply(session, batch, outcome)
    if (batch.refusals !== null) for (const text of batch.refusals) this.#listener.refuse(reply, text)
    if (batch.statuses !== null) for (const text of batch.statuses) reply.simple(text)
  }

  /** Writes the replies of a batch. After reads, it also frees their memory and sizes the next batch. */
  #writeReplies(batch: Batch, outcome: BatchOutcome, reply: ReplyWriter): void {
    const listener = this.#listener
    const { requests, transaction } = batch
    const replyStart = reply.length
    if (outcome.type === 'refused') this.#refuse(reply, outcome.reason, requests, outcome.limit)
    else if (outcome.type === 'failure') {
      // Independent reads get one error each. A transaction gets one for all its commands.
      const failed = transaction === null && requests.length > 1 ? requests : [batch]
      for (const { keys } of failed) this.#writeFailure(batch, keys[0] ?? null, outcome, reply)
    } else if (outcome.type === 'changed') reply.nullArray()
    else if (transaction !== null)
      listener.writeReplyOrError(reply, () => transaction.writeReply(outcome, reply, batch.receivers))
    else for (let i = 0; i < outcome.count; i++) this.#writeReply(batch, i, outcome, reply)
    // Only a batch of reads has a reservation.
    if (batch.reservation === null) return
    batch.reservation.release()
    this.#adaptReadBatchSize(reply.length - replyStart)
  }

  /** Halves the next batch of reads after long replies, and otherwise doubles it up to its limit. */
  #adaptReadBatchSize(replyBytes: number): void {
    if (replyBytes > REDIS_LISTENER_LIMITS.readBatchBytesTarget)
      this.#readKeysMax = Math.ceil(this.#readKeysMax / 2)
    else if (this.#readKeysMax < REDIS_LISTENER_LIMITS.readKeysMax) this.#readKeysMax *= 2
  }

  /** Writes the error reply for a failure. It tells `#refusedWrites` about a failed write. */
  #writeFailure({ requests }: Batch, key: Key | null, failure: Failure, reply: ReplyWriter): void {
    const text = failureToRedisError(failure, key, this.#listener.topology)
    if (key !== null && requests.some(({ command }) => isWriteCommand(command)))
      this.#refusedWrites.note(text, key)
    this.#refuse(reply, text, requests, failure.code === 'TOO_LARGE' ? 'size' : undefined)
  }

  /** Writes an error reply. A request that was too large gets advice, and is counted for its user. */
  #refuse(
    reply: ReplyWriter,
    error: string,
    requests: Batch['requests'],
    limit: ProgramLimit | undefined,
  ): void {
    if (limit === undefined) return this.#listener.refuse(reply, error)
    this.#listener.refusedWork.note(this.#session.principal?.name ?? '')
    this.#listener.refuse(reply, withAdvice(error, limit, requests))
  }

  /** Writes the reply to one request of a batch, and counts a GET as a hit or a miss. */
  #writeReply({ requests }: Batch, index: number, executed: ExecutedBatchResult, reply: ReplyWriter): void {
    const replyStart = reply.length
    this.#listener.writeReplyOrError(reply, () => executed.writeReply(index, reply))
    if (requests[index]?.command.name !== 'get') return
    if (reply.isNullAt(replyStart)) this.#listener.statistics.misses++
    else this.#listener.statistics.hits++
  }
}

function createBatch(
  { requests, keys, watched, isTracked }: RequestGroup,
  chain: ChainId | null,
  runsAt: 'head' | 'any-replica' | 'local' = 'any-replica',
  transaction: RedisTransaction | null = null,
): Batch {
  const isSent = chain === null
  return {
    requests,
    keys,
    watched,
    isTracked,
    chain,
    isAtHead: runsAt === 'head',
    transaction,
    isSent,
    beganMs: 0,
    outcome: null,
    receivers: NONE,
    reservation: null,
    refusals: null,
    statuses: null,
  }
}

/** @throws {ReplyError} a key is too long, or all keys together are. */
function groupOfTransaction({ requests: queued, watched, isTracked }: RedisTransaction): RequestGroup {
  const requests = queued.map(({ command, args }) => ({
    command,
    args,
    keys: extractCommandKeys(command, args),
  }))
  const keys = [...new Set([...requests.flatMap((request) => request.keys), ...watched.keys()])]
  checkKeySizes(keys)
  return { requests, keys, watched, isTracked }
}

const isPipelinedWrite = ({ isAtHead, transaction }: Batch): boolean =>
  isAtHead && (transaction === null || transaction.isPipelined === true)

const writeReceiverCount: RedisTransaction['writeReply'] = (_, reply, [count = 0]) => reply.integer(count)

const isMessage = ({ transaction }: Batch): boolean => transaction?.operation === PUBLISH_OPERATION

/** Describes a batch for `store.activity`. A batch of reads is named after its first slow command. */
function describeEndedBatch(batch: Batch, outcome: BatchOutcome) {
  const { requests, keys, transaction, beganMs } = batch
  if (transaction !== null) return { operation: transaction.operation, key: keys[0], beganMs, count: 1 }
  const named = requests.find(({ command }) => !command.flags.includes('fast')) ?? requests[0]
  const count = outcome.type === 'done' ? outcome.count : requests.length
  return { operation: named?.command.name ?? '', key: named?.keys[0], beganMs, count }
}

/** Reports a failure to publish after a write as indefinite, so that clients do not repeat the write. */
const failureAfterWrite = ({ message }: Failure): Failure => ({
  type: 'failure',
  code: 'CONNECTION_LOST',
  message: `the keys are written, but the messages are not acknowledged: ${message}`,
})

/** Creates a batch of the reads that the replica has not answered yet. */
function batchOfRemainingReads({ requests: all, chain, isTracked }: Batch, answered: number): Batch {
  const requests = all.slice(answered)
  return createBatch(
    { requests, keys: requests.flatMap(({ keys }) => keys), watched: null, isTracked },
    chain,
  )
}

/**
 * True if a failed batch of reads should be retried as separate reads. The batch may have failed only because
 * the reads were too much work together, or because one of them has a bad key or a slot that has moved.
 */
function shouldRetrySeparately({ requests, transaction }: Batch, outcome: BatchOutcome): boolean {
  if (transaction !== null || requests.length === 1) return false
  if (outcome.type !== 'failure') return outcome.type === 'refused'
  return outcome.code === 'WRONG_CHAIN' || ERRORS[outcome.code].retry === 'never'
}

/**
 * If a batch has only reads and fails with an unknown outcome, converts that failure to one that clients may
 * retry. A read has no effect, so a retry is always safe.
 */
function makeReadFailureRetryable({ requests }: Batch, result: WriteResult | Failure): WriteResult | Failure {
  const isIndefinite = result.type === 'failure' && ERRORS[result.code].outcome === 'indefinite'
  if (!isIndefinite || requests.some(({ command }) => isWriteCommand(command))) return result
  return {
    type: 'failure',
    code: 'OVERLOADED',
    message: 'the head has changed while this read was under way',
  }
}
