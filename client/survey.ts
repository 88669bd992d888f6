/**
 * Asks each data server for its cluster map. Unlike a client, a survey works when all chains are down, and
 * does not trust the first answer: an address may now belong to a server of another cluster.
 */

import { formatAddress, parseHostPort } from '../protocol/address.ts'
import type { ClientToServerMessage, ServerToClientMessage } from '../protocol/client-messages.ts'
import type { ClusterMap } from '../protocol/cluster.ts'
import { decodeServerToClientBatch, encodeClientBatch } from '../protocol/codec/client-codec.ts'
import { CodecError } from '../protocol/codec/field-reader.ts'
import { StoreError } from '../protocol/errors.ts'
import type { DataServerStatus } from '../protocol/status.ts'
import type { UserTicket } from '../protocol/ticket.ts'
import type { Address, Transport, TransportEvents } from '../protocol/transport.ts'
import { nodeTimers } from '../transport/node-timers.ts'
import { awaitUnlessAborted } from './abort.ts'
import { abortedStoreCallError } from './abortable-calls.ts'
import { describePeer } from './bootstrap-peers.ts'
import { NO_CALL } from './core/events.ts'
import type { Refusal, Refusals } from './refusals.ts'
import { resolveWildcardsInMap } from './wildcard-addresses.ts'

/** The result of a survey for one server. */
export interface SurveyedServer {
  /** `host:port`, or the server's id if the transport needs no addresses. */
  readonly address: string
  /**
   * `down`: the connection has failed, or the server has replied without a map; it is asked again.
   * `refused`: the server rejects our login, or belongs to another cluster.
   */
  state: 'waiting' | 'down' | 'refused' | 'answered'
  /** The reason why the server has not answered. */
  error: string
  /** The server's refusal of the connection, if it has sent one. */
  refusal?: Refusal
  map: ClusterMap | null
  /** The server's status, if it was asked for and has arrived. */
  status: DataServerStatus | null
  /** The user's ticket, if it was asked for. */
  ticket: UserTicket | null
  /** The CA that the server has named with the ticket. */
  ca?: string | undefined
  /** The prefixes of the login's grants, if the server has named them with the ticket. */
  grantedPrefixes?: readonly string[] | undefined
}

export interface SurveyOptions {
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  /** The id of the cluster that the caller is looking for. */
  readonly clusterId?: string | undefined
  /** True: the caller goes on using the transport, and closes it. Default: the survey closes it. */
  readonly leavesTransportOpen?: boolean
  /** True: the process may exit while the survey waits. Default: false. */
  readonly unref?: boolean
}

/** The servers to ask, by the names that the transport uses. The address is null over nats. */
type Peers = ReadonlyMap<string, Address | null>
export type OpenTransport = (events: TransportEvents) => Promise<Transport> | Transport

/** After the first server has sent its map, the survey waits at most this long for the other servers. */
const WAIT_FOR_OTHERS_MS = 1000
/** The addresses that have not answered are asked again this often, because their servers may be starting. */
const RETRY_MS = 2000

/**
 * Asks each address for its cluster map.
 *
 * @param options.clusterId - ends the wait as soon as a map of this cluster has chains, and lists every
 * address that is still silent. An address that the map does not list may belong to a newer generation of the
 * cluster, so the survey waits for it.
 * @param options.refusals - collects the refusals.
 * @returns the maps by `host:port`, without the servers that are down or silent, or that refuse our login.
 */
export async function surveyAddresses(
  peers: Peers,
  open: OpenTransport,
  { refusals, ...options }: SurveyOptions & { readonly refusals?: Refusals | undefined },
): Promise<ReadonlyMap<string, ClusterMap>> {
  const survey = new Survey([], options)
  const retryTimer = nodeTimers.every(RETRY_MS, () => survey.askAgain())
  if (options.unref) retryTimer.unref?.()
  const running = survey.run(peers, open, ({ map, refusal }) => {
    // A refusal shortens the wait only if its server has proved that it belongs to the cluster.
    if (map !== null || refusal?.isProved) survey.endAfter(WAIT_FOR_OTHERS_MS)
    const isWanted = map !== null && map.clusterId === options.clusterId && map.chains.length > 0
    const ownAddresses = isWanted ? Object.values(map.addresses).map(formatAddress) : []
    return survey.all.every(({ state, address }) => state !== 'waiting' || ownAddresses.includes(address))
  })
  await running.finally(() => retryTimer.cancel())
  for (const [peer, { refusal }] of survey.servers) if (refusal !== undefined) refusals?.add(peer, refusal)
  return new Map(survey.all.flatMap(({ address, map }) => (map === null ? [] : [[address, map]])))
}

export const mayStillAnswer = ({ state }: SurveyedServer): boolean => state === 'waiting' || state === 'down'

/** Returns what a message says about its sender. */
type ReadAnswer = (message: ServerToClientMessage, server: SurveyedServer) => Partial<SurveyedServer>

export const readMap: ReadAnswer = (message) =>
  message.type === 'map-reply' ? { state: 'answered', map: message.map } : {}

