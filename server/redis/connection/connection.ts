/**
 * One client connection. Its requests are executed in order, as in Redis. Commands on keys go through the
 * connection's pipeline. Any other command waits until all earlier requests have been answered.
 */

import type { Principal } from '../../../protocol/access.ts'
import { formatRemoteAddress } from '../../../protocol/address.ts'
import { OVERDUE_MESSAGE } from '../../../protocol/errors.ts'
import type { BufferMemoryLimit } from '../../../transport/buffer-memory-limit.ts'
import { adviceIfPeerUsesTls } from '../../../transport/tls-mistakes.ts'
import { callMarkingErrorsFatal } from '../../data/clients/fatal-errors.ts'
import type { WorkQueue } from '../../data/scheduler.ts'
import { extractCommandKeys, isWriteCommand, type RedisCommand } from '../command.ts'
import {
  beginTransaction,
  execBehindWrites,
  submitReadWithAbsentKeyCheck,
  watchedKeysThatWereAbsent,
} from '../commands/transactions.ts'
import { databaseKeyPrefix } from '../keys/databases.ts'
import type { ClientSocket } from '../listener/environment.ts'
import type { ReplyBursts } from '../listener/reply-bursts.ts'
import { REDIS_LISTENER_LIMITS } from '../listener/settings.ts'
import { fetchScript, mayFindScriptElsewhere } from '../peers/shared-scripts.ts'
import { ARGUMENTS_PER_UNIT, BYTES_PER_UNIT } from '../programs/work-meter.ts'
import { lookUpCommand } from '../registry.ts'
import { hasRespErrorCode, ReplyError, RespProtocolError } from '../resp/reply-error.ts'
import { ReplyWriter } from '../resp/reply-writer.ts'
import { isHttpRequest, type RespRequestArguments, RespRequestReader } from '../resp/request-reader.ts'
import { RedisClientState } from './client-state.ts'
import { MultiState } from './multi-state.ts'
import { OverdueInput } from './overdue-input.ts'
import { CommandPipeline } from './pipeline.ts'
import { countRedisRequest, recordEndedRequest } from './redis-activity.ts'
import {
  type AsyncReply,
  checkCommandAllowedWhileSubscribed,
  type RedisListenerServices,
  type RedisSession,
  type SessionCommand,
  type SessionCommandHandler,
} from './session.ts'
import { answerGets } from './short-reads.ts'

/** The last command of a client that has sent none, as CLIENT LIST shows it. */
const NO_COMMAND = 'NULL'
/** After we have ended a connection, the client has this long to close it. */
const CLOSE_GRACE_MS = 500
/** While only cheap reads arrive, `#loop` checks the time slice once per this many bytes of requests. */
const SLICE_CHECK_INTERVAL_BYTES = 4096
/** Longer replies do not wait for a burst (`reply-bursts.ts`): copying them costs more than it saves. */
const BURST_REPLY_BYTES_MAX = 4000
const MESSAGE_BUFFER_INITIAL_BYTES = 256
const ERR_OVERDUE = `TRYAGAIN ${OVERDUE_MESSAGE}`

/** The parts of a listener that a connection needs, besides those that commands may use. */
export interface RedisConnectionServices extends RedisListenerServices {
  /**
   * The reply buffer that all connections share. One connection sends its replies before the next one writes.
   */
  readonly reply: ReplyWriter
  readonly bursts: ReplyBursts
  /** Counts the replies that clients have not read yet. */
  readonly memoryLimit: BufferMemoryLimit
  /** Bytes that have arrived in all connections and wait to be handled. */
  inputBytes: number
  /** @throws {ReplyError} the client may not run this command, or this server is cut off. */
  admit(connection: RedisClientConnection, command: RedisCommand, args: RespRequestArguments): void
  /** Logs the command if it is about to change the server, or to delete all keys. */
  audit(connection: RedisClientConnection, command: RedisCommand, args: RespRequestArguments): void
  /** Counts the connection against a user's quota. Returns why the login is refused, or null. */
  countAgainstQuota(connection: RedisClientConnection, principal: Principal | null): string | null
  onClosed(connection: RedisClientConnection): void
  /** Reports why we close a connection: it has broken the protocol, or exceeded a limit. */
  onProtocolError(remote: string, reason: string): void
}

