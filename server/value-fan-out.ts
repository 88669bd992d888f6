/**
 * Sends large values from the head to every member at once, and only their positions down the chain (CRAQ
 * §4.2).
 */
import type { Replica } from '../chain/state.ts'
import type { ChainMessage } from '../protocol/chain-messages.ts'
import { unreadableIn } from '../protocol/codec/entry-codec.ts'
import {
  type Append,
  decodeFanOut,
  encodeFanOut,
  type FanOutMessage,
} from '../protocol/codec/fan-out-codec.ts'
import { type Entry, entryBytes } from '../protocol/entry.ts'
import type { ChainId, Epoch, Position, Seq, ServerId } from '../protocol/ids.ts'
import type { Timer, Timers } from '../protocol/timers.ts'

interface FanOutPorts {
  readonly self: ServerId
  /** Entries of at least this size are fanned out. */
  readonly minBytes: number
  readonly timers: Timers
  /** Returns this server's replica of a chain; null if it has none. */
  replica(chain: ChainId): Replica | null
  send(to: ServerId, chain: ChainId, message: ChainMessage): void
  /**
   * Sends one message to all servers that host the chain, if the network multiplies. @returns false if it was
   * not sent.
   */
  sendToAll(chain: ChainId, message: ChainMessage): boolean
  /** Gives a message to the replica as if the network had just brought it. */
  deliver(from: ServerId, chain: ChainId, message: ChainMessage): void
  /** Gives the replica a message that was held back, and tells it the new time. */
  deliverLate(from: ServerId, chain: ChainId, message: ChainMessage): void
  /** Tells the replica that messages from this server are lost. */
  broke(from: ServerId, chain: ChainId): void
}

/** Values may be this much later than their positions before they are asked for. */
const PATIENCE_MS = 20
/** Interval and number of the questions that follow. */
const AGAIN_MS = 250
const QUESTIONS_MAX = 4
/**
 * Size of the values that have come before their positions, for all chains. Above it, the oldest are dropped,
 * and asked for when their position comes.
 */
const AHEAD_BYTES_MAX = 64 * 1024 * 1024

/**
 * Messages of one neighbour about one chain that the replica cannot have yet, in order. The first is the
 * append that lacks entries.
 */
interface Held {
  readonly from: ServerId
  readonly chain: ChainId
  readonly items: (ChainMessage | ThinAppend)[]
  timer: Timer | null
  questions: number
}

type ThinAppend = FanOutMessage & { readonly type: 'thin-append' }

/**
 * Stands between the cores and the network, on both sides. The core gets the same messages in the same order
 * as without it, at most later: an append whose values are missing holds back everything that its sender says
 * after it. Epoch and seq name an entry, so an entry that came early is the right one. Lost values are
 * fetched from the predecessor, which keeps every entry that it forwards until it has committed.
 */
export class ValueFanOut {
  readonly #ports: FanOutPorts
  readonly #ahead = new Map<
    string,
    { readonly chain: ChainId; readonly entry: Entry; readonly bytes: number }
  >()
  #aheadBytes = 0
  readonly #held = new Map<string, Held>()
  /** The last position fanned out by the head here. Entries that are sent again travel the chain in full. */
  readonly #fanned = new Map<ChainId, Position>()
  /** Counters for tests. */
  readonly counts = { fannedOut: 0, thinned: 0, fetched: 0 }

  constructor(ports: FanOutPorts) {
    this.#ports = ports
  }

  /** Whether a message waits for values. Everything that follows it must wait, too. */
  get isHolding(): boolean {
    return this.#held.size > 0
  }

