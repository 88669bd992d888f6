/**
 * The roster: the znode that lists every node that has ever joined, with its number. Numbers are not used
 * again, so a new node is never taken for a lost one.
 */
import * as v from 'valibot'
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import { type EnsembleConfig, parseEnsembleConfig } from '../../coordinator/znodes/ensemble-rows.ts'
import { ENSEMBLE_CONFIG_PATH } from '../../coordinator/znodes/reconfig.ts'
import {
  parseJsonWithSchema,
  portSchema,
  positiveCountSchema,
  type SchemaOutput,
} from '../../protocol/json.ts'
import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import type { PersistedNodeState } from './node-directory.ts'

export type NodeRoster = SchemaOutput<typeof rosterSchema>
const rosterSchema = v.array(
  v.object({
    number: positiveCountSchema,
    /** The random id of the node's data directory. */
    id: v.string(),
    host: v.string(),
    /** The client port, which tells the nodes of one machine apart. An old record may lack it. */
    port: v.optional(portSchema),
    isRemoved: v.optional(v.boolean()),
    /** Whether the removed node has confirmed that its directory no longer has the secret. */
    hasDeletedSecret: v.optional(v.boolean()),
    /** The id of the node's last move. A directory that does not know it is an outdated copy. */
    moveId: v.optional(v.string()),
  }),
)

export const serverIdForNode = (number: number): string => `n${number}`
/** A node has one name, which both of its processes use. */
export const coordinatorIdForNode = serverIdForNode

/** This directory is an outdated copy: the node has moved to another address, with another copy. */
export class OutdatedCopyError extends Error {}

/** @throws {OutdatedCopyError} */
export function checkIsNewestCopy(
  roster: NodeRoster,
  { id, moveIds }: Pick<PersistedNodeState, 'id' | 'moveIds'>,
): void {
  const existing = roster.find((node) => node.id === id)
  if (existing?.moveId === undefined || moveIds.includes(existing.moveId)) return
  throw new OutdatedCopyError(
    `${serverIdForNode(existing.number)} has moved to ${existing.host}, and this is an outdated copy of its data directory. To add this machine to the cluster, start it with an empty directory`,
  )
}

const decoder = new TextDecoder()

/**
 * Reads the ensemble's configuration and then the roster, both at least as new as the call. A node is in the
 * roster before its coordinator is in the ensemble, so the roster lacks none of the configuration's nodes.
 * `rosterVersion` is the dataVersion of the roster's znode, or null if that does not exist yet.
 */
export async function readEnsembleAndRoster(
  client: CoordinatorClient,
): Promise<{ config: EnsembleConfig; roster: NodeRoster; rosterVersion: number | null }> {
  await client.sync(ENSEMBLE_CONFIG_PATH)
  const config = parseEnsembleConfig(decoder.decode((await client.getData(ENSEMBLE_CONFIG_PATH)).data))
  if (config === null) throw new Error(`${ENSEMBLE_CONFIG_PATH} names no coordinators`)
  if ((await client.exists(CLUSTER_ZNODE_PATHS.nodes)) === null)
    return { config, roster: [], rosterVersion: null }
  const { data, stat } = await client.getData(CLUSTER_ZNODE_PATHS.nodes)
  const roster = parseJsonWithSchema(rosterSchema, decoder.decode(data))
  if (roster === null)
    throw new Error(`${CLUSTER_ZNODE_PATHS.nodes} is damaged: delete it, and restart the nodes one by one`)
  return { config, roster, rosterVersion: stat.version }
}

/**
 * Adds a node to the roster by compare-and-set, unless it is there, and returns its number. The call may be
 * repeated after any failure. A node that has a number keeps it, also in a tree that has lost the roster.
 * The record of a node that has moved gets its new host.
 *
 * @throws {OutdatedCopyError}
 */
export async function addToRoster(
  client: CoordinatorClient,
  { id, host, ports, number: ownNumber, moveIds }: PersistedNodeState,
): Promise<number> {
  const moveId = moveIds.at(-1)
  for (;;) {
    const { config, roster, rosterVersion } = await readEnsembleAndRoster(client)
    checkIsNewestCopy(roster, { id, moveIds })
    const existing = roster.find((node) => node.id === id)
    if (existing !== undefined && existing.moveId === moveId) return existing.number
    // Skip the names of coordinators and servers that were started by their own commands.
    const servers = await client.getChildren(CLUSTER_ZNODE_PATHS.servers)
    const isTaken = (n: number) =>
      config.rows.some((row) => row.number === n) || servers.includes(serverIdForNode(n))
    let next = Math.max(0, ...roster.map((node) => node.number)) + 1
    while (isTaken(next)) next += 1
    const number = existing?.number ?? ownNumber ?? next
    const record = { ...existing, number, id, host, port: ports.port, moveId }
    const data = JSON.stringify(
      existing ? roster.map((node) => (node === existing ? record : node)) : [...roster, record],
    )
    try {
      if (rosterVersion === null) await client.create(CLUSTER_ZNODE_PATHS.nodes, data)
      else await client.setData(CLUSTER_ZNODE_PATHS.nodes, data, rosterVersion)
      return number
    } catch (error) {
      if (!isCoordinatorError(error, 'BAD_VERSION', 'NODE_EXISTS')) throw error
    }
  }
}

/**
 * Marks a node as removed. Its record stays, so that its number is not used again.
 * @param confirmation - given by the removed node itself, once it has deleted the secret.
 */
export async function markRemovedInRoster(
  client: CoordinatorClient,
  number: number,
  confirmation?: { readonly hasDeletedSecret: true },
): Promise<void> {
  for (;;) {
    const { roster, rosterVersion } = await readEnsembleAndRoster(client)
    const marked = roster.map((node) =>
      node.number === number ? { ...node, isRemoved: true, ...confirmation } : node,
    )
    try {
      await client.setData(CLUSTER_ZNODE_PATHS.nodes, JSON.stringify(marked), rosterVersion ?? 0)
      return
    } catch (error) {
      if (!isCoordinatorError(error, 'BAD_VERSION')) throw error
    }
  }
}