export class RedisClientConnection extends RedisClientState implements RedisSession {
  readonly id: number
  readonly listener: RedisConnectionServices
  readonly remote: string
  readonly isEncrypted: boolean
  readonly localAddress: string
  readonly isReplicaPort: boolean
  readonly openedMs: number
  lastCommand: string = NO_COMMAND
  lastActiveMs: number
  readonly multi = new MultiState<SessionCommand>()
  readonly pipeline: CommandPipeline
  readonly queue: WorkQueue
  readonly #socket: ClientSocket
  #principal: Principal | null
  readonly #reader = new RespRequestReader(REDIS_LISTENER_LIMITS)
  readonly #overdue: OverdueInput
  /** Whether a command's handler has returned a promise, and the command's reply is not written yet. */
  #hasAsyncCommand = false
  /** Writes the reply of the asynchronous command. Null until its promise has settled. */
  #asyncReply: AsyncReply | null = null
  /** The next request, while it waits for earlier requests to finish. */
  #waitingRequest: RespRequestArguments | null = null
  /** Whether the other servers have been asked for the script of the waiting EVALSHA. */
  #hasAskedForScript = false
  /** Whether the sentinel counts this connection as one that uses keys or channels. */
  #usesData = false
  /** Why the input could not be parsed. The client gets this error after the replies to earlier requests. */
  #protocolError: string | null = null
  /** Whether the client has closed its sending side. */
  #isHalfClosed = false
  /** Whether the connection ends once the requests that have begun are answered. */
  #isDraining = false
  /** Whether `end` was called. No further request is executed then. */
  #isEnding = false
  #closed = false
  /** Whether `#work` is running. The shared reply buffer then belongs to this connection. */
  #isWorking = false
  /** Whether we have stopped reading from the socket (see `#applyBackpressure`). */
  #isPaused = false
  /**
   * True while this connection has yielded to other connections, and waits for the scheduler to resume it.
   */
  #awaitsScheduler = false
  /** The part of the listener's `inputBytes` that this connection has added. */
  #countedInputBytes = 0
  /** Whether input has just arrived, and all its requests so far took the fast path (`short-reads.ts`). */
  #isOnFastPath = false
  /** The replies that wait for the listener's next burst. */
  #burstReplies: Buffer | null = null
  /** The messages that wait for the next burst. This and `#burstReplies` are never both set. */
  #burstMessages: ReplyWriter | null = null
  /**
   * Which replies are sent, as set by CLIENT REPLY. CLIENT REPLY SKIP sets `skip-next`. That becomes
   * `skip-current` for the following request, whose reply is left out.
   */
  #replyMode: 'all' | 'none' | 'skip-current' | 'skip-next' = 'all'

