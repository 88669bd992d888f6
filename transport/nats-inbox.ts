import { FrameError } from '../protocol/frame.ts'
import { isValidNodeId } from '../protocol/ids.ts'
import { newestCommonProtocolVersion, type ProtocolVersionRange } from '../protocol/versions.ts'
import { decodeEnvelope, type Envelope } from './nats-envelope.ts'

/**
 * A sender starts a new stream after a loss or a restart. Its earlier streams are then *retired*. We remember
 * this many of their ids for each sender, so that we can drop their late messages.
 */
const RETIRED_MAX = 8
/** A sender that has been silent for this long is forgotten. */
const FORGET_AFTER_MS = 10 * 60_000
/** A partial message is dropped if its next fragment has not arrived within this time. */
const FRAGMENT_TIMEOUT_MS = 30_000
/** All partial messages together may use this many times `frameBytesMax`, the size of the largest payload. */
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

/** A message of which only some fragments have arrived. */
interface PartialMessage {
  readonly messageNumber: number
  readonly fragments: Uint8Array[]
  bytes: number
}

interface Sender {
  streamId: number
  /** The ids of the sender's retired streams, the oldest first. */
  readonly retired: number[]
  /** The number of the next message that we expect. */
  nextMessageNumber: number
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
      if (newestCommonProtocolVersion(this.#versions, envelope.versions) === null)
        return this.#onIncompatible(envelope)
      const sender = this.#senders.get(envelope.from) ?? this.#addSender(envelope)
      sender.heardMs = nowMs
      if (envelope.index > 0) this.#onLaterFragment(sender, envelope)
      else this.#onFirstFragment(sender, envelope)
    } catch (error) {
      if (!(error instanceof FrameError)) throw error
      this.#events.onProtocolError(error.message)
    }
  }

  #onIncompatible(envelope: Envelope): void {
    checkSender(envelope.from)
    if (envelope.index === 0) this.#events.onIncompatible(envelope)
  }

  #addSender({ from, streamId }: Envelope): Sender {
    checkSender(from)
    // We expect the start of the sender's stream. If we have missed that, `#checkForLoss` reports the gap.
    const sender: Sender = {
      streamId,
      retired: [],
      nextMessageNumber: 0,
      interrupted: false,
      partial: null,
      heardMs: 0,
    }
    this.#senders.set(from, sender)
    this.#events.onUp(from)
    return sender
  }

  #onFirstFragment(sender: Sender, envelope: Envelope): void {
    const { from, streamId, messageNumber } = envelope
    // Drop a late message from a retired stream of this sender, which has since started a new one.
    if (streamId !== sender.streamId && sender.retired.includes(streamId)) return
    // Drop a late or duplicate message of the current stream.
    if (streamId === sender.streamId && messageNumber < sender.nextMessageNumber) return
    if (envelope.bye) {
      this.#forget(from, sender)
      this.#events.onDown(from, 'it has left', true)
      return
    }
    this.#checkForLoss(sender, envelope)
    sender.nextMessageNumber = messageNumber + 1
    if (envelope.count === 1) this.#deliver(from, envelope.fragment)
    else this.#startMessage(sender, envelope)
  }

  /**
   * Checks for a gap before this message, and reports it with `onDown`. If the break was already reported, it
   * calls `onUp` instead. It also drops a partial message, and switches to the sender's new stream, if any.
   */
  #checkForLoss(sender: Sender, { from, streamId, messageNumber }: Envelope): void {
    const isNewStream = streamId !== sender.streamId
    const lost = isNewStream || messageNumber !== sender.nextMessageNumber || sender.partial !== null
    if (sender.partial !== null) this.#dropPartial(sender)
    if (isNewStream) {
      sender.retired.push(sender.streamId)
      if (sender.retired.length > RETIRED_MAX) sender.retired.shift()
      sender.streamId = streamId
    }
    if (sender.interrupted) this.#events.onUp(from)
    else if (lost) this.#events.onDown(from, isNewStream ? 'it restarted' : 'messages were lost', false)
    sender.interrupted = false
  }

  #startMessage(sender: Sender, { from, messageNumber, fragment }: Envelope): void {
    sender.partial = { messageNumber, fragments: [], bytes: 0 }
    this.#addFragment(sender, sender.partial, from, fragment)
  }

  #onLaterFragment(
    sender: Sender,
    { from, streamId, messageNumber, index, count, fragment }: Envelope,
  ): void {
    const partial = sender.partial
    if (
      partial === null ||
      streamId !== sender.streamId ||
      messageNumber !== partial.messageNumber ||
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
   * Drops partial messages that have timed out, and forgets senders that have been silent for a long time.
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