  /** Sends a message, or a short one in its place. */
  toServer(to: ServerId, chain: ChainId, message: ChainMessage): void {
    const { minBytes } = this.#ports
    if (message.type !== 'append') return this.#ports.send(to, chain, message)
    const large = message.entries.filter((entry) => entryBytes(entry) >= minBytes)
    const members = (large.length > 0 && this.#ports.replica(chain)?.config?.members) || []
    // A joiner gets everything from its source, because nobody fans out to it.
    const at = members.findIndex(({ server }) => server === to)
    if (at < 1) return this.#ports.send(to, chain, message)
    const isHead = members[0]?.server === this.#ports.self
    const thin = isHead ? this.#fanOut(chain, message.epoch, large, members.slice(2)) : large
    if (thin.length > 0) this.#sendThin(to, chain, message, thin)
    else this.#ports.send(to, chain, message)
  }

  /**
   * @returns the entries that the successor gets in this way, too. Where the network multiplies, values cross
   * the head's link once.
   */
  #fanOut(
    chain: ChainId,
    epoch: Epoch,
    large: readonly Entry[],
    others: readonly { readonly server: ServerId }[],
  ): readonly Entry[] {
    const before = this.#fanned.get(chain)
    const entries =
      before === undefined || before.epoch !== epoch ? large : large.filter(({ seq }) => seq > before.seq)
    const last = entries.at(-1)
    if (last === undefined || others.length === 0) return []
    this.#fanned.set(chain, { epoch, seq: last.seq })
    const payload = encodeFanOut(chain, { type: 'values', entries })
    const values = { type: 'other', epoch, payload } as const
    if (this.#ports.sendToAll(chain, values)) {
      this.counts.fannedOut += entries.length
      return entries
    }
    this.counts.fannedOut += entries.length * others.length
    for (const { server } of others) this.#ports.send(server, chain, values)
    return []
  }

