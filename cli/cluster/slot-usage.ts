/** Asks the data servers how much data each slot has, and how many requests it gets. */

import { text } from 'node:stream/consumers'
import { parseJsonOrThrow, type Schema } from '../../protocol/json.ts'
import { rangesContainSlot } from '../../protocol/slots.ts'
import {
  countPerSlotSchema,
  LOAD_SAMPLE_SECONDS,
  type SlotSizes,
  slotSizesSchema,
  zeroForEachSlot,
} from '../../server/data/status/slot-usage.ts'
import type { ClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import { httpRequestToDataServer, listBackupSourceServers } from '../backup/take-backup.ts'
import { type DiscoveredClusterTarget, toHttpCredentials } from '../connection/discover-cluster.ts'

async function fetchJson<Answer>(
  target: DiscoveredClusterTarget,
  server: Parameters<typeof httpRequestToDataServer>[0],
  path: string,
  schema: Schema<Answer>,
): Promise<Answer> {
  const answer = await text(await httpRequestToDataServer(server, path, toHttpCredentials(target)))
  return parseJsonOrThrow(schema, answer, (problem) => new Error(`its answer cannot be read: ${problem}`))
}

/**
 * Returns the size of each slot of a chain. One member reads all of its data for this.
 * @throws if no member answers.
 */
export async function fetchChainSlotSizes(
  target: DiscoveredClusterTarget,
  metadata: ClusterMetadata,
  chain: string,
): Promise<SlotSizes> {
  let problem = 'none of its members is serving'
  for (const source of listBackupSourceServers(metadata, chain)) {
    try {
      return await fetchJson(target, source, `/slot-sizes?chain=${chain}`, slotSizesSchema)
    } catch (error) {
      problem = `${source.name}: ${(error as Error).message.trim()}`
    }
  }
  throw new Error(`the slots of ${chain} cannot be counted: ${problem}`)
}

export async function fetchBytesPerSlot(
  target: DiscoveredClusterTarget,
  metadata: ClusterMetadata,
): Promise<number[]> {
  let bytesPerSlot = zeroForEachSlot()
  for (const { chain, config } of metadata.chains) {
    const { bytes } = await fetchChainSlotSizes(target, metadata, chain)
    bytesPerSlot = bytesPerSlot.map((known, slot) =>
      rangesContainSlot(config?.slots ?? [], slot) ? (bytes[slot] ?? 0) : known,
    )
  }
  return bytesPerSlot
}

/**
 * Returns the requests per second of each slot, summed over all servers.
 * @throws if a server does not answer.
 */
export async function fetchRequestRatePerSlot(
  target: DiscoveredClusterTarget,
  { servers }: ClusterMetadata,
): Promise<number[]> {
  const requests = [...servers.values()].map((server) =>
    fetchJson(target, server, '/slot-load', countPerSlotSchema).catch(({ message }: Error) => {
      throw new Error(`${server.server} did not report its load: ${message.trim()}`)
    }),
  )
  const counts = await Promise.all(requests)
  return zeroForEachSlot().map(
    (_, slot) => counts.reduce((sum, one) => sum + (one[slot] ?? 0), 0) / LOAD_SAMPLE_SECONDS,
  )
}
