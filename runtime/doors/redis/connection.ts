/**
 * One connection. Its requests take effect one after the other, as in Redis, but share the chain's round
 * trips: consecutive reads use one snapshot, and consecutive writes are on their way together, with the
 * small reads between them. Any other command waits until those before it have been answered.
 */

import type { Principal } from '../../../protocol/access.ts'
import { remoteText } from '../../../protocol/address.ts'
import type { Key, Seq } from '../../../protocol/ids.ts'
import type { HeldBytes } from '../../../transport/held-bytes.ts'
import { tlsSpeakerIn } from '../../../transport/tls-mistakes.ts'
import { ClientState } from './client-state.ts'
import { type Command, isWrite, keysOf } from './command.ts'
import { areaOf } from './databases.ts'
import { MultiState } from './multi-state.ts'
import type { ClientSocket } from './ports.ts'
import { asOperation, runTogether, runWithoutKeys } from './program.ts'
import { ReadRuns } from './read-runs.ts'
import { commandOf } from './registry.ts'
import { ReplyError, RequestError } from './reply-error.ts'
import { ReplyWriter } from './reply-writer.ts'
import { type Args, isBrowsers, RequestReader } from './request-reader.ts'
import type { Answer, RedisSession, SessionCommand } from './session.ts'
import { isTask, refuseWhileSubscribed } from './session.ts'
import { LIMITS } from './settings.ts'
import { Slice } from './slice.ts'
import type { Strangers } from './strangers.ts'
import { isTracked } from './tracking.ts'
import { type FallenBack, type QueueDoor, WriteQueue } from './write-queue.ts'

const QUIT_GRACE_MS = 500
const TOO_MANY_OF_USER = 'max number of clients of this user reached'

/** The parts of a door that a connection needs, besides those that commands may use. */
export interface ConnectionDoor extends QueueDoor {
  /** The buffer that all connections share: the replies of one are sent before the next writes its own. */
  readonly reply: ReplyWriter
  readonly strangers: Strangers
  /** Counts the replies that clients have not read yet. */
  readonly unread: HeldBytes
  /** Bytes that have arrived in all connections and wait to be handled. */
  inputBytes: number
  admit(connection: Connection, command: Command, args: Args): void
  takePlace(connection: Connection, principal: Principal | null): boolean
  wake(connection: Connection): void
  onClosed(connection: Connection): void
  onProtocolError(remote: string, reason: string): void
  onBug(error: unknown): void
}

export class Connection extends ClientState implements RedisSession {
  readonly id: number
  readonly door: ConnectionDoor
  readonly remote: string
  readonly local: string
  readonly follows: boolean
  readonly openedMs: number
  lastCommand = 'NULL'
  lastActiveMs: number
  readonly multi = new MultiState<SessionCommand>()
  readonly #socket: ClientSocket
  #principal: Principal | null
  readonly #reader = new RequestReader(LIMITS)
  readonly #reads: ReadRuns
  readonly #writes: WriteQueue
  #task = false
  #answer: Answer | null = null
  /** The next request, while it waits for those before it. */
  #held: Args | null = null
  #broken: string | null = null
  #ending = false
  #closed = false
  #working = false
  #paused = false
  /** Limits the time that this connection works before others are served. */
  readonly #slice: Slice
  #resting = false
  #countedInput = 0
  /** The mode of CLIENT REPLY. `none-yet`: the reply of the next request will be left out. */
  #replies: 'all' | 'none' | 'all-but-next' | 'none-yet' = 'all'

