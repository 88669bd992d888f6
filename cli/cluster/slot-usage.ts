/** Asks the data servers how much data each slot has, and how many requests it gets. */

import { text } from 'node:stream/consumers'
import { parseJsonOrThrow, type Schema } from '../../protocol/json.ts'
import { rangesHave } from '../../protocol/slots.ts'
import {
  LOAD_SECONDS,
  perSlotSchema,
  type SlotSizes,
  slotSizesSchema,
  zeroForEachSlot,
} from '../../server/status/slot-usage.ts'

import { askServer, sourcesOf } from '../backup/take-backup.ts'
import { httpAccessOf, type Located } from '../target/locate.ts'
import type { ClusterTree } from './cluster-tree.ts'

async function ask<Answer>(
  target: Located,
  server: Parameters<typeof askServer>[0],
  path: string,
  schema: Schema<Answer>,
): Promise<Answer> {
  const answer = await text(await askServer(server, path, httpAccessOf(target)))
  return parseJsonOrThrow(schema, answer, (problem) => new Error(`its answer cannot be read: ${problem}`))
}

/**
 * Returns the size of each slot of a chain. One member reads all of its data for this.
 * @throws if no member answers.
 */
export async function sizesOfChain(target: Located, tree: ClusterTree, chain: string): Promise<SlotSizes> {
  let problem = 'no member of it serves'
  for (const source of sourcesOf(tree, chain)) {
    try {
      return await ask(target, source, `/slot-sizes?chain=${chain}`, slotSizesSchema)
    } catch (error) {
      problem = `${source.name}: ${(error as Error).message.trim()}`
    }
  }
  throw new Error(`the slots of ${chain} cannot be counted: ${problem}`)
}

export async function bytesOfSlots(target: Located, tree: ClusterTree): Promise<number[]> {
  let all = zeroForEachSlot()
  for (const { chain, config } of tree.chains) {
    const { bytes } = await sizesOfChain(target, tree, chain)
    all = all.map((known, slot) => (rangesHave(config?.slots ?? [], slot) ? (bytes[slot] ?? 0) : known))
  }
  return all
}

/**
 * Returns the requests per second of each slot, summed over all servers.
 * @throws if a server does not answer.
 */
export async function loadOfSlots(target: Located, { servers }: ClusterTree): Promise<number[]> {
  const asked = [...servers.values()].map((server) =>
    ask(target, server, '/slot-load', perSlotSchema).catch(({ message }: Error) => {
      throw new Error(`${server.server} does not tell its load: ${message.trim()}`)
    }),
  )
  const counts = await Promise.all(asked)
  return zeroForEachSlot().map(
    (_, slot) => counts.reduce((sum, one) => sum + (one[slot] ?? 0), 0) / LOAD_SECONDS,
  )
}
