/**
 * Sends the servers all that a mirror of a client sends, over connections of its own, but keeps no keys and has
 * no timers. So it needs a fraction of a client's memory and CPU time.
 */
import { type ConnectOptions, createTransportOpener } from '../../../client/connect.ts'
import { delegatedUntilMs } from '../../../client/core/delegated-reads.ts'
import { DEFAULT_CLIENT_LIMITS } from '../../../client/core/limits.ts'
import type { ClientToServerMessage, ServerToClientMessage } from '../../../protocol/client-messages.ts'
import type { ClusterMap } from '../../../protocol/cluster.ts'
import { decodeServerToClientBatch, encodeClientPayloads } from '../../../protocol/codec/client-codec.ts'
import {
  type ChangefeedCommand,
  type ChangefeedPage,
  STRONG_READ_OPTIONS,
} from '../../../protocol/commands.ts'
import { asChainId, asKey, asMillis, type FeedPosition, type Key } from '../../../protocol/ids.ts'
import type { Address, Transport } from '../../../protocol/transport.ts'

/** What all light mirrors of a process share. */
export interface LightCluster {
  readonly store: ConnectOptions
  readonly prefix: Key
  readonly addresses: Readonly<Record<string, Address>>
  /** The serving members in the newest map, the head first. */
  members: readonly string[]
  epoch: number
}

const CHAIN = asChainId('c0')
const RETRY_PAUSE_MS = 100
const pickOne = (servers: readonly string[]) => servers[Math.floor(Math.random() * servers.length)] ?? ''

export class LightMirror {
  readonly #cluster: LightCluster
  readonly #id = Math.floor(Math.random() * 2 ** 48)
  #transport: Transport | null = null
  #nextCall = 1
  #position: FeedPosition | null = null
  /** The request for the next page. Its call is also its round. */
  #request = { call: 0, server: '', sentAtMs: 0 }
  #delegation: { round: number; server: string; untilMs: number; dirty: readonly Key[] } | null = null
  #paceMs = 0
  #provedAtMs = 0
  #mapAtMs = 0
  /** Called for the answer to a call. */
  readonly #onAnswer = new Map<number, (page: ChangefeedPage | null) => void>()

  constructor(cluster: LightCluster) {
    this.#cluster = cluster
  }

