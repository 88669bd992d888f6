/**
 * Names the messages of a run, and seeds their delays. Neither depends on the messages of other links or
 * kinds. So if a rule is left out and one message is missing, the others keep their names and their delays.
 */
import type { InFlightMessageView, RandomDrawPurpose } from '../../../sim/kernel/in-flight-message.ts'
import type { Network } from '../../../sim/kernel/network.ts'
import type { Rng } from '../../../sim/kernel/rng.ts'
import type { MessageName } from './action.ts'
import { formatMessageName } from './action-text.ts'
import { MessageDescriber, type MessageDescription } from './message-descriptions.ts'

export interface NamedMessage extends MessageDescription {
  readonly name: MessageName
}

/** At this many descriptions, those of messages that are no longer in flight are deleted. */
const DESCRIPTIONS_MAX = 20_000

export class NamedMessages {
  readonly #network: Network
  readonly #rng: Rng
  readonly #describer = new MessageDescriber()
  readonly #inFlightById = new Map<number, NamedMessage>()
  /** The last ordinal of each link and kind. */
  readonly #ordinals = new Map<string, number>()

  constructor(network: Network, rng: Rng) {
    this.#network = network
    this.#rng = rng
  }

  /** Names and describes a message. The first calls for the messages must be in the order of sending. */
  describe(inFlight: InFlightMessageView): NamedMessage {
    const known = this.#inFlightById.get(inFlight.id)
    if (known !== undefined) return known
    if (this.#inFlightById.size >= DESCRIPTIONS_MAX) this.#forgetLostMessages()
    const description = this.#describer.describe(inFlight)
    // Heartbeats are counted apart, so that a longer wait does not change the name of the next append.
    const kind = description.routine ? `routine ${description.kind}` : description.kind
    const named = { ...description, name: this.#nextName(inFlight.from, inFlight.to, kind) }
    this.#inFlightById.set(inFlight.id, named)
    return named
  }

  forget(id: number): void {
    this.#inFlightById.delete(id)
  }

  findInFlight(name: MessageName): InFlightMessageView | undefined {
    const wanted = formatMessageName(name)
    return this.#network
      .messagesInFlight()
      .find((each) => formatMessageName(this.describe(each).name) === wanted)
  }

  /** Returns a generator that depends only on the run's seed, and on the name of what it is drawn for. */
  rngFor(from: string, to: string, purpose: RandomDrawPurpose): Rng {
    // A message that the visitor has dropped before it could leave is forgotten, but still takes its turn.
    const name =
      typeof purpose === 'number'
        ? (this.#inFlightById.get(purpose)?.name ?? this.#nextName(from, to, 'dropped'))
        : this.#nextName(from, to, `connection ${purpose}`)
    return this.#rng.fork(formatMessageName(name))
  }

  #nextName(from: string, to: string, kind: string): MessageName {
    const key = `${from}>${to} ${kind}`
    const ordinal = (this.#ordinals.get(key) ?? 0) + 1
    this.#ordinals.set(key, ordinal)
    return { from, to, kind, ordinal }
  }

  /** The network does not report the messages that are lost in a crash. */
  #forgetLostMessages(): void {
    const inFlightIds = new Set(this.#network.messagesInFlight().map(({ id }) => id))
    for (const id of this.#inFlightById.keys()) if (!inFlightIds.has(id)) this.forget(id)
  }
}