  constructor(
    listener: RedisConnectionServices,
    socket: ClientSocket,
    { id, isReplicaPort }: { id: number; isReplicaPort: boolean },
  ) {
    super()
    this.listener = listener
    this.id = id
    this.isReplicaPort = isReplicaPort
    this.#socket = socket
    this.openedMs = listener.environment.timers.nowMs()
    this.lastActiveMs = this.openedMs
    this.queue = listener.store.scheduler.queue(() => this.#work(), 'redis')
    this.#overdue = new OverdueInput(this.#reader, this.queue, listener.store.scheduler)
    this.#principal = listener.access.initial
    this.pipeline = new CommandPipeline(this, this.#reader, () => {
      if (!this.#isWorking) this.#onOutcome()
    })
    this.remote = formatRemoteAddress(socket)
    this.isEncrypted = socket.encrypted === true
    this.localAddress = formatRemoteAddress({
      remoteAddress: socket.localAddress,
      remotePort: socket.localPort,
    })
    socket.on('data', (chunk: Buffer) => this.#onData(chunk))
    socket.on('drain', () => this.queue.wake())
    socket.on('timeout', () => this.#onTimeout())
    socket.on('end', () => this.#onHalfClose())
    socket.on('close', () => this.#onSocketClose())
    this.#expectLogin()
  }

  /** Limits the time for the login. A client that has logged in may be silent for days. */
  #expectLogin(): void {
    if (this.principal !== null) return
    this.listener.unauthenticated.add(this, (reason) => {
      if (this.principal === null) this.giveUp(reason)
    })
  }

  /**
   * The user who logged in, or the user named in the TLS certificate. The certificate is checked on each
   * call, because its user may be created after the connection opens. The first call that finds that user
   * logs the connection in: it takes a connection slot, or closes the connection if the user has none left.
   */
  get principal(): Principal | null {
    if (this.#principal !== null || this.#closed) return this.#principal
    const identified = this.listener.access.identify?.(this.#socket) ?? null
    const refusal = identified === null ? null : this.listener.countAgainstQuota(this, identified)
    if (refusal === null) this.#principal = identified
    else this.giveUp(refusal)
    return this.#principal
  }

  /**
   * Logs the connection in, or out if `principal` is null.
   * @throws {ReplyError} the user has too many connections.
   */
  set principal(principal: Principal | null) {
    if (this.#closed) return // the client has left during its login, so nothing would free the slot
    const refusal = this.listener.countAgainstQuota(this, principal)
    if (refusal !== null) throw new ReplyError(`ERR ${refusal}`)
    if (principal !== this.#principal) this.listener.tracking.onRightsChanged(this)
    this.#principal = principal
    if (principal === null) this.#expectLogin()
    else this.listener.unauthenticated.forget(this)
  }

  get inputBytes(): number {
    return (
      this.#reader.pendingBytes +
      (this.#waitingRequest?.byteLength ?? 0) +
      this.multi.queuedBytes +
      this.multi.watchedBytes
    )
  }

  get closed(): boolean {
    return this.#closed
  }

  get hasLeft(): boolean {
    return this.#closed || (this.#isHalfClosed && !this.#hasRequests())
  }

  get isUnheard(): boolean {
    return this.#isSilent() || this.#isHalfClosed || this.queue.isAbandoned
  }

  /** Whether some request, or a part of a split request, has arrived and has not begun yet. */
  #hasRequests(): boolean {
    return this.#waitingRequest !== null || this.#reader.pendingBytes > 0 || this.pipeline.isSplitting
  }

  get heldBytes(): number {
    return this.#socket.writableLength
  }

  /**
   * Logs the reason and closes the connection. It does so in a later iteration of the event loop, because the
   * caller may be in the middle of its work.
   */
  giveUp(reason: string): void {
    this.listener.environment.nextIteration(() => {
      if (this.#closed) return
      this.listener.onProtocolError(this.remote, reason)
      this.kill()
    })
  }

  #onData(chunk: Buffer): void {
    if (this.#closed || this.#isEnding || this.#isDraining || this.#protocolError !== null) return
    this.lastActiveMs = this.listener.environment.timers.nowMs()
    const tlsAdvice = this.lastCommand === NO_COMMAND ? adviceIfPeerUsesTls(chunk) : null
    if (tlsAdvice !== null) return this.giveUp(tlsAdvice)
    this.listener.statistics.inputBytes += chunk.length
    this.#overdue.beforeArrival()
    this.#reader.push(chunk)
    // A run could do nothing now, and the wait for it would count as a wait behind other clients.
    if (this.#overdue.awaitsOutcome) return this.#applyBackpressure()
    // The scheduler may call `#work` at once, or later. `#work` clears `#awaitsScheduler`, so the flag is
    // still set afterwards only if the input has to wait.
    this.#awaitsScheduler = true
    this.#isOnFastPath = true
    this.queue.run()
    this.#isOnFastPath = false
    if (this.#awaitsScheduler) this.#applyBackpressure()
  }

  #onOutcome(): void {
    this.#overdue.endAwaitingOutcome()
    this.queue.wake()
  }

  /**
   * Handles the client's half-close. Requests that have arrived are still executed and answered, and then the
   * connection is closed.
   */
  #onHalfClose(): void {
    this.#isHalfClosed = true
    // The client may have closed the connection completely. We would notice that only when we send a reply,
    // and there may be no reply to send. So set a timeout.
    this.#socket.setTimeout(REDIS_LISTENER_LIMITS.deadlockMs)
    this.queue.wake()
  }

  /** Closes a silent connection, unless its requests only wait for this server, as in an overload. */
  #onTimeout(): void {
    const waitsForServer = this.#hasRequests() && !this.#isEnding && this.#socket.writableLength === 0
    if (waitsForServer) this.#socket.setTimeout(REDIS_LISTENER_LIMITS.deadlockMs)
    else this.giveUp('it reads no replies, or has been half-closed for too long')
  }

  /** Handles the socket's `close` event. A write that the client sent just before it is still executed. */
  #onSocketClose(): void {
    this.queue.isAbandoned = true
    if (!this.#awaitsScheduler) this.#closeUnlessWriting()
  }

  /** Closes the connection, unless requests wait behind an unfinished write. Those must still be executed. */
  #closeUnlessWriting(): void {
    if (!(this.#hasRequests() && this.pipeline.isWriting)) this.#release()
  }

  /** Marks the connection as closed, drops its requests, and removes it from the listener. */
  #release(): void {
    if (this.#closed) return
    this.#closed = true
    this.queue.isAbandoned = true
    this.listener.unauthenticated.forget(this)
    this.pipeline.clear()
    this.#waitingRequest = null
    this.multi.clear()
    this.listener.inputBytes -= this.#countedInputBytes
    this.#countedInputBytes = 0
    if (this.#usesData) this.listener.sentinel.countDataConnection(this, -1)
    this.listener.onClosed(this)
  }

  noteUseOfData(): void {
    if (this.#usesData || this.isReplicaPort || this.#closed) return
    this.#usesData = true
    this.listener.sentinel.countDataConnection(this, 1)
  }

  /** Handles requests and writes replies, as far as possible now. */
  #work(): void {
    if (this.#closed) return
    this.#awaitsScheduler = false
    this.#overdue.update()
    const { reply } = this.listener
    const { takenBytes } = this.#reader
    this.#isWorking = true
    this.listener.replyingTo = this
    reply.protocol = this.protocol
    try {
      this.#loop(reply)
    } catch (error) {
      // This error cannot be attributed to one command. So we no longer know which requests were executed or
      // answered, and the connection cannot continue.
      reply.rewind(0)
      this.kill()
      // No reply is possible. We call `errorFor` only because it reports an unexpected error.
      this.listener.programServices.errorFor(error)
    } finally {
      this.#isWorking = false
      this.listener.replyingTo = null
      this.#flush(reply)
      if (this.queue.isAbandoned && !this.#hasMissedTimeSlice(takenBytes)) this.#closeUnlessWriting()
      this.#applyBackpressure()
    }
  }

  /**
   * Whether the time slice ended before any request was read, which can happen on a busy machine. The next
   * request may be a write, so the connection of a client that has left must not be closed yet.
   */
  #hasMissedTimeSlice(takenBytesBefore: number): boolean {
    return this.#awaitsScheduler && !this.pipeline.canAdvance && this.#reader.takenBytes === takenBytesBefore
  }

  /** Writes replies and takes requests, until the connection has to wait or its time slice is over. */
  #loop(reply: ReplyWriter): void {
    let checkAtByte = -1
    let wasAnsweredAtOnce = false
    while (this.#advance(reply) && !this.#isEnding && this.#discardSkippedReply(reply)) {
      const isFull = reply.length > REDIS_LISTENER_LIMITS.flushBytes
      if (isFull) this.#flush(reply)

      // The two checks below cost more than a read that is answered at once or only joins a batch.
      const wasCheap = wasAnsweredAtOnce || this.pipeline.hasOpenReadBatch
      if (!wasCheap || isFull || this.#reader.takenBytes > checkAtByte) {
        checkAtByte = this.#reader.takenBytes + SLICE_CHECK_INTERVAL_BYTES
        // The loop continues at the socket's `drain` event.
        if (this.#socket.writableLength > REDIS_LISTENER_LIMITS.outputPauseBytes) return
        if (this.queue.isOver) return this.#yieldToOthers()
      }

      wasAnsweredAtOnce = this.#tryAnswerGets(reply)
      if (wasAnsweredAtOnce || this.pipeline.canAdvance) continue
      const step = this.#takeNextRequest(reply)
      wasAnsweredAtOnce = step === 'answered-at-once'
      if (step === 'answered-at-once' || step === 'taken') continue

      // No further read can join the open batch now. If there is one, the next pass of this loop sends it.
      if (this.pipeline.closeReadBatch()) continue
      if (step === 'no-request') this.#endIfDone(reply)
      else if (!this.#isIdle()) this.#overdue.beginAwaitingOutcome()
      return
    }
  }

  /**
   * Dispatches the request that has waited, or else the next one of the input.
   * @returns `answered-at-once` for a short read, and `taken` for any other request that need not wait.
   */
  #takeNextRequest(reply: ReplyWriter): 'no-request' | 'must-wait' | 'taken' | 'answered-at-once' {
    const { shortReadCount } = this.pipeline
    const args = this.#waitingRequest ?? this.#readNextRequest()
    if (args === null) return 'no-request'
    if (this.#replyMode === 'skip-next') this.#replyMode = 'skip-current'
    if (!this.#dispatch(args, reply)) {
      this.#waitingRequest = args === this.#waitingRequest ? args : args.keep()
      return 'must-wait'
    }
    countRedisRequest(this, args)
    this.#waitingRequest = null
    if (this.pipeline.shortReadCount > shortReadCount) return 'answered-at-once'
    this.#isOnFastPath = false
    return 'taken'
  }

  /** Answers the `GET`s that come next, unless the connection's state rules out the fast path. */
  #tryAnswerGets(reply: ReplyWriter): boolean {
    const { multi, listener } = this
    if (
      this.#waitingRequest !== null ||
      !this.pipeline.allowsShortRead ||
      this.#protocolError !== null ||
      this.#isDraining ||
      this.#overdue.mayHaveNextRequest
    )
      return false
    // Mutant: get-ignores-modes
    if (multi.isOpen || multi.watched.size > 0 || this.tracking !== null) return false
    if (this.#replyMode !== 'all' || this.isSubscribed) return false
    const count = callMarkingErrorsFatal(() => answerGets(this, this.#reader, reply))
    if (count === 0) return false
    listener.statistics.commands += count
    this.lastCommand = 'get'
    this.noteUseOfData()
    return true
  }

  /**
   * Pauses this connection so that others can run. One small packet can contain requests that need hours of
   * work.
   */
  #yieldToOthers(): void {
    this.#awaitsScheduler = true
    this.queue.wake()
  }

  /**
   * Discards the reply of the request that follows CLIENT REPLY SKIP.
   * @returns false if `#loop` must stop, because that request waits for its result.
   */
  #discardSkippedReply(reply: ReplyWriter): boolean {
    if (this.#replyMode !== 'skip-current' || this.#waitingRequest !== null) return true
    this.pipeline.closeReadBatch()
    if (this.pipeline.canAdvance) return true
    if (!this.#isIdle()) return false
    reply.rewind(0)
    this.#replyMode = 'all'
    return true
  }

  /**
   * Sets the mode of CLIENT REPLY. Replies to earlier requests are still sent, and CLIENT REPLY ON gets a
   * reply. SKIP has no effect while replies are off.
   */
  setReplyMode(mode: 'all' | 'none' | 'skip-next'): void {
    if (mode === 'skip-next' && this.#replyMode === 'none') return
    const { reply } = this.listener
    if (mode === 'all') reply.rewind(this.#isSilent() ? 0 : reply.length)
    else this.#flush(reply)
    this.#replyMode = mode
  }

  /** Whether CLIENT REPLY suppresses the current reply. */
  #isSilent(): boolean {
    return this.#replyMode === 'none' || this.#replyMode === 'skip-current'
  }

  #readNextRequest(): RespRequestArguments | null {
    if (this.#protocolError !== null || this.#isDraining) return null
    this.#reader.isUnauthenticated = this.principal === null
    this.#reader.args.databasePrefix = this.databasePrefix
    try {
      return this.#reader.next() ? this.#reader.args : null
    } catch (error) {
      if (!(error instanceof RespProtocolError)) throw error
      this.#protocolError = error.message
      return null
    }
  }

  /**
   * Ends the connection if no further request can come, and all have been answered. If the input could not be
   * parsed, it first reports that error to the client and to the listener.
   */
  #endIfDone(reply: ReplyWriter): void {
    if (!this.#isIdle()) return
    if (this.#protocolError !== null) {
      this.listener.statistics.protocolErrors++
      this.listener.refuse(reply, `ERR Protocol error: ${this.#protocolError}`)
      this.listener.onProtocolError(this.remote, this.#protocolError)
    }
    if (this.#protocolError !== null || this.#isHalfClosed || this.#isDraining) this.end()
  }

  /** Whether no request is being executed. */
  #isIdle(): boolean {
    return this.pipeline.isEmpty && !this.#hasAsyncCommand
  }

  /**
   * Writes the available replies, and sends pending reads to the store.
   * @returns false if the next request has to wait.
   */
  #advance(reply: ReplyWriter): boolean {
    if (this.#asyncReply !== null) {
      const writeReply = this.#asyncReply
      this.#asyncReply = null
      this.#hasAsyncCommand = false
      reply.protocol = this.protocol
      this.listener.writeReplyOrError(reply, () => writeReply(reply))
    }
    if (!this.#hasAsyncCommand && this.pipeline.advance(reply)) return true
    this.#overdue.beginAwaitingOutcome()
    return false
  }

  /**
   * Executes a request or passes it to the pipeline.
   * @returns false if it has to wait for earlier requests.
   */
  #dispatch(args: RespRequestArguments, reply: ReplyWriter): boolean {
    let admitted: RedisCommand | null = null
    this.listener.programServices.onWork(args.count / ARGUMENTS_PER_UNIT + args.byteLength / BYTES_PER_UNIT)
    try {
      const command = lookUpCommand(args)
      this.listener.admit(this, command, args)
      checkCommandAllowedWhileSubscribed(this, command, args)
      admitted = command
      if (this.#overdue.hasCurrentRequest && this.#mayRefuseAsOverdue(command))
        return this.#refuseAsOverdue(command, args, reply)
      if (command.serve === undefined) this.noteUseOfData()
      if (command.expandScriptHash !== undefined && this.#waitsForScript(args)) return false
      // A command with `serve` is dispatched repeatedly until the connection is idle. Audit it only once.
      if (command.serve !== undefined && this.#isIdle()) this.listener.audit(this, command, args)
      if (this.multi.isOpen && !MultiState.isNeverQueued(command))
        return (
          (this.#isIdle() || this.pipeline.endsWithPipelinedWrite) && this.#queueForExec(command, args, reply)
        )
      const isTaken =
        command.serve === undefined
          ? this.#addToPipeline(command, args, reply)
          : this.#serve(command.name, command.serve, args, reply) || this.#serveBehindWrites(command, reply)
      if (!isTaken) return false
      if (this.lastCommand !== command.name) this.lastCommand = command.name
      this.#onRequestTaken(command)
      return true
    } catch (error) {
      if (!(error instanceof ReplyError)) throw error
      return this.#refuseRequest(args, admitted, error.message, reply)
    }
  }

  /**
   * Whether a command may be refused in an overload. One about the connection or the server may not, because
   * clients do not expect that, and their later commands rely on it. Nor is a request refused if its client
   * would not learn of that.
   */
  #mayRefuseAsOverdue(command: SessionCommand): boolean {
    const isOnData =
      command.serve === undefined || isWriteCommand(command) || command.flags.includes('readonly')
    return isOnData && !this.isUnheard
  }

  /** @returns false if the refusal has to wait for earlier requests. */
  #refuseAsOverdue(command: SessionCommand, args: RespRequestArguments, reply: ReplyWriter): boolean {
    if (!this.#isIdle()) return false
    // Later requests must not overtake the retry of a write, a message or a transaction (`refused-writes.ts`).
    if (this.multi.isOpen || !command.flags.includes('readonly')) this.#overdue.includeAllInput()
    return this.#refuseRequest(args, command, ERR_OVERDUE, reply)
  }

  /**
   * Answers a request with an error. If it is an HTTP request, closes the connection instead.
   *
   * @param admitted - its command, or null if that is unknown or not allowed.
   * @returns false if it has to wait for earlier requests.
   */
  #refuseRequest(
    args: RespRequestArguments,
    admitted: RedisCommand | null,
    error: string,
    reply: ReplyWriter,
  ): boolean {
    if (!this.#isIdle()) {
      // The error must follow the replies to earlier requests. MOVED can be queued behind pending writes.
      // With any other error, or one that must abort a transaction, the request waits and is dispatched again.
      const isQueued =
        !this.multi.isOpen && hasRespErrorCode(error, 'MOVED') && this.pipeline.queueRefusal(error)
      if (!isQueued) return false
    } else if (isHttpRequest(args)) {
      this.listener.onProtocolError(
        this.remote,
        'it sent an HTTP request, which may be a cross-protocol attack from a web page',
      )
      this.kill()
      return true
    } else {
      const isNeverQueued = admitted !== null && MultiState.isNeverQueued(admitted)
      this.listener.refuse(reply, isNeverQueued ? error : this.multi.refuse(args, error))
    }
    this.#onRequestTaken(null)
    return true
  }

  /** Whether an EVALSHA must wait while this proxy asks the other servers for its script. It asks once. */
  #waitsForScript(args: RespRequestArguments): boolean {
    if (this.#hasAskedForScript || !this.listener.proxies) return false
    const hash = args.lower(1)
    if (!mayFindScriptElsewhere(this.listener, hash)) return false
    if (!this.#isIdle()) return true
    this.#hasAskedForScript = true
    // The fetch writes no reply. When it ends, the EVALSHA is dispatched again.
    this.#awaitAsyncCommand(fetchScript(this.listener, hash).then(() => () => {}))
    return true
  }

  /**
   * Counts a request in the statistics, and clears the state that lasts for one request. The choice made with
   * CLIENT CACHING applies only to the next command other than CLIENT, or to the whole next transaction.
   *
   * @param command - null if the request was refused.
   */
  #onRequestTaken(command: RedisCommand | null): void {
    this.listener.statistics.commands++
    this.#hasAskedForScript = false
    if (command?.name !== 'client' && !this.multi.isOpen) this.caching = null
  }

  /**
   * Passes a message or a command on keys to the pipeline.
   * @returns false if it has to wait for earlier requests.
   */
  #addToPipeline(command: SessionCommand, args: RespRequestArguments, reply: ReplyWriter): boolean {
    const { message } = command
    if (message !== undefined) return this.pipeline.addMessage(() => message(this.listener, args))
    const absent = this.multi.watched.size === 0 ? null : watchedKeysThatWereAbsent(this, command, args)
    if (absent === null || absent.length === 0) return this.pipeline.add(command, args, reply)
    if (!this.#isIdle()) return false
    submitReadWithAbsentKeyCheck(this, { command, args: args.keep() }, absent)
    return true
  }

  /**
   * Queues a command until EXEC.
   * @throws {ReplyError} it cannot be part of this transaction.
   */
  #queueForExec(command: SessionCommand, args: RespRequestArguments, reply: ReplyWriter): true {
    if (command.isAllowedInTransaction?.(this.listener) === false)
      throw new ReplyError('ERR Command not allowed inside a transaction')
    const keys = extractCommandKeys(command, args)
    if (keys.length > 0) this.listener.routeFor(this, command, keys)
    this.multi.queue({ command, args: args.keep() })
    this.#hasAskedForScript = false
    this.pipeline.addStatus('QUEUED', reply)
    return true
  }

  /**
   * Executes a command that concerns the connection or the server, after all earlier requests have been
   * answered.
   * @returns false if it has to wait for earlier requests.
   */
  #serve(
    name: string,
    serve: SessionCommandHandler,
    args: RespRequestArguments,
    reply: ReplyWriter,
  ): boolean {
    if (!this.#isIdle()) return false
    // A client that has switched replies off still gets push messages, which include subscription
    // confirmations.
    if (this.#isSilent() && name.endsWith('subscribe')) {
      this.sendMessage((message) => {
        const task = serve(this, args.keep(), message, true)
        if (task instanceof Promise)
          this.#awaitAsyncCommand(task.then((writeReply) => () => this.sendMessage(writeReply)))
      })
      return true
    }
    const replyStart = reply.length
    try {
      const task = serve(this, args.keep(), reply, true)
      if (task instanceof Promise) this.#awaitAsyncCommand(task)
      this.#recordWhenEnded(name, task)
    } catch (error) {
      reply.rewind(replyStart)
      throw this.listener.programServices.errorFor(error)
    }
    return true
  }

  /**
   * Executes MULTI or EXEC while earlier writes are in flight.
   * @returns false if it is another command, or has to wait for those writes.
   */
  #serveBehindWrites({ name }: SessionCommand, reply: ReplyWriter): boolean {
    if (!this.pipeline.endsWithPipelinedWrite) return false
    if (name === 'exec') return this.multi.isOpen && execBehindWrites(this)
    if (name !== 'multi') return false
    beginTransaction(this, reply)
    recordEndedRequest(this, { operation: name, beganMs: this.listener.store.activity.inputBeganMs })
    return true
  }

  /** Records a command in the server's activity, now or when its promise settles. */
  #recordWhenEnded(operation: string, task: ReturnType<SessionCommandHandler>): void {
    const beganMs = this.listener.store.activity.inputBeganMs
    const record = () => recordEndedRequest(this, { operation, beganMs })
    if (task instanceof Promise) task.then(record, record)
    // A command such as EXEC continues in the pipeline, which records it.
    else if (this.pipeline.isEmpty) record()
  }

  #awaitAsyncCommand(task: Promise<AsyncReply>): void {
    this.#hasAsyncCommand = true
    const finish = (writeReply: AsyncReply) => {
      this.#asyncReply = writeReply
      this.#onOutcome()
    }
    const fail = (error: unknown) => {
      const { message } = this.listener.programServices.errorFor(error)
      finish((reply) => this.listener.refuse(reply, message))
    }
    task.then(finish, fail).catch(this.listener.onBug)
  }

  /** Empties the reply buffer: sends its content now, adds it to the next burst, or drops it if silent. */
  #flush(reply: ReplyWriter): void {
    if (reply.length === 0) return
    if (this.#isSilent()) return reply.reset(false)
    if (!this.#closed && !this.#socket.destroyed) {
      this.listener.statistics.outputBytes += reply.length
      this.sendBurst()
      if (this.#isOnFastPath && reply.length <= BURST_REPLY_BYTES_MAX) return this.#addToBurst(reply)
      this.#socket.write(reply.written)
    }
    // The kernel nearly always accepts all bytes immediately. If it has not, the socket still needs this
    // buffer, so we must not reuse it.
    reply.reset(this.#socket.writableLength > 0)
    if (this.#socket.writableLength > 0) this.listener.memoryLimit.measure(this)
  }

  #addToBurst(reply: ReplyWriter): void {
    this.#burstReplies = Buffer.allocUnsafe(reply.length)
    reply.memory.copy(this.#burstReplies, 0, 0, reply.length)
    reply.reset(false)
    this.listener.bursts.add(this)
  }

  /**
   * Sends the replies or messages that wait for a burst. Whatever else is written must follow them. It closes
   * the connection if the messages make the unread output exceed `outputBytesMax`.
   */
  sendBurst(): void {
    const messages = this.#burstMessages
    const bytes = messages?.written ?? this.#burstReplies
    this.#burstReplies = null
    this.#burstMessages = null
    if (bytes === null || this.#socket.destroyed) return
    this.#socket.write(bytes)
    if (messages !== null && this.#socket.writableLength > REDIS_LISTENER_LIMITS.outputBytesMax) this.kill()
    else if (this.#socket.writableLength > 0 && !this.#closed) this.listener.memoryLimit.measure(this)
  }

  /**
   * Applies backpressure: stops reading from the socket while too many bytes of requests wait, and resumes
   * later. It also updates the total of such bytes for all connections. If that total is too large, it closes
   * this connection if it holds more than an equal share.
   */
  #applyBackpressure(): void {
    if (this.#closed) return
    const bytes = this.inputBytes
    this.listener.inputBytes += bytes - this.#countedInputBytes
    this.#countedInputBytes = bytes
    if (
      this.listener.inputBytes > REDIS_LISTENER_LIMITS.inputBytesMax &&
      bytes > REDIS_LISTENER_LIMITS.inputBytesMax / REDIS_LISTENER_LIMITS.connectionsMax
    ) {
      this.listener.onProtocolError(
        this.remote,
        'too many bytes of requests wait in all connections together',
      )
      return this.kill()
    }
    const isOutputBackedUp = this.#socket.writableLength > REDIS_LISTENER_LIMITS.outputPauseBytes
    const isBlocked =
      this.#waitingRequest !== null || !this.#isIdle() || this.#awaitsScheduler || isOutputBackedUp
    const bytesMax = isOutputBackedUp
      ? REDIS_LISTENER_LIMITS.pipelineBytesMax
      : REDIS_LISTENER_LIMITS.inputPauseBytes
    const shouldPause = this.#isEnding || (isBlocked && bytes > bytesMax)
    if (shouldPause === this.#isPaused) return
    this.#isPaused = shouldPause
    this.#socket.setTimeout(
      (shouldPause && isOutputBackedUp) || this.#isHalfClosed ? REDIS_LISTENER_LIMITS.deadlockMs : 0,
    )
    if (shouldPause) this.#socket.pause()
    else this.#socket.resume()
  }

  sendMessage(write: (reply: ReplyWriter) => void): void {
    if (this.#closed || this.#isEnding) return
    // Earlier replies may still be in the shared reply buffer. Append the message there, so that it does not
    // overtake them.
    if (this.#isWorking && !this.#isSilent()) return write(this.listener.reply)
    if (this.#burstMessages === null) this.sendBurst()
    const reply = this.#burstMessages ?? new ReplyWriter(MESSAGE_BUFFER_INITIAL_BYTES)
    const replyStart = reply.length
    reply.protocol = this.protocol
    try {
      write(reply)
    } catch (error) {
      reply.rewind(replyStart)
      throw error
    }
    if (reply.length === 0) return
    this.#burstMessages = reply
    if (reply.length > REDIS_LISTENER_LIMITS.flushBytes) this.sendBurst()
    else if (replyStart === 0) this.listener.bursts.add(this)
  }

  reset(): void {
    this.multi.clear()
    this.name = ''
    this.protocol = 2
    if (this.#replyMode === 'none') this.setReplyMode('all')
    this.readOnly = false
    this.databasePrefix = databaseKeyPrefix(0)
    this.listener.tracking.end(this)
    this.principal = this.listener.access.initial
    this.listener.channels.forget(this)
  }

  /**
   * Answers the requests that have begun, and then closes the connection. Many clients send unanswered
   * requests again over their next connection, so a write that may have happened must get its error first.
   */
  endAfterReplies(): void {
    this.#isDraining = true
    this.#waitingRequest = null
    this.queue.wake()
  }

  end(): void {
    if (this.#isEnding) return
    this.#isEnding = true
    this.listener.environment.nextIteration(() => {
      this.sendBurst()
      this.#socket.end()
      if (this.#isHalfClosed) return // the socket closes once the last reply has left
      // Discard what the client still sends, so that it cannot keep the connection open.
      this.#socket.resume()
      this.listener.environment.timers.after(CLOSE_GRACE_MS, () => this.#socket.destroy())
    })
  }

  kill(): void {
    this.sendBurst()
    this.#socket.destroy()
    this.#release()
  }
}
