import { FrameError } from '../protocol/frame.ts'
import { isValidNodeId } from '../protocol/ids.ts'
import { newestCommonProtocolVersion, type ProtocolVersionRange } from '../protocol/versions.ts'
import { decodeEnvelope, type Envelope } from './nats-envelope.ts'

/**
 * A sender's stream of messages gets a new incarnation whenever the stream restarts. We remember this
 * many old incarnations for each sender, so that we can drop late messages from its old streams.
 */
const RETIRED_MAX = 8
/** A sender that has been silent for this long is forgotten. */
const FORGET_AFTER_MS = 10 * 60_000
/** An incomplete message is dropped if its next fragment has not arrived within this time. */
const FRAGMENT_TIMEOUT_MS = 30_000
/** All incomplete messages together may use as much memory as this many frames of the largest size. */
const PARTIAL_FRAMES_MAX = 4

interface InboxEvents {
  onPayload(from: string, payload: Uint8Array): void
  onUp(from: string): void
  /** @param left - whether the sender has announced that it is shutting down. */
  onDown(from: string, reason: string, left: boolean): void
  onProtocolError(reason: string): void
  /** The sender has no protocol version in common with us. Its message is dropped. */
  onIncompatible(envelope: Envelope): void
}

interface PartialMessage {
  readonly id: number
  readonly fragments: Uint8Array[]
  bytes: number
}

interface Sender {
  incarnation: number
  /** The newest protocol version that both sides support. */
  version: number
  /** The sender's earlier incarnations, the oldest first. */
  readonly retired: number[]
  /** The number of the next message that we expect. */
  nextId: number
  /**
   * Whether a break in this sender's messages has already been reported with `onDown`. If so, a gap
   * before its next message is not reported again.
   */
  interrupted: boolean
  partial: PartialMessage | null
  heardMs: number
}

/**
 * Reassembles payloads from the envelopes that a broker delivers from many senders. Each sender's payloads
 * are delivered in order and at most once. After a loss, `onDown` is called before the next payload. The
 * class reads no clock: the time is an argument.
 */
export class NatsInbox {
  readonly #senders = new Map<string, Sender>()
  readonly #frameBytesMax: number
  readonly #versions: ProtocolVersionRange
  readonly #events: InboxEvents
  #partialBytes = 0

  constructor(frameBytesMax: number, versions: ProtocolVersionRange, events: InboxEvents) {
    this.#versions = versions
    this.#frameBytesMax = frameBytesMax
    this.#events = events
  }

  accept(bytes: Uint8Array, nowMs: number): void {
    try {
      const envelope = decodeEnvelope(bytes)
      const version = newestCommonProtocolVersion(this.#versions, envelope.versions)
      if (version === null) return this.#onIncompatible(envelope)
      const sender = this.#senders.get(envelope.from) ?? this.#addSender(envelope, version)
      sender.heardMs = nowMs
      if (envelope.index > 0) this.#onLaterFragment(sender, envelope)
      else this.#onFirstFragment(sender, envelope, version)
    } catch (error) {
      if (!(error instanceof FrameError)) throw error
      this.#events.onProtocolError(error.message)
    }
  }

  /** Returns the protocol version agreed with a sender, or null if nothing has been received from it. */
  versionOf(from: string): number | null {
    return this.#senders.get(from)?.version ?? null
  }

  #onIncompatible(envelope: Envelope): void {
    checkSender(envelope.from)
    if (envelope.index === 0) this.#events.onIncompatible(envelope)
  }

