import { FrameError } from '../protocol/frame.ts'
import { isNodeId } from '../protocol/ids.ts'
import { commonVersion, type Versions } from '../protocol/versions.ts'
import { decodeEnvelope, type Envelope } from './nats-envelope.ts'

/** Earlier incarnations of a stream that are remembered, to recognise their late messages. */
const RETIRED_MAX = 8
/** A sender that has been silent for this long is forgotten. */
const FORGET_MS = 10 * 60_000
/** A message is given up if its next fragment has not come for this long. */
const PARTIAL_MS = 30_000

interface InboxEvents {
  onPayload(from: string, payload: Uint8Array): void
  onUp(from: string): void
  /** @param left - whether the sender has said that it leaves. */
  onDown(from: string, reason: string, left: boolean): void
  onProtocolError(reason: string): void
  /** The sender has no version in common with us. Its message is dropped. */
  onIncompatible(envelope: Envelope): void
}

interface Partial {
  readonly id: number
  readonly count: number
  readonly fragments: Uint8Array[]
  bytes: number
}

interface Sender {
  incarnation: number
  /** The newest version of the protocol that both of us speak. */
  version: number
  readonly retired: number[]
  /** The number expected next. */
  next: number
  /**
   * Whether the owner knows that this stream was interrupted. The next message, whatever its number, starts
   * it again.
   */
  interrupted: boolean
  partial: Partial | null
  heardMs: number
}

/**
 * Turns the envelopes of many senders, as a broker delivers them, into payloads. They come in order, none
 * twice, and `onDown` comes before whatever follows a loss. It is pure: the time is an argument.
 */
export class NatsInbox {
  readonly #senders = new Map<string, Sender>()
  readonly #frameBytesMax: number
  readonly #versions: Versions
  readonly #events: InboxEvents
  #partialBytes = 0

  constructor(frameBytesMax: number, versions: Versions, events: InboxEvents) {
    this.#versions = versions
    this.#frameBytesMax = frameBytesMax
    this.#events = events
  }

  accept(bytes: Uint8Array, nowMs: number): void {
    try {
      const envelope = decodeEnvelope(bytes)
      const version = commonVersion(this.#versions, envelope.versions)
      if (version === null) return this.#onIncompatible(envelope)
      const sender = this.#senders.get(envelope.from) ?? this.#meet(envelope, version)
      sender.heardMs = nowMs
      if (envelope.index > 0) this.#onFollower(sender, envelope)
      else this.#onFirst(sender, envelope, version)
    } catch (error) {
      if (!(error instanceof FrameError)) throw error
      this.#events.onProtocolError(error.message)
    }
  }

  /** Returns the version that was agreed with a sender; null if it has not been heard. */
  versionOf(from: string): number | null {
    return this.#senders.get(from)?.version ?? null
  }

  #onIncompatible(envelope: Envelope): void {
    checkSender(envelope.from)
    if (envelope.index === 0) this.#events.onIncompatible(envelope)
  }

  #meet({ from, incarnation }: Envelope, version: number): Sender {
    checkSender(from)
    // The stream may have begun before we heard it. Nothing that we have seen is lost, so nobody gets a
    // report.
    const sender: Sender = {
      incarnation,
      version,
      retired: [],
      next: 0,
      interrupted: false,
      partial: null,
      heardMs: 0,
    }
    this.#senders.set(from, sender)
    this.#events.onUp(from)
    return sender
  }

  #onFirst(sender: Sender, envelope: Envelope, version: number): void {
    const { from, incarnation, id } = envelope
    // it is late: a newer incarnation has been heard
    if (incarnation !== sender.incarnation && sender.retired.includes(incarnation)) return
    if (incarnation === sender.incarnation && id < sender.next) return // it is late, or a second copy
    if (envelope.bye) {
      this.#forget(from, sender)
      this.#events.onDown(from, 'it has left', true)
      return
    }
    sender.version = version // it may have restarted with another release
    this.#noteLoss(sender, envelope)
    sender.next = id + 1
    if (envelope.count === 1) this.#deliver(from, envelope.fragment)
    else this.#start(sender, envelope)
  }

  /**
   * Reports once that something is missing before this message, and follows the sender into a new
   * incarnation.
   */
  #noteLoss(sender: Sender, { from, incarnation, id }: Envelope): void {
    const restarted = incarnation !== sender.incarnation
    const lost = restarted || id !== sender.next || sender.partial !== null
    if (sender.partial !== null) this.#dropPartial(sender)
    if (restarted) {
      sender.retired.push(sender.incarnation)
      if (sender.retired.length > RETIRED_MAX) sender.retired.shift()
      sender.incarnation = incarnation
    }
    if (sender.interrupted) this.#events.onUp(from)
    else if (lost) this.#events.onDown(from, restarted ? 'it began anew' : 'messages were lost', false)
    sender.interrupted = false
  }

  #start(sender: Sender, { from, id, count, fragment }: Envelope): void {
    sender.partial = { id, count, fragments: [], bytes: 0 }
    this.#add(sender, sender.partial, from, fragment)
  }

  #onFollower(sender: Sender, { from, incarnation, id, index, count, fragment }: Envelope): void {
    const partial = sender.partial
    if (
      partial === null ||
      incarnation !== sender.incarnation ||
      id !== partial.id ||
      index !== partial.fragments.length
    )
      return
    if (!this.#add(sender, partial, from, fragment) || index + 1 < count) return
    this.#dropPartial(sender)
    this.#deliver(from, join(partial))
  }

  /** @returns false if the message exceeds its bound. It is given up, and its other fragments are ignored. */
  #add(sender: Sender, partial: Partial, from: string, fragment: Uint8Array): boolean {
    partial.fragments.push(fragment)
    partial.bytes += fragment.length
    this.#partialBytes += fragment.length
    if (partial.bytes <= this.#frameBytesMax && this.#partialBytes <= 4 * this.#frameBytesMax) return true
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

  /** Interrupts the stream of a sender whose payload was refused. */
  refuse(from: string, reason: string): void {
    this.#events.onProtocolError(`${from}: ${reason}`)
    const sender = this.#senders.get(from)
    if (sender !== undefined) this.#loseMessage(from, sender, 'it sent a malformed payload')
  }

  /** Gives up the message that is being joined. The next one comes after a break. */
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

  /** Interrupts every stream after our own connection broke. @returns the senders. */
  interrupt(): string[] {
    for (const sender of this.#senders.values()) {
      this.#dropPartial(sender)
      sender.interrupted = true
    }
    return [...this.#senders.keys()]
  }

  /** Gives up messages that will not become whole, and senders that have been silent for long. */
  sweep(nowMs: number): void {
    for (const [from, sender] of this.#senders) {
      if (nowMs - sender.heardMs > FORGET_MS) this.#forget(from, sender)
      else if (sender.partial !== null && nowMs - sender.heardMs > PARTIAL_MS) {
        this.#loseMessage(from, sender, 'the rest of a message did not come')
      }
    }
  }
}

function checkSender(from: string): void {
  if (!isNodeId(from)) throw new FrameError(`bad sender ${JSON.stringify(from)}`)
}

function join(partial: Partial): Uint8Array {
  const payload = new Uint8Array(partial.bytes)
  let at = 0
  for (const fragment of partial.fragments) {
    payload.set(fragment, at)
    at += fragment.length
  }
  return payload
}
