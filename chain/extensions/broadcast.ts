/**
 * Delivers the messages that Redis clients publish in one order at all servers (docs/internals/extensions.md).
 * It is chain replication of a short log in memory, along the members of the first chain.
 *
 * 1. A server submits a batch to the head, which gives it the next seq.
 * 2. The entry passes each member, and commits at the tail. A member refuses entries of an older epoch.
 * 3. The tail tells the other members, and sends the entry to the servers outside the chain.
 * 4. Each server delivers the committed entries in order. The sender of a batch then answers its clients.
 *
 * A *route* names the members in one epoch. With each new route, a server sends `follow` to its *upstream*
 * server, and gets the entries that it lacks. It is then *linked*. The upstream server of a member is its
 * predecessor, and that of any other server is the tail.
 *
 * If the upstream server cannot continue a server's log, that server reports a *gap* and starts a new log.
 * Nothing is sent until the first batch is submitted. This core knows nothing about clients, and does not
 * read the published messages.
 */
import type {
  BroadcastBatch,
  BroadcastEntry,
  BroadcastMessage,
  BroadcastPosition,
  BroadcastRoute,
  RoutedBroadcastMessage,
} from '../../protocol/broadcast-messages.ts'
import type { Incarnation, ServerId } from '../../protocol/ids.ts'
import { invariant, unreachable } from '../../protocol/invariants.ts'

/** The log keeps committed entries for servers that have missed them, until it exceeds either limit. */
const KEPT_ENTRIES_MAX = 4096
const KEPT_BYTES_MAX = 16 * 1024 * 1024
/** The delay before an unanswered request is repeated. It doubles with each retry. */
const RETRY_MS_MIN = 250
const RETRY_MS_MAX = 2000
/** The assumed speed of a link. A large batch gets the time for its transfer before it is repeated. */
const LINK_BYTES_PER_MS = 4000
/** The estimated memory of a published message, in addition to its bytes. */
const MESSAGE_OVERHEAD_BYTES = 100

type Message<Type> = Extract<BroadcastMessage, { type: Type }>

export interface BroadcastOutbox {
  /** Sends a protocol message at most once. `outside` means all servers that are not in its route. */
  send(to: readonly ServerId[] | 'outside', message: RoutedBroadcastMessage): void
  /** Delivers the next committed entry. `isOwn` is true for the batch that this server waits for. */
  deliver(entry: BroadcastEntry, isOwn: boolean): void
  /** Reports that entries may have been missed. If `hasLostOwn`, the submitted batch may be among them. */
  gap(hasLostOwn: boolean): void
}

export class BroadcastChain {
  readonly #server: ServerId
  readonly #out: BroadcastOutbox
  #incarnation: Incarnation
  #route: BroadcastRoute | null = null
  /**
   * Consecutive entries. The first one has been delivered or is a placeholder, and only its position is used.
   */
  #log: BroadcastEntry[] = []
  #committedSeq = 0
  #logBytes = 0
  /**
   * Whether this server has submitted a batch, or has received a `follow` or an `append`. Until then, it does
   * not link when it gets a new route.
   */
  #isActive = false
  /**
   * Whether this log is known to be a prefix of the head's log in this epoch, and to include every entry that
   * committed in an earlier epoch.
   */
  #isLinked = false
  /** Whether this server was linked as a member, and has stayed a member. It then has every commit. */
  #hasAllCommits = false
  /** Whether a `follow` is unanswered. Further entries that do not fit the log then cause no second one. */
  #isFollowPending = false
  /** This server's own batch, from its submission until its delivery. */
  #pending: { readonly batch: BroadcastBatch; isSent: boolean } | null = null
  /** The time since the last retry, or since the timer was restarted. */
  #waitedMs = 0
  #retryMs = RETRY_MS_MIN

  constructor(server: ServerId, incarnation: Incarnation, out: BroadcastOutbox) {
    this.#server = server
    this.#incarnation = incarnation
    this.#out = out
  }