  #addSender({ from, incarnation }: Envelope, version: number): Sender {
    checkSender(from)
    // We expect the start of the sender's stream. If we have missed that, `#checkForLoss` reports the gap.
    const sender: Sender = {
      incarnation,
      version,
      retired: [],
      nextId: 0,
      interrupted: false,
      partial: null,
      heardMs: 0,
    }
    this.#senders.set(from, sender)
    this.#events.onUp(from)
    return sender
  }

  #onFirstFragment(sender: Sender, envelope: Envelope, version: number): void {
    const { from, incarnation, id } = envelope
    // Drop a late message from an earlier stream of this sender, which has since started a new one.
    if (incarnation !== sender.incarnation && sender.retired.includes(incarnation)) return
    if (incarnation === sender.incarnation && id < sender.nextId) return // a late or duplicate message
    if (envelope.bye) {
      this.#forget(from, sender)
      this.#events.onDown(from, 'it has left', true)
      return
    }
    sender.version = version // the sender may have restarted with another release
    this.#checkForLoss(sender, envelope)
    sender.nextId = id + 1
    if (envelope.count === 1) this.#deliver(from, envelope.fragment)
    else this.#startMessage(sender, envelope)
  }

  /**
   * Checks for a gap before this message, and reports it once with `onDown`. If the sender has restarted its
   * stream under a new incarnation, this also switches to the new stream.
   */
  #checkForLoss(sender: Sender, { from, incarnation, id }: Envelope): void {
    const restarted = incarnation !== sender.incarnation
    const lost = restarted || id !== sender.nextId || sender.partial !== null
    if (sender.partial !== null) this.#dropPartial(sender)
    if (restarted) {
      sender.retired.push(sender.incarnation)
      if (sender.retired.length > RETIRED_MAX) sender.retired.shift()
      sender.incarnation = incarnation
    }
    if (sender.interrupted) this.#events.onUp(from)
    else if (lost) this.#events.onDown(from, restarted ? 'it restarted' : 'messages were lost', false)
    sender.interrupted = false
  }

  #startMessage(sender: Sender, { from, id, fragment }: Envelope): void {
    sender.partial = { id, fragments: [], bytes: 0 }
    this.#addFragment(sender, sender.partial, from, fragment)
  }

  #onLaterFragment(sender: Sender, { from, incarnation, id, index, count, fragment }: Envelope): void {
    const partial = sender.partial
    if (
      partial === null ||
      incarnation !== sender.incarnation ||
      id !== partial.id ||
      index !== partial.fragments.length
    )
      return
    if (!this.#addFragment(sender, partial, from, fragment) || index + 1 < count) return
    this.#dropPartial(sender)
    this.#deliver(from, joinFragments(partial))
  }

  /**
   * Adds a fragment.
   * @returns false if a size limit is exceeded. The message is then dropped, and its other fragments are
   * ignored.
   */
  #addFragment(sender: Sender, partial: PartialMessage, from: string, fragment: Uint8Array): boolean {
    partial.fragments.push(fragment)
    partial.bytes += fragment.length
    this.#partialBytes += fragment.length
    if (
      partial.bytes <= this.#frameBytesMax &&
      this.#partialBytes <= PARTIAL_FRAMES_MAX * this.#frameBytesMax
    )
      return true
    this.#loseMessage(from, sender, 'a message was too large')
    return false
  }

  #deliver(from: string, payload: Uint8Array): void {
    try {
      this.#events.onPayload(from, payload)
    } catch (error) {
      if (!(error instanceof FrameError)) throw error
      this.refuse(from, error.message)
    }
  }

  /** Reports the link from this sender as broken, because one of its payloads was malformed. */
  refuse(from: string, reason: string): void {
    this.#events.onProtocolError(`${from}: ${reason}`)
    const sender = this.#senders.get(from)
    if (sender !== undefined) this.#loseMessage(from, sender, 'it sent a malformed payload')
  }

  /** Drops the message that is being reassembled, and reports the link as down. */
  #loseMessage(from: string, sender: Sender, reason: string): void {
    this.#dropPartial(sender)
    sender.interrupted = true
    this.#events.onDown(from, reason, false)
  }

  #dropPartial(sender: Sender): void {
    this.#partialBytes -= sender.partial?.bytes ?? 0
    sender.partial = null
  }

  #forget(from: string, sender: Sender): void {
    this.#dropPartial(sender)
    this.#senders.delete(from)
  }

  /**
   * Marks the messages of every sender as interrupted, because our connection to the broker broke and some
   * may be lost.
   * @returns the names of the senders.
   */
  interrupt(): string[] {
    for (const sender of this.#senders.values()) {
      this.#dropPartial(sender)
      sender.interrupted = true
    }
    return [...this.#senders.keys()]
  }

  /**
   * Drops incomplete messages that have timed out, and forgets senders that have been silent for a long time.
   */
  sweep(nowMs: number): void {
    for (const [from, sender] of this.#senders) {
      if (nowMs - sender.heardMs > FORGET_AFTER_MS) this.#forget(from, sender)
      else if (sender.partial !== null && nowMs - sender.heardMs > FRAGMENT_TIMEOUT_MS) {
        this.#loseMessage(from, sender, 'the rest of a message did not come')
      }
    }
  }
}

function checkSender(from: string): void {
  if (!isValidNodeId(from)) throw new FrameError(`bad sender ${JSON.stringify(from)}`)
}

function joinFragments(partial: PartialMessage): Uint8Array {
  const payload = new Uint8Array(partial.bytes)
  let at = 0
  for (const fragment of partial.fragments) {
    payload.set(fragment, at)
    at += fragment.length
  }
  return payload
}
