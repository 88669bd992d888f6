/**
 * Decides what a *stale* backup copies, and from which servers. Such a backup is for a cluster that has lost
 * so many servers that no member can confirm its data. It takes the newest copies on the *survivors*, which
 * are the data servers that still answer.
 */

import { type ChainConfig, lastSlotMoveNumber } from '../../protocol/chain-config.ts'
import {
  ALL_SLOTS,
  intersectRanges,
  mergeRanges,
  type SlotRange,
  subtractRanges,
} from '../../protocol/slots.ts'
import type { DataServerStatus } from '../../protocol/status.ts'

/** The http listener of a data server. */
export interface BackupSource {
  readonly name: string
  readonly host: string
  readonly httpPort: number
}

/**
 * Lists the servers that hold a copy of a chain, members or not. The newest copy comes first, and among equal
 * ones, a copy that is not marked as damaged.
 */
export function listStaleSources(statuses: readonly DataServerStatus[], chain: string): BackupSource[] {
  return statuses
    .flatMap(({ server, address, httpPort, replicas, damage }) => {
      const replica = replicas.find((one) => one.chain === chain)
      if (!replica?.holdsData) return []
      const source = { name: server, host: address?.host ?? '127.0.0.1', httpPort }
      const markCount = damage?.marks.filter((mark) => mark.chain === chain).length ?? 0
      return { source, markCount, epoch: replica.heldEpoch, last: replica.last ?? 0 }
    })
    .sort((a, b) => b.epoch - a.epoch || b.last - a.last || a.markCount - b.markCount)
    .map(({ source }) => source)
}

/**
 * Gives each slot to exactly one chain. The end of a slot move changes two configurations, and the survivors
 * may never learn of one of them. The moved slots then have two owners, or none.
 */
export function assignSlots(
  chains: readonly { readonly chain: string; readonly config: ChainConfig | null }[],
): ReadonlyMap<string, readonly SlotRange[]> {
  const assigned = new Map<string, SlotRange[]>()
  let unassigned = ALL_SLOTS
  const assign = (chain: string, slots: readonly SlotRange[] = []) => {
    assigned.set(chain, mergeRanges([...(assigned.get(chain) ?? []), ...intersectRanges(unassigned, slots)]))
    unassigned = subtractRanges(unassigned, slots)
  }
  const lastMove = (config: ChainConfig | null) => (config === null ? -1 : lastSlotMoveNumber(config))
  const newestFirst = chains.toSorted((a, b) => lastMove(b.config) - lastMove(a.config))
  for (const { chain, config } of newestFirst) assign(chain, config?.slots)
  // A chain gives slots away only after the other chain has copied all their keys.
  for (const { chain, config } of newestFirst) assign(chain, config?.moving?.slots)
  // Any other slot belongs to a chain of which the survivors know too little.
  const oldest = newestFirst.at(-1)
  if (oldest !== undefined) assign(oldest.chain, unassigned)
  return assigned
}