/** Opens a transport, sends the same requests to each server, and records the answers. */
export class Survey {
  readonly servers = new Map<string, SurveyedServer>()
  readonly #requests: readonly ClientToServerMessage[]
  readonly #options: SurveyOptions
  readonly #read: ReadAnswer
  readonly #timers: { cancel(): void }[] = []
  #transport: Transport | null = null
  #end = () => {}

  /**
   * @param requests - the requests to send ahead of the request for the map.
   * @param read - turns each message into changes of its sender's record.
   */
  constructor(requests: readonly ClientToServerMessage[], options: SurveyOptions, read = readMap) {
    this.#requests = requests
    this.#read = read
    this.#options = options
  }

  get all(): SurveyedServer[] {
    return [...this.servers.values()]
  }

  /**
   * Asks the peers, and waits until the survey is over or has timed out.
   *
   * @param onChange - is called after each update of a server's record. Returns whether the survey is over.
   */
  async run(peers: Peers, open: OpenTransport, onChange: (server: SurveyedServer) => boolean): Promise<void> {
    if (peers.size === 0) return
    const ended = new Promise<void>((resolve) => {
      this.#end = resolve
    })
    const update = (peer: string, changes: (server: SurveyedServer) => Partial<SurveyedServer>) => {
      const server = this.servers.get(peer)
      if (server === undefined || !mayStillAnswer(server)) return
      Object.assign(server, changes(server))
      const isOver = onChange(server)
      if (isOver) this.#end()
    }
    this.#transport = await open({
      onPayload: (peer, payload) => {
        for (const message of messagesIn(payload))
          update(peer, (server) =>
            this.#read(resolveWildcardsInMap(message, parseHostPort(server.address)), server),
          )
        // If the map is the only request, the first payload must bring it. A server that has sent its map is
        // `answered` by now, so `update` ignores this call.
        const asksOnlyForMap = this.#requests.length === 0
        if (asksOnlyForMap) update(peer, () => ({ state: 'down', error: 'it has sent no map' }))
      },
      onRefused: (peer, reason, code, isProved = false) =>
        update(peer, () => ({ state: 'refused', error: reason, refusal: { reason, code, isProved } })),
      onDown: (peer, error) => update(peer, () => ({ state: 'down', error })),
    })
    try {
      this.endAfter(this.#options.timeoutMs)
      for (const [peer, address] of peers) this.add(peer, address)
      await awaitUnlessAborted(ended, this.#options.signal, (signal) =>
        abortedStoreCallError('connect', signal),
      )
    } finally {
      for (const timer of this.#timers) timer.cancel()
      const transport = this.#transport
      this.#transport = null
      if (!this.#options.leavesTransportOpen) await transport.close()
    }
  }

  /** Adds a server to the running survey, and asks it. A known server is ignored. */
  add(peer: string, address: Address | null): void {
    if (this.#transport === null || this.servers.has(peer)) return
    const initial = { state: 'waiting', error: 'no answer', map: null, status: null, ticket: null } as const
    this.servers.set(peer, { address: describePeer(peer), ...initial })
    if (address !== null) this.#transport.setAddress(peer, address)
    this.#ask(peer)
  }

  askAgain(): void {
    for (const [peer, server] of this.servers) if (mayStillAnswer(server)) this.#ask(peer)
  }

  endAfter(ms: number): void {
    if (this.#transport === null) return
    const timer = nodeTimers.after(ms, this.#end)
    if (this.#options.unref) timer.unref?.()
    this.#timers.push(timer)
  }

  /** Each server needs its own copy of the requests, because the transport keeps the buffer. */
  #ask(peer: string): void {
    // A late answer may reach a client that has taken over the connection. With `NO_CALL`, it matches none of
    // that client's requests.
    const batch = encodeClientBatch([...this.#requests, { type: 'map-request', call: NO_CALL }])
    this.#transport?.send(peer, batch)
  }
}

/** Returns no message if the payload cannot be decoded. */
function messagesIn(payload: Uint8Array): readonly ServerToClientMessage[] {
  try {
    return decodeServerToClientBatch(payload)
  } catch (error) {
    if (error instanceof CodecError) return []
    throw error
  }
}

/**
 * Returns the maps of the cluster that `clusterId` names, or else of the only cluster that has answered. Maps
 * of an older generation are left out.
 *
 * @throws {StoreError} `OTHER_CLUSTER`: several clusters have answered, and nothing says which one is meant.
 */
export function mapsOfOneCluster(maps: ReadonlyMap<string, ClusterMap>, clusterId?: string): ClusterMap[] {
  const chosen = [...maps.values()].filter((map) => map.clusterId === (clusterId ?? map.clusterId))
  const newest = Math.max(...chosen.map(({ generation = 0 }) => generation))
  if (new Set(chosen.map((map) => map.clusterId)).size <= 1)
    return chosen.filter(({ generation = 0 }) => generation === newest)
  const found = [...maps].map(([address, map]) => `${address} to "${map.clusterId}"`).sort()
  throw new StoreError(
    'OTHER_CLUSTER',
    `connect: the addresses belong to several clusters (${found.join(', ')}), so none is used. Correct the list, or name the cluster by ?clusterId=`,
  )
}