  #sendThin(to: ServerId, chain: ChainId, append: Append, large: readonly Entry[]): void {
    const thinned = large.map(({ seq }) => seq)
    const gone = new Set(thinned)
    const entries = append.entries.map((entry) =>
      gone.has(entry.seq) ? { ...entry, origin: null, writes: [], sessions: null } : entry,
    )
    this.counts.thinned += thinned.length
    this.#say(to, chain, append.epoch, { type: 'thin-append', append: { ...append, entries }, thinned })
  }

  #say(to: ServerId, chain: ChainId, epoch: Epoch, message: FanOutMessage): void {
    this.#ports.send(to, chain, { type: 'other', epoch, payload: encodeFanOut(chain, message) })
  }

  /**
   * Takes a message of a neighbour. The replica gets it now, later, or never.
   *
   * @throws {UnreadableError} it is no message of ours.
   */
  receive(from: ServerId, chain: ChainId, message: ChainMessage): void {
    if (message.type !== 'other') return this.#inOrder(from, chain, message)
    const said = parse(chain, message.payload)
    // EpochFence: a message of an older epoch causes nothing, not even that others may go on.
    if (said.type !== 'thin-append' && this.#isOld(chain, message.epoch)) return
    switch (said.type) {
      case 'values':
        this.#keep(chain, said.entries)
        return this.#goOn(chain)
      case 'wanted':
        return this.#answer(from, chain, message.epoch, said.positions)
      case 'gone': {
        const held = this.#held.get(heldKey(from, chain))
        return held === undefined ? undefined : this.#giveUp(held)
      }
      case 'thin-append':
        return this.#inOrder(from, chain, said)
    }
  }

  #inOrder(from: ServerId, chain: ChainId, message: ChainMessage | ThinAppend): void {
    const key = heldKey(from, chain)
    const held = this.#held.get(key)
    if (held !== undefined) {
      held.items.push(message)
      return
    }
    if (message.type !== 'thin-append') return this.#ports.deliver(from, chain, message)
    const whole = this.#whole(chain, message)
    if (whole !== null) return this.#ports.deliver(from, chain, whole)
    const waits: Held = { from, chain, items: [message], timer: null, questions: 0 }
    this.#held.set(key, waits)
    this.#askAfter(waits, PATIENCE_MS)
  }

  #isOld(chain: ChainId, epoch: Epoch): boolean {
    return epoch < (this.#ports.replica(chain)?.config?.epoch ?? 0)
  }

  #keep(chain: ChainId, entries: readonly Entry[]): void {
    for (const entry of entries) {
      const key = entryKey(chain, entry)
      if (this.#ahead.has(key) || this.#ports.replica(chain)?.log.has(entry) === true) continue
      const bytes = entryBytes(entry)
      this.#ahead.set(key, { chain, entry, bytes })
      this.#aheadBytes += bytes
    }
    for (const key of this.#ahead.keys()) {
      if (this.#aheadBytes <= AHEAD_BYTES_MAX || this.#ahead.size === 1) break
      this.#forget(key)
    }
  }

  #forget(key: string): void {
    this.#aheadBytes -= this.#ahead.get(key)?.bytes ?? 0
    this.#ahead.delete(key)
  }

  #find(chain: ChainId, position: Position): Entry | null {
    const ahead = this.#ahead.get(entryKey(chain, position))
    if (ahead !== undefined) return ahead.entry
    const log = this.#ports.replica(chain)?.log // sent again over a new link
    return log?.has(position) === true ? log.entryAt(position.seq) : null
  }

  /** Completes an append. @returns null while one of its entries is missing. */
  #whole(chain: ChainId, { append, thinned }: ThinAppend): Append | null {
    // The core answers with the newer configuration, and does not look at the entries.
    if (this.#isOld(chain, append.epoch)) return { ...append, entries: [] }
    const thin = new Set(thinned)
    const entries: Entry[] = []
    for (const entry of append.entries) {
      const whole = thin.has(entry.seq) ? this.#find(chain, entry) : entry
      if (whole === null) return null
      entries.push(whole)
    }
    for (const entry of entries) if (thin.has(entry.seq)) this.#forget(entryKey(chain, entry))
    return { ...append, entries }
  }

  #goOn(chain: ChainId): void {
    for (const held of [...this.#held.values()]) if (held.chain === chain) this.#release(held)
  }

  #release(held: Held): void {
    const { from, chain, items } = held
    while (items.length > 0) {
      const [first] = items as [ChainMessage | ThinAppend]
      const message = first.type === 'thin-append' ? this.#whole(chain, first) : first
      if (message === null) {
        held.questions = 0
        return this.#askAfter(held, PATIENCE_MS)
      }
      items.shift()
      if (items.length === 0) this.#drop(held)
      this.#ports.deliverLate(from, chain, message)
      if (items.length > 0 && this.#held.get(heldKey(from, chain)) !== held) return
    }
  }

  #drop(held: Held): void {
    held.timer?.cancel()
    this.#held.delete(heldKey(held.from, held.chain))
  }

  #askAfter(held: Held, ms: number): void {
    held.timer?.cancel()
    held.timer = this.#ports.timers.after(ms, () => this.#ask(held))
  }

  #ask(held: Held): void {
    const [first] = held.items
    if (first?.type !== 'thin-append') return
    if (held.questions++ >= QUESTIONS_MAX) return this.#giveUp(held)
    const { from, chain } = held
    const lacking = first.append.entries.filter(
      (entry) => first.thinned.includes(entry.seq) && this.#find(chain, entry) === null,
    )
    const positions = lacking.map(({ epoch, seq }) => ({ epoch, seq }))
    this.counts.fetched += positions.length
    this.#say(from, chain, first.append.epoch, { type: 'wanted', positions })
    this.#askAfter(held, AGAIN_MS)
  }

  #answer(to: ServerId, chain: ChainId, epoch: Epoch, positions: readonly Position[]): void {
    const entries: Entry[] = []
    for (const position of positions) {
      const entry = this.#find(chain, position)
      if (entry === null) return this.#say(to, chain, epoch, { type: 'gone' })
      entries.push(entry)
    }
    this.#say(to, chain, epoch, { type: 'values', entries })
  }

  /** Treats the held messages as lost by a broken link, so that the replica links anew. */
  #giveUp(held: Held): void {
    this.#drop(held)
    this.#ports.broke(held.from, held.chain)
  }

  /** Drops what a peer said before its link broke, because the messages after it are lost. */
  onDown(peer: ServerId): void {
    for (const held of [...this.#held.values()]) if (held.from === peer) this.#drop(held)
  }

  /** Forgets values that came early and have since arrived by another route. */
  tick(): void {
    for (const [key, { chain, entry }] of this.#ahead) {
      const log = this.#ports.replica(chain)?.log
      if (log === undefined || entry.seq <= log.commit.seq) this.#forget(key)
    }
  }

  close(): void {
    for (const held of [...this.#held.values()]) this.#drop(held)
  }
}

const heldKey = (from: ServerId, chain: ChainId) => `${chain} ${from}`
const entryKey = (chain: ChainId, { epoch, seq }: { readonly epoch: Epoch; readonly seq: Seq }) =>
  `${chain} ${epoch}:${seq}`

function parse(chain: ChainId, payload: Uint8Array): FanOutMessage {
  try {
    return decodeFanOut(payload)
  } catch (error) {
    throw unreadableIn(chain, error)
  }
}