  get isMember(): boolean {
    return this.#memberIndex >= 0
  }

  /** Sends this server's batch, and repeats it until it is delivered. Only one batch may be pending. */
  submit(batch: BroadcastBatch): void {
    this.#pending = { batch, isSent: false }
    this.#restartTimer()
    if (this.#isLinked) this.#sendPendingBatch()
    else this.#link()
  }

  /** Stops repeating this server's batch. @returns whether it may still be delivered. */
  giveUp(): boolean {
    const isSent = this.#pending?.isSent === true
    this.#pending = null
    return isSent
  }

  onIncarnation(incarnation: Incarnation): void {
    this.#incarnation = incarnation
  }

  /** Adopts a newer route. Call it for each configuration of the first chain that this server accepts. */
  onRoute(route: BroadcastRoute): void {
    if (this.#route !== null && compareRoutes(route, this.#route) <= 0) return
    const wasMember = this.isMember
    const isSameChain = route.chain === this.#route?.chain
    this.#route = route
    // Mutant: broadcast-head-lacks-commits
    if (!wasMember || !this.isMember || !isSameChain) this.#hasAllCommits = false
    if (!isSameChain) this.#log = []
    this.#isLinked = false
    this.#isFollowPending = false
    this.#restartTimer()
    if (this.#isActive) this.#link()
  }

  onMessage(from: ServerId, { route, message }: RoutedBroadcastMessage): void {
    this.onRoute(route)
    // Mutant: broadcast-no-fence
    if (compareRoutes(route, this.#route ?? route) < 0) return this.#send([from], { type: 'route' })
    switch (message.type) {
      case 'submit':
        return this.#onSubmit(message)
      case 'append':
        return this.#onAppend(from, message)
      case 'commit':
        if (this.#isLinked) this.#commit(message.seq)
        return
      case 'follow':
        return this.#onFollow(from, message)
      case 'gap':
        return this.#onGap(message)
      case 'route':
        // This message only carries its route, which `onRoute` has adopted above.
        return
      default:
        return unreachable(message)
    }
  }

  /** Repeats what may have been lost. A repeated batch also makes each member check for missing entries. */
  onTick(elapsedMs: number): void {
    this.#waitedMs += elapsedMs
    const sentBytes = this.#isLinked ? bytesOfMessages(this.#pending?.batch.messages ?? []) : 0
    if (this.#waitedMs < this.#retryMs + sentBytes / LINK_BYTES_PER_MS) return
    this.#waitedMs = 0
    this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS_MAX)
    this.#isFollowPending = false
    if (!this.#isLinked) {
      if (this.#isActive) this.#link()
      return
    }
    // The tail does not push entries to a server that it considers dead, so ask for them.
    if (this.#pending !== null && !this.isMember) this.#sendFollow()
    this.#sendPendingBatch()
  }

  #restartTimer(): void {
    this.#waitedMs = 0
    this.#retryMs = RETRY_MS_MIN
  }

  /** Begins to match this log with the upstream server's. The head has no upstream, and links at once. */
  #link(): void {
    this.#isActive = true
    if (this.#route === null || this.#isLinked) return
    if (this.#memberIndex !== 0) return this.#sendFollow()
    // A head that may lack commits starts a new log. No other log has its first position, so every server
    // reports a gap.
    if (!this.#hasAllCommits) this.#beginAt({ epoch: this.#route.epoch, seq: 0 })
    this.#becomeLinked()
  }

  #becomeLinked(): void {
    this.#isLinked = true
    this.#hasAllCommits = this.isMember
    this.#forward(null)
    this.#sendPendingBatch()
  }

  /** Asks the upstream server for the entries that this log lacks. */
  #sendFollow(): void {
    const upstream = this.#upstream
    if (this.#isFollowPending || upstream === undefined || upstream === this.#server) return
    this.#isFollowPending = true
    const [committed, last] = [this.#positionAt(this.#committedSeq), this.#positionAt(this.#lastSeq)]
    this.#send([upstream], { type: 'follow', committed, last })
  }

  #sendPendingBatch(): void {
    const head = this.#route?.members[0]
    const after = this.#positionAt(this.#committedSeq)
    if (this.#pending === null || head === undefined || after === null) return
    this.#pending.isSent = true
    const message = { type: 'submit', batch: this.#pending.batch, after } as const
    if (head.server === this.#server) this.#onSubmit(message)
    else this.#send([head.server], message)
  }

  #onSubmit({ batch, after }: Message<'submit'>): void {
    if (this.#route === null || this.#memberIndex !== 0 || !this.#isLinked) return
    // If this log does not reach back to `after`, an earlier copy of the batch may have been forgotten.
    // Mutant: broadcast-twice
    const isNew = this.#has(after) && !this.#entriesAfter(after.seq).some(({ id }) => id === batch.id)
    // The sender has seen `after` commit. Committing it here keeps the log short if the tail's `commit`
    // messages are lost. The next `append` tells the other members.
    if (this.#has(after)) this.#commit(after.seq)
    if (!isNew) return this.#forward(null)
    const entry = { epoch: this.#route.epoch, seq: this.#lastSeq + 1, id: batch.id, messages: batch.messages }
    this.#push(entry)
    this.#forward(entry)
  }

  #onAppend(from: ServerId, message: Message<'append'>): void {
    const { previous, entry, lastSeq, committedSeq } = message
    if (from !== this.#upstream) return
    this.#isActive = true
    if (!this.#has(previous)) return this.#sendFollow()
    this.#isFollowPending = false
    const isNew = entry !== null && !this.#has(entry)
    if (isNew) {
      this.#dropAfter(previous.seq)
      this.#push(entry)
    }
    if (this.#isLinked) {
      this.#forward(isNew ? entry : null)
      this.#commit(committedSeq)
    } else if ((entry ?? previous).seq === lastSeq) {
      this.#dropAfter(lastSeq)
      this.#becomeLinked()
    }
  }

  #onFollow(from: ServerId, { committed, last }: Message<'follow'>): void {
    // Once linked, this server sends an `append` downstream. A server that lacks entries then asks again.
    if (!this.#isLinked) return this.#link()
    const shared = [last, committed].find((position) => position !== null && this.#has(position))
    const at = shared ?? this.#positionAt(this.#committedSeq)
    if (at === null) return
    if (shared === undefined) this.#send([from], { type: 'gap', asked: committed, at })
    const missing = this.#entriesAfter(at.seq)
    for (const entry of missing.length === 0 ? [null] : missing) this.#send([from], this.#appendOf(entry))
  }

  #onGap({ asked, at }: Message<'gap'>): void {
    const committed = this.#positionAt(this.#committedSeq)
    // An answer to an earlier `follow` would set this server back, and it would deliver entries twice.
    if (asked?.seq !== committed?.seq || asked?.epoch !== committed?.epoch || this.#has(at)) return
    this.#isLinked = false
    this.#hasAllCommits = false
    this.#beginAt(at)
  }

  /** Replaces the log with an empty one that continues after this position, and reports the gap. */
  #beginAt({ epoch, seq }: BroadcastPosition): void {
    this.#log = [{ epoch, seq, id: '', messages: [] }]
    this.#committedSeq = seq
    this.#logBytes = 0
    const hasLostOwn = this.#pending?.isSent === true
    if (hasLostOwn) this.#pending = null
    // Mutant: broadcast-gap-unnoticed
    this.#out.gap(hasLostOwn)
  }

  /**
   * Sends the newest entry down the chain. With null, it sends only the log's last position. The tail also
   * commits, and tells the other servers.
   */
  #forward(entry: BroadcastEntry | null): void {
    const members = this.#route?.members.map(({ server }) => server) ?? []
    const memberIndex = this.#memberIndex
    const isMember = memberIndex >= 0
    // A server outside the chain gets only committed entries, so it commits at once, like the tail.
    // Mutant: broadcast-commits-early
    const isLast = !isMember || memberIndex === members.length - 1
    if (isMember) this.#send(members.slice(memberIndex + 1, memberIndex + 2), this.#appendOf(entry))
    if (!isLast) return
    if (isMember) {
      this.#send(members.slice(0, memberIndex), { type: 'commit', seq: this.#lastSeq })
      this.#send('outside', this.#appendOf(entry))
    }
    this.#commit(this.#lastSeq)
  }

  /** Returns the `append` of an entry of this log. Call it only if the log has the entry before it. */
  #appendOf(entry: BroadcastEntry | null): BroadcastMessage {
    const previous = this.#positionAt(entry === null ? this.#lastSeq : entry.seq - 1) as BroadcastPosition
    return { type: 'append', previous, entry, lastSeq: this.#lastSeq, committedSeq: this.#committedSeq }
  }

  /** Delivers the entries up to `seq`, and then drops the oldest delivered ones while the log is full. */
  #commit(seq: number): void {
    for (const entry of this.#entriesAfter(this.#committedSeq)) {
      if (entry.seq > seq) break
      const isOwn = entry.id === this.#pending?.batch.id
      if (isOwn) this.#pending = null
      this.#committedSeq = entry.seq
      this.#out.deliver(entry, isOwn)
    }
    while (this.#firstSeq < this.#committedSeq && this.#isLogFull)
      this.#logBytes -= bytesOfEntry(this.#log.shift())
  }

  get #isLogFull(): boolean {
    return this.#log.length > KEPT_ENTRIES_MAX || this.#logBytes > KEPT_BYTES_MAX
  }

  #push(entry: BroadcastEntry): void {
    this.#log.push(entry)
    this.#logBytes += bytesOfEntry(entry)
  }

  #dropAfter(seq: number): void {
    invariant(
      'MessageOrder',
      seq >= this.#committedSeq,
      () => `${this.#server} has delivered seq ${this.#committedSeq}, but must drop the entries after ${seq}`,
    )
    while (this.#lastSeq > seq) this.#logBytes -= bytesOfEntry(this.#log.pop())
  }

  #send(to: readonly ServerId[] | 'outside', message: BroadcastMessage): void {
    if (this.#route !== null && to.length > 0) this.#out.send(to, { route: this.#route, message })
  }

  /** This server's index among the members, or -1. A restarted server has no log, and is not a member. */
  get #memberIndex(): number {
    const isSelf = ({ server, incarnation }: BroadcastRoute['members'][number]) =>
      server === this.#server && incarnation === this.#incarnation
    return this.#route?.members.findIndex(isSelf) ?? -1
  }

  /** The predecessor of a member, and the tail for any other server. */
  get #upstream(): ServerId | undefined {
    const members = this.#route?.members ?? []
    return (this.isMember ? members[this.#memberIndex - 1] : members.at(-1))?.server
  }

  get #firstSeq(): number {
    return this.#log[0]?.seq ?? 0
  }

  get #lastSeq(): number {
    return this.#log.at(-1)?.seq ?? 0
  }

  #positionAt(seq: number): BroadcastPosition | null {
    const entry = this.#log[seq - this.#firstSeq]
    return entry === undefined ? null : { epoch: entry.epoch, seq }
  }

  #has({ epoch, seq }: BroadcastPosition): boolean {
    return this.#log[seq - this.#firstSeq]?.epoch === epoch
  }

  #entriesAfter(seq: number): BroadcastEntry[] {
    return this.#log.slice(seq + 1 - this.#firstSeq)
  }
}

const compareRoutes = (a: BroadcastRoute, b: BroadcastRoute): number => a.chain - b.chain || a.epoch - b.epoch

const bytesOfEntry = (entry: BroadcastEntry | undefined): number => bytesOfMessages(entry?.messages ?? [])

/** Estimates the memory that published messages take. */
export const bytesOfMessages = (messages: readonly Uint8Array[]): number =>
  messages.reduce((sum, { length }) => sum + length + MESSAGE_OVERHEAD_BYTES, 0)