  /** Logs in at every server, as a client does in time, and finds the commit point. */
  async connect(): Promise<void> {
    const { store, addresses, members } = this.#cluster
    this.#transport = await createTransportOpener(store)({
      onPayload: (_from, payload) => {
        for (const message of decodeServerToClientBatch(payload)) this.#onMessage(message)
      },
      borrowsPayloads: true,
      onDown: (server) => this.#onFailure(server),
    })
    for (const [server, address] of Object.entries(addresses)) this.#transport.setAddress(server, address)
    for (const server of members)
      await new Promise<void>((resolve, reject) =>
        this.#probe(server, (page) => {
          if (page === null) return reject(new Error(`${server} has refused a light mirror`))
          this.#position = page.next
          resolve()
        }),
      )
  }

  /** Begins to ask for delegations. */
  open(): void {
    this.#mapAtMs = performance.now() - Math.random() * DEFAULT_CLIENT_LIMITS.mapAgeMaxMs
    this.#provedAtMs = performance.now()
    this.#requestPage(this.#cluster.members[0] ?? '')
  }

  /** Reads a key, and sends what a client's ticks would have sent by now. @returns whether the read was local. */
  get(name: string, nowMs: number): boolean {
    const { members, prefix } = this.#cluster
    const dirty = nowMs < (this.#delegation?.untilMs ?? 0) ? this.#delegation?.dirty : undefined
    const pickReader = () => pickOne(this.#paceMs > 0 ? members.slice(1) : members)
    if (dirty?.length === 0) this.#provedAtMs = nowMs
    if (nowMs - this.#provedAtMs >= Math.max(1000, 2 * this.#paceMs)) {
      this.#provedAtMs = nowMs
      this.#probe(pickReader(), (page) => {
        const isBehind = (page?.next.version ?? 0) > (this.#position?.version ?? 0)
        if (isBehind) this.#sendChanges(pickReader(), { mirror: { id: this.#id, round: 0, returnsBelow: 0 } })
      })
    }
    if (nowMs - this.#mapAtMs > DEFAULT_CLIENT_LIMITS.mapAgeMaxMs) {
      this.#mapAtMs = nowMs
      this.#send(pickOne(members), { type: 'map-request', call: this.#nextCall++ })
    }
    const key = asKey(prefix + name)
    if (dirty !== undefined && !dirty.includes(key)) return true
    const command = { type: 'get', keys: [key] } as const
    this.#send(pickReader(), {
      type: 'read',
      call: this.#nextCall++,
      chain: CHAIN,
      command,
      options: STRONG_READ_OPTIONS,
    })
    return false
  }

  #probe(server: string, onAnswer: (page: ChangefeedPage | null) => void): void {
    this.#onAnswer.set(this.#nextCall, onAnswer)
    this.#sendChanges(server, { after: null, limit: 1 })
  }

  #requestPage(server: string): void {
    const round = this.#nextCall
    this.#request = { call: round, server, sentAtMs: performance.now() }
    const mirror = { id: this.#id, round, returnsBelow: this.#delegation?.round ?? round }
    this.#sendChanges(server, { mirror, waitMs: asMillis(Math.max(500, 2 * this.#paceMs)) })
  }

  #sendChanges(server: string, fields: Partial<ChangefeedCommand>): void {
    const { prefix } = this.#cluster
    const command = {
      type: 'changes',
      prefix,
      after: this.#position,
      limit: 1024,
      waitMs: asMillis(0),
      ...fields,
    } as const
    this.#send(server, { type: 'changes', call: this.#nextCall++, chain: CHAIN, command })
  }

  #send(server: string, message: ClientToServerMessage): void {
    for (const payload of encodeClientPayloads([message], '')) this.#transport?.send(server, payload)
  }

  #onMessage(message: ServerToClientMessage): void {
    const page = message.type === 'changes-reply' ? message.result : null
    if ('map' in message && message.map !== null) this.#onMap(message.map)
    if (page === null && message.type !== 'failed') return
    this.#onAnswer.get(message.call)?.(page)
    this.#onAnswer.delete(message.call)
    if (message.call !== this.#request.call) return
    if (page === null) this.#onFailure(this.#request.server)
    else this.#onPage(page)
  }

  #onMap({ chains: [config] }: ClusterMap): void {
    if (config === undefined || config.epoch <= this.#cluster.epoch) return
    this.#cluster.epoch = config.epoch
    this.#cluster.members = config.members.flatMap(({ server, serving }) => (serving ? server : []))
  }

  #onPage({ next, mirror, paceMs = 0 }: ChangefeedPage): void {
    const { call: round, server, sentAtMs } = this.#request
    const old = this.#delegation
    const granted = mirror?.delegation
    if (old !== null && (granted === undefined || old.server !== server))
      this.#send(old.server, { type: 'returned', call: old.round, chain: CHAIN, key: this.#cluster.prefix })
    this.#delegation = granted
      ? { round, server, untilMs: delegatedUntilMs(sentAtMs, granted.ms), dirty: granted.dirty }
      : null
    this.#position = next
    this.#paceMs = paceMs
    this.#requestPage(this.#cluster.members[0] ?? '')
  }

  /** Follows another replica if the server that has the waiting request has failed. */
  #onFailure(server: string): void {
    if (server !== this.#request.server) return
    this.#request = { call: 0, server: '', sentAtMs: 0 }
    setTimeout(() => {
      const other = pickOne(this.#cluster.members.filter((member) => member !== server))
      this.#send(other, { type: 'map-request', call: this.#nextCall++ })
      this.#requestPage(other)
    }, RETRY_PAUSE_MS)
  }
}
