/**
 * Finds out which cluster answers at each address that was given to `connect`. An address may have changed
 * hands, and the first server that answers may then be a foreign one.
 */

import { formatAddress } from '../protocol/address.ts'
import type { ClusterMap } from '../protocol/cluster.ts'
import { decodeServerToClientBatch, encodeClientBatch } from '../protocol/codec/client-codec.ts'
import { CodecError } from '../protocol/codec/fields.ts'
import { StoreError } from '../protocol/errors.ts'
import type { Address, Transport, TransportEvents } from '../protocol/transport.ts'
import { nodeTimers } from '../transport/node-timers.ts'
import { awaitUnlessAborted } from './abort.ts'
import { abortedStoreCallError } from './abortable-calls.ts'
import type { Refusals } from './refusals.ts'

/** Once one server has answered, the others get this long. It is what a silent address costs. */
const OTHERS_MS = 1000

/**
 * Asks each address once for its cluster map.
 *
 * @param addresses - by their peer names, `@host:port`.
 * @param options.clusterId - ends the wait as soon as a server of this cluster has sent its chains, and lists
 * all silent addresses as its own. Behind any other address may be a newer generation of the cluster.
 * @param options.refusals - collects the refusals.
 * @returns the maps by `host:port`, without the servers that are down or silent, or that refuse our login.
 */
export async function surveyAddresses(
  addresses: ReadonlyMap<string, Address>,
  open: (events: TransportEvents) => Promise<Transport> | Transport,
  {
    timeoutMs,
    signal,
    clusterId,
    refusals,
  }: {
    readonly timeoutMs: number
    readonly signal?: AbortSignal | undefined
    readonly clusterId?: string | undefined
    readonly refusals?: Refusals | undefined
  },
): Promise<ReadonlyMap<string, ClusterMap>> {
  const maps = new Map<string, ClusterMap>()
  const waiting = new Set(addresses.keys())
  let end = () => {}
  const ended = new Promise<void>((resolve) => {
    end = resolve
  })
  const timers = [nodeTimers.after(timeoutMs, end)]
  const settle = (peer: string) => {
    waiting.delete(peer)
    if (waiting.size === 0) end()
  }
  const onAnswer = (peer: string) => {
    timers.push(nodeTimers.after(OTHERS_MS, end))
    settle(peer)
  }
  const transport = await open({
    onPayload(peer, payload) {
      const map = mapIn(payload)
      if (map !== null) maps.set(peer.slice(1), map)
      onAnswer(peer)
      if (map === null || map.clusterId !== clusterId || map.chains.length === 0) return
      const listed = Object.values(map.addresses).map((address) => `@${formatAddress(address)}`)
      if ([...waiting].every((silent) => listed.includes(silent))) end()
    },
    onRefused(peer, reason, code, isProved = false) {
      refusals?.add(peer, { reason, code, isProved })
      // The refusal of an unknown server must not shorten the time of the others.
      if (isProved) onAnswer(peer)
      else settle(peer)
    },
    onDown: settle,
  })
  try {
    for (const [peer, address] of addresses) {
      transport.setAddress(peer, address)
      transport.send(peer, encodeClientBatch([{ type: 'map-request', call: 1 }]))
    }
    await awaitUnlessAborted(ended, signal, (by) => abortedStoreCallError('connect', by))
    return maps
  } finally {
    for (const timer of timers) timer.cancel()
    await transport.close()
  }
}

function mapIn(payload: Uint8Array): ClusterMap | null {
  try {
    const [message] = decodeServerToClientBatch(payload)
    return message?.type === 'map-reply' ? message.map : null
  } catch (error) {
    if (error instanceof CodecError) return null
    throw error
  }
}

/**
 * Returns the maps of the cluster to use, which is that of `clusterId`, or else the only one. Maps of an older
 * generation are left out.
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