  constructor(door: ConnectionDoor, socket: ClientSocket, { id, follows }: { id: number; follows: boolean }) {
    super()
    this.door = door
    this.id = id
    this.follows = follows
    this.#socket = socket
    this.openedMs = door.ports.timers.nowMs()
    this.lastActiveMs = this.openedMs
    this.#slice = new Slice(door.slices)
    this.#principal = door.access.initial
    const answered = () => {
      if (!this.#working) door.wake(this)
    }
    this.#reads = new ReadRuns(this, answered, this.#slice)
    this.#writes = new WriteQueue(door, this, answered)
    this.remote = remoteText(socket)
    this.local = remoteText({ remoteAddress: socket.localAddress, remotePort: socket.localPort })
    socket.on('data', (chunk: Buffer) => this.#onData(chunk))
    socket.on('drain', () => door.wake(this))
    socket.on('timeout', () => this.giveUp('it sends requests and reads no replies'))
    socket.on('close', () => this.#onClose())
    this.#expectLogin()
  }

  /** Limits the time for the login. A client that has logged in may be silent for days. */
  #expectLogin(): void {
    if (this.principal !== null) return
    this.door.strangers.add(this, (reason) => {
      if (this.principal === null) this.giveUp(reason)
    })
  }

  /** The user who logged in, or whom the certificate names. That user may be created later. */
  get principal(): Principal | null {
    if (this.#principal !== null || this.#closed) return this.#principal
    const known = this.door.access.identify?.(this.#socket) ?? null
    if (known === null || this.door.takePlace(this, known)) this.#principal = known
    else this.giveUp(TOO_MANY_OF_USER)
    return this.#principal
  }

  /** @throws {ReplyError} the user has too many connections. */
  set principal(principal: Principal | null) {
    if (!this.door.takePlace(this, principal)) throw new ReplyError(`ERR ${TOO_MANY_OF_USER}`)
    this.#principal = principal
    if (principal === null) this.#expectLogin()
    else this.door.strangers.forget(this)
  }

  get inputBytes(): number {
    return this.#reader.pendingBytes + (this.#held?.byteLength ?? 0) + this.multi.bytes
  }

  get closed(): boolean {
    return this.#closed
  }

  get heldBytes(): number {
    return this.#socket.writableLength
  }

  /** Closes the connection in a later turn, because the caller may be in the middle of its work. */
  giveUp(reason: string): void {
    this.door.ports.nextIteration(() => {
      if (this.#closed) return
      this.door.onProtocolError(this.remote, reason)
      this.kill()
    })
  }

  #onData(chunk: Buffer): void {
    if (this.#closed || this.#ending || this.#broken !== null) return
    this.lastActiveMs = this.door.ports.timers.nowMs()
    const mistake = this.lastCommand === 'NULL' ? tlsSpeakerIn(chunk) : null
    if (mistake !== null) return this.giveUp(mistake)
    this.door.statistics.inputBytes += chunk.length
    this.#reader.push(chunk)
    this.door.store.startTurn()
    this.work()
  }

  #onClose(): void {
    if (this.#closed) return
    this.#closed = true
    this.door.strangers.forget(this)
    this.#reads.clear()
    this.#writes.clear()
    this.#held = null
    this.multi.clear()
    this.door.inputBytes -= this.#countedInput
    this.#countedInput = 0
    this.door.onClosed(this)
  }

  /** Handles requests and writes replies, as far as possible now. */
  work(): void {
    if (this.#closed || this.#working) return
    if (this.#resting) return this.#balance()
    const { reply } = this.door
    this.#working = true
    this.#slice.startTurn()
    reply.protocol = this.protocol
    try {
      this.#loop(reply)
    } finally {
      this.#working = false
      this.#flush(reply)
      this.#balance()
    }
  }

  #loop(reply: ReplyWriter): void {
    for (;;) {
      if (!this.#advance(reply) || this.#ending || !this.#skip(reply)) return
      if (reply.length > LIMITS.flushBytes) this.#flush(reply)
      if (this.#socket.writableLength > LIMITS.outputPauseBytes) return // until `drain`
      if (this.#slice.isOver) return this.#rest()
      if (this.#reads.hasMore || this.#writes.hasMore) continue
      const args = this.#held ?? this.#next()
      if (args !== null && this.#replies === 'none-yet') this.#replies = 'all-but-next'
      if (args === null) {
        if (this.#reads.isGrowing) this.#reads.close()
        else return this.#endIfBroken(reply)
      } else if (this.#take(args, reply)) {
        this.#held = null
      } else {
        this.#held = args === this.#held ? args : args.keep()
        if (!this.#reads.isGrowing) return
        this.#reads.close()
      }
    }
  }

  /** Lets others be served: a small packet can hold hours of work. */
  #rest(): void {
    this.#resting = true
    void this.#slice.pause().then(() => {
      this.#resting = false
      this.door.wake(this)
    })
  }

  /** Leaves out one reply after CLIENT REPLY SKIP. @returns false if that reply is not known yet. */
  #skip(reply: ReplyWriter): boolean {
    if (this.#replies !== 'all-but-next') return true
    this.#reads.close()
    if (this.#reads.hasMore) return true
    if (!this.#isIdle) return false
    reply.rewind(0)
    this.#replies = 'all'
    return true
  }

  /**
   * Earlier replies are still sent. CLIENT REPLY ON is answered itself. While replies are off, there is none
   * to skip.
   */
  setReplies(mode: 'all' | 'none' | 'skip-next'): void {
    if (mode === 'skip-next' && this.#replies === 'none') return
    const { reply } = this.door
    if (mode === 'all') reply.rewind(this.#isSilent ? 0 : reply.length)
    else this.#flush(reply)
    this.#replies = mode === 'skip-next' ? 'none-yet' : mode
  }

  get #isSilent(): boolean {
    return this.#replies === 'none' || this.#replies === 'all-but-next'
  }

  #next(): Args | null {
    if (this.#broken !== null) return null
    this.#reader.isStrangers = this.principal === null
    this.#reader.args.area = this.area
    try {
      return this.#reader.next() ? this.#reader.args : null
    } catch (error) {
      if (!(error instanceof RequestError)) throw error
      this.#broken = error.message
      return null
    }
  }

  #endIfBroken(reply: ReplyWriter): void {
    if (this.#broken === null || !this.#isIdle) return
    this.door.statistics.protocolErrors++
    this.door.refuse(reply, `ERR Protocol error: ${this.#broken}`)
    this.door.onProtocolError(this.remote, this.#broken)
    this.end()
  }

  /** Whether no request is being carried out. */
  get #isIdle(): boolean {
    return this.#reads.isEmpty && this.#writes.isEmpty && !this.#task
  }

  /** Writes the known replies, and asks the store. @returns false if the next request has to wait. */
  #advance(reply: ReplyWriter): boolean {
    if (this.#answer !== null) {
      const answer = this.#answer
      this.#answer = null
      this.#task = false
      reply.protocol = this.protocol
      answer(reply)
    }
    if (this.#task) return false
    const fallen = this.#writes.advance(reply)
    if (fallen !== null) this.#start(this.#asProgram(fallen))
    return !this.#task && this.#reads.advance(reply)
  }

  /** Carries out a request or sends it on its way. @returns false if it has to wait for those before it. */
  #take(args: Args, reply: ReplyWriter): boolean {
    let atOnce = false
    try {
      const command = commandOf(args)
      this.door.admit(this, command, args)
      atOnce = MultiState.isAtOnce(command)
      refuseWhileSubscribed(this, command, args)
      if (this.multi.isOpen && !atOnce) return this.#isIdle && this.#queue(command, args, reply)
      const done =
        command.now !== undefined || command.task !== undefined
          ? this.#alone(command, args, reply)
          : this.#store(command, args, reply)
      if (done) this.door.statistics.commands++
      if (done && this.lastCommand !== command.name) this.lastCommand = command.name
      if (done && this.caching !== null && command.name !== 'client') this.caching = null
      return done
    } catch (error) {
      if (!(error instanceof ReplyError)) throw error
      if (!this.#isIdle) return this.#redirectBehindWrites(error)
      if (isBrowsers(args)) {
        this.door.onProtocolError(this.remote, 'a web page speaks here in the name of its reader')
        this.kill()
        return true
      }
      if (!atOnce) this.multi.spoil()
      this.door.statistics.commands++
      this.door.refuse(reply, error.message)
      return true
    }
  }

  #redirectBehindWrites({ message }: ReplyError): boolean {
    if (!message.startsWith('MOVED ') || !this.#writes.refuseNext(message)) return false
    this.door.statistics.commands++
    return true
  }

  /** Queues a command until EXEC. @throws {ReplyError} it cannot be part of this transaction. */
  #queue(command: SessionCommand, args: Args, reply: ReplyWriter): true {
    if (isTask(command, this.door)) throw new ReplyError('ERR Command not allowed inside a transaction')
    const keys = keysOf(command, args)
    if (keys.length > 0) this.door.routeFor(this, command, keys)
    this.multi.queue({ command, args: args.keep() })
    reply.simple('QUEUED')
    return true
  }

  #alone(command: SessionCommand, args: Args, reply: ReplyWriter): boolean {
    if (!this.#isIdle) return false
    if (isTask(command, this.door)) {
      this.#start(command.task(this, args.keep()))
      return true
    }
    // Whoever wants no replies still hears messages, and that it is subscribed is one.
    if (this.#isSilent && command.name.endsWith('subscribe')) {
      this.say((message) => command.now?.(this, args, message))
      return true
    }
    const begun = reply.length
    try {
      command.now?.(this, args, reply)
    } catch (error) {
      reply.rewind(begun)
      throw error
    }
    return true
  }

  #start(task: Promise<Answer>): void {
    this.#task = true
    const end = (answer: Answer) => {
      this.#answer = answer
      this.door.wake(this)
    }
    task.then(end, (error: unknown) => {
      if (error instanceof ReplyError) end((reply) => this.door.refuse(reply, error.message))
      else this.door.onBug(error)
    })
  }

  /** Sends a command to the store, unless it names no key. */
  #store(command: Command, args: Args, reply: ReplyWriter): boolean {
    const keys = keysOf(command, args)
    if (keys.length > 0)
      return isWrite(command) ? this.#write(command, args, keys) : this.#read(command, args, keys)
    if (!this.#isIdle) return false
    for (const made of runWithoutKeys([{ command, args }], this)) reply.relay(made)
    return true
  }

  #read(command: Command, args: Args, keys: Key[]): boolean {
    if (!this.#writes.isEmpty) return this.#readBehindWrites(command, args, keys)
    const { chain } = this.door.routeFor(this, command, keys)
    const isCached = this.tracking !== null && isTracked(this)
    const onShown = isCached ? (at: Seq) => this.door.tracking.note(this, chain, keys, at) : null
    return this.#reads.add({ command, args, chain, keys, onShown })
  }

  /**
   * Lets the head carry out a small read in its place among the writes. If it waited for them, the writes
   * behind it would wait, too: an application that shares one connection would get one write per round trip.
   */
  #readBehindWrites(command: Command, args: Args, keys: readonly Key[]): boolean {
    if (command.show === undefined || command.isProgram === true || this.tracking !== null) return false
    if (this.#writes.readsInRow >= LIMITS.readsBehindWriteMax) return false
    const { store, statistics, topology } = this.door
    const { chain, isHead } = this.door.routeFor(this, command, keys)
    // This client writes here, so it takes this server for the master: its map is old.
    if (!isHead && !this.readOnly && !this.door.proxies)
      throw new ReplyError(topology.redirection(keys[0] as Key))
    const bytes = store.sizeAtHead(chain, keys[0] as Key)
    if (bytes === null || bytes > LIMITS.bytesBehindWriteMax || !this.#write(command, args, keys))
      return false
    if (bytes < 0) statistics.misses++
    else statistics.hits++
    return true
  }

  #write(command: Command, args: Args, keys: readonly Key[]): boolean {
    if (!this.#reads.isEmpty) return false
    const { chain } = this.door.routeFor(this, command, keys)
    const plan = command.plan?.(args, this.door.wallMs())
    const operation = typeof plan === 'object' ? plan : asOperation({ command, args }, this)
    if (!this.#writes.takes(chain, operation)) return false
    this.#writes.add(command, args, operation, { chain, key: keys[0] as Key })
    return true
  }

  /** Runs a command by itself, as a program. */
  async #asProgram({ command, args, chain }: FallenBack): Promise<Answer> {
    const [made] = (await runTogether(this, chain, [{ command, args }])) ?? []
    return (reply) => this.door.answer(reply, () => reply.relay(made))
  }

  #flush(reply: ReplyWriter): void {
    if (reply.length === 0) return
    if (this.#isSilent) return reply.reset(false)
    if (!this.#closed && !this.#socket.destroyed) {
      this.door.statistics.outputBytes += reply.length
      this.#socket.write(reply.written)
    }
    // The kernel nearly always takes the bytes at once. If not, the socket still needs this buffer.
    reply.reset(this.#socket.writableLength > 0)
    if (this.#socket.writableLength > 0) this.door.unread.look(this)
  }

  /** Stops reading from the socket while too many requests wait, and counts their bytes. */
  #balance(): void {
    if (this.#closed) return
    const bytes = this.inputBytes
    this.door.inputBytes += bytes - this.#countedInput
    this.#countedInput = bytes
    if (this.door.inputBytes > LIMITS.inputBytesMax && bytes > LIMITS.inputBytesMax / LIMITS.connectionsMax) {
      this.door.onProtocolError(this.remote, 'too many bytes of requests wait in all connections together')
      return this.kill()
    }
    const isUnread = this.#socket.writableLength > LIMITS.outputPauseBytes
    const blocked = this.#held !== null || !this.#isIdle || this.#resting || isUnread
    const bytesMax = isUnread ? LIMITS.pipelineBytesMax : LIMITS.inputPauseBytes
    const pause = this.#ending || (blocked && bytes > bytesMax)
    if (pause === this.#paused) return
    this.#paused = pause
    this.#socket.setTimeout(pause && isUnread ? LIMITS.deadlockMs : 0)
    if (pause) this.#socket.pause()
    else this.#socket.resume()
  }

  say(write: (reply: ReplyWriter) => void): void {
    if (this.#closed || this.#ending) return
    // Keep the order: replies that were just written have not been sent yet.
    if (this.#working && !this.#isSilent) return write(this.door.reply)
    const reply = new ReplyWriter(256)
    reply.protocol = this.protocol
    write(reply)
    this.#socket.write(reply.written)
    if (this.#socket.writableLength > LIMITS.outputBytesMax) this.kill()
    else if (this.#socket.writableLength > 0) this.door.unread.look(this)
  }

  reset(): void {
    this.multi.clear()
    this.name = ''
    this.protocol = 2
    this.#replies = 'all'
    this.readOnly = false
    this.area = areaOf(0)
    this.door.tracking.end(this)
    this.principal = this.door.access.initial
    this.door.channels.forget(this)
  }

  end(): void {
    if (this.#ending) return
    this.#ending = true
    this.door.ports.nextIteration(() => {
      // Discard what the client still sends, so that it cannot keep the connection open.
      this.#socket.end()
      this.#socket.resume()
      this.door.ports.timers.after(QUIT_GRACE_MS, () => this.#socket.destroy())
    })
  }

  kill(): void {
    this.#socket.destroy()
    this.#onClose()
  }
}
