/**
 * Gathers the messages of a turn by receiver, encodes them and sends them. Each receiver gets one body, or
 * several where one would get too long.
 */
import type { ChainMessage } from '../protocol/chain-messages.ts'
import type { ServerMessage } from '../protocol/client-messages.ts'
import { type ChainItem, encodeChainBodies } from '../protocol/codec/chain-codec.ts'
import { encodeServerBodies } from '../protocol/codec/client-codec.ts'
import type { ChainId, ServerId } from '../protocol/ids.ts'
import { chainMessageBytes, serverMessageBytes } from '../protocol/message-bytes.ts'
import { TRANSPORT_LIMITS, type Transport, type TransportGroups } from '../protocol/transport.ts'
import type { Carrier, Traffic } from './ports.ts'

/**
 * A body is closed at about this size. With one more value of the largest size, it is still far below what
 * the transport refuses.
 */
const BODY_BYTES = 4 * 1024 * 1024

/**
 * A client that has this much to read gets no further data. Even with the largest answer on top, its
 * connection stays below the bound at which it is closed and the client would ask for everything again.
 */
const UNREAD_BYTES_MAX = 24 * 1024 * 1024

/** The counts that a carrier keeps. */
export type Sent = Record<Exclude<keyof Traffic, 'syncs'>, number>

interface Pile<Name, Item> {
  readonly to: Name
  items: Item[]
  bytes: number
}

/**
 * Stands in until the server listens: it has no links yet, so what it would send is lost, as on a broken
 * link.
 */
const NO_LINKS: Carrier = {
  toServer: () => {},
  toClient: () => true,
  flush: () => {},
  setAddress: () => {},
  close: () => Promise.resolve(),
}

export class Outgoing {
  /** Takes the bodies. It is replaced once, when the server begins to listen. */
  carrier = NO_LINKS
  readonly #toServers = new Piles<ServerId, ChainItem>()
  readonly #toClients = new Piles<string, ServerMessage>()
  /**
   * Clients for which the carrier took no more in this turn. They are gone, or too slow and about to be cut
   * off.
   */
  readonly #refused = new Set<string>()
  readonly #onBytes: (bytes: number) => void

  /** @param onBytes - hears the size of each message, which is encoded and sent later. */
  constructor(onBytes: (bytes: number) => void = () => {}) {
    this.#onBytes = onBytes
  }

  toServer(to: ServerId, chain: ChainId, message: ChainMessage): void {
    const pile = this.#toServers.add(to, { chain, message })
    const bytes = chainMessageBytes(message)
    this.#onBytes(bytes)
    pile.bytes += bytes
    if (pile.bytes >= BODY_BYTES) this.#sendServer(pile)
  }

  /** Whether to stop working for this client. */
  refuses(client: string): boolean {
    return this.#refused.has(client)
  }

  /** Whether a client has to read before it is given more data. */
  isFull(client: string): boolean {
    const waiting = this.carrier.waitingBytes?.(client) ?? 0
    return waiting + this.#toClients.bytesOf(client) > UNREAD_BYTES_MAX
  }

  toClient(to: string, message: ServerMessage): void {
    if (this.#refused.has(to)) return
    const pile = this.#toClients.add(to, message)
    const bytes = serverMessageBytes(message)
    this.#onBytes(bytes)
    pile.bytes += bytes
    if (pile.bytes >= BODY_BYTES) this.#sendClient(pile)
  }

  /** Sends everything, other servers first. */
  flush(): void {
    for (const pile of this.#toServers.take()) this.#sendServer(pile)
    for (const pile of this.#toClients.take()) this.#sendClient(pile)
    if (this.#refused.size > 0) this.#refused.clear()
    this.carrier.flush()
  }

  forgetClient(client: string): void {
    this.#toClients.forget(client)
  }

  #sendServer(pile: Pile<ServerId, ChainItem>): void {
    if (pile.items.length > 0) this.carrier.toServer(pile.to, pile.items)
    pile.items = []
    pile.bytes = 0
  }

  #sendClient(pile: Pile<string, ServerMessage>): void {
    if (pile.items.length > 0 && !this.carrier.toClient(pile.to, pile.items)) this.#refused.add(pile.to)
    pile.items = []
    pile.bytes = 0
  }
}

/** One pile of messages for each receiver. Receivers without a message cost a turn nothing. */
class Piles<Name, Item> {
  readonly #piles = new Map<Name, Pile<Name, Item>>()
  /** Piles that were begun in this turn. */
  #begun: Pile<Name, Item>[] = []

  add(to: Name, item: Item): Pile<Name, Item> {
    let pile = this.#piles.get(to)
    if (pile === undefined) {
      pile = { to, items: [], bytes: 0 }
      this.#piles.set(to, pile)
    }
    if (pile.bytes === 0) this.#begun.push(pile)
    pile.items.push(item)
    return pile
  }

  bytesOf(to: Name): number {
    return this.#piles.get(to)?.bytes ?? 0
  }

  /**
   * Returns this turn's piles in the order in which they were begun. A pile that was already sent because it
   * was full may be among them, empty or twice.
   */
  take(): readonly Pile<Name, Item>[] {
    const begun = this.#begun
    if (begun.length > 0) this.#begun = []
    return begun
  }

  forget(to: Name): void {
    const pile = this.#piles.get(to)
    if (pile === undefined) return
    pile.items = []
    pile.bytes = 0
    this.#piles.delete(to)
  }
}

/**
 * Makes the carrier of a real server, which encodes its messages and sends them over a transport.
 *
 * @param notSent - hears why the transport did not take a message for another server.
 * @param clusterId - the cluster that other servers must belong to. Default: the messages do not say.
 */
export const carrierOver = (
  transport: Transport,
  sent: Sent,
  notSent: (to: string, reason: string) => void = () => {},
  clusterId = '',
): Carrier => ({
  toServer: (to, items) => {
    sent.messages += items.length
    for (const body of encodeChainBodies(items, clusterId)) {
      sent.bodies++
      sent.bytes += body.length
      if (!transport.send(to, body)) notSent(to, refusalOf(body))
    }
  },
  toClient: (to, messages) => encodeServerBodies(messages).every((body) => transport.send(to, body)),
  ...(transport.groups !== undefined && toGroups(transport.groups, clusterId, sent)),
  waitingBytes: (to) => transport.waitingBytes(to),
  setPaused: (client, isPaused) => transport.setPaused?.(client, isPaused),
  refuse: (client, reason) => transport.refuse?.(client, reason),
  flush: () => transport.flush(),
  setAddress: (server, address) => transport.setAddress(server, address),
  close: () => transport.close(),
})

const refusalOf = ({ length }: Uint8Array): string =>
  length > TRANSPORT_LIMITS.frameBytesMax
    ? `a body has ${length} bytes; the limit is ${TRANSPORT_LIMITS.frameBytesMax}`
    : `its queue has no room for ${length} bytes, or its address is not known`

const toGroups = (
  groups: TransportGroups,
  clusterId: string,
  sent: Sent,
): Pick<Carrier, 'toAll' | 'hearAll'> => ({
  toAll: (chain, message) => {
    const [body] = encodeChainBodies([{ chain, message }], clusterId)
    if (body === undefined || !groups.send(chain, body)) return false
    sent.messages++
    sent.bodies++
    sent.bytes += body.length
    return true
  },
  hearAll: (chain) => groups.join(chain),
})
