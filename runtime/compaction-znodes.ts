/**
 * The znodes through which stores are compacted. All are ephemeral, so a process that dies leaves nothing.
 *
 * - An *order* asks one server to compact its store of one chain. `catenary compact` creates it, and deletes
 *   it at the end or to cancel. The server writes its `CompactionReport` into it.
 * - The *lock* of a chain names the one server that may compact its store of that chain now.
 */
import * as v from 'valibot'
import { asChainId, type ChainId } from '../protocol/ids.ts'
import { countSchema, parseJsonWithSchema, type SchemaOutput } from '../protocol/json.ts'
import { CLUSTER_ZNODE_PATHS } from './cluster-znodes.ts'

export type CompactionReport = SchemaOutput<typeof reportSchema>
const reportSchema = v.variant('state', [
  v.object({ state: v.literal('waiting'), reason: v.string() }),
  v.object({ state: v.literal('copying'), percent: countSchema }),
  v.object({
    state: v.literal('done'),
    beforeBytes: countSchema,
    afterBytes: countSchema,
    tookMs: countSchema,
  }),
  v.object({ state: v.literal('failed'), reason: v.string() }),
])

/** Parses the content of an order. Returns null until the server has answered. */
export const compactionReportFromJson = (json: string): CompactionReport | null =>
  parseJsonWithSchema(reportSchema, json)

export const compactionLockPath = (chain: string) => `${CLUSTER_ZNODE_PATHS.compactionLocks}/${chain}`

/** Returns the path of an order without its sequence number. */
export const compactionOrderPathPrefix = (store: { readonly server: string; readonly chain: string }) =>
  `${CLUSTER_ZNODE_PATHS.compactionOrders}/${store.server}:${store.chain}:`

/** Returns the chain that the order with this name is about, or null if it is not for this server. */
export function chainOfCompactionOrder(name: string, server: string): ChainId | null {
  const [addressee, chain] = name.split(':')
  return addressee === server && chain !== undefined ? asChainId(chain) : null
}
