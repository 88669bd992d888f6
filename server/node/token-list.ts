/** The list of valid join tokens. A znode holds each token's record, but not its key. */

import * as v from 'valibot'
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import { parseJsonWithSchema, type SchemaOutput } from '../../protocol/json.ts'
import { nullIfNoNode } from '../../runtime/cluster-session.ts'
import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import { hasExpired, type TokenRecord, tokenRecordSchema } from './token.ts'

/** A token's record, plus the host of the node that has made it. New nodes join through that node. */
export type ListedToken = SchemaOutput<typeof listedSchema>
const listedSchema = v.object({ ...tokenRecordSchema.entries, host: v.string() })

const pathOf = (id: string) => `${CLUSTER_ZNODE_PATHS.tokens}/${id}`

/** Makes a token valid, and deletes the records of those that have expired. The call may be repeated. */
export async function recordToken(client: CoordinatorClient, token: ListedToken): Promise<void> {
  await client.ensurePath(CLUSTER_ZNODE_PATHS.tokens)
  for (const { id } of (await readTokens(client)).filter(hasExpired)) await revokeToken(client, id)
  await client.create(pathOf(token.id), JSON.stringify(token)).catch((error: unknown) => {
    if (!isCoordinatorError(error, 'NODE_EXISTS')) throw error
  })
}

/** Returns the tokens that are valid now, sorted by expiry. */
export const listTokens = async (client: CoordinatorClient): Promise<ListedToken[]> =>
  (await readTokens(client)).filter((token) => !hasExpired(token)).sort((a, b) => a.expires - b.expires)

/** Revokes a token by deleting its znode. Returns false if there is no such token. */
export const revokeToken = async (client: CoordinatorClient, id: string): Promise<boolean> =>
  (await nullIfNoNode(client.delete(pathOf(id)))) !== null

/** Whether a token has its record. The answer takes account of every revocation before the call. */
export async function isTokenRecorded(client: CoordinatorClient, { id }: TokenRecord): Promise<boolean> {
  await client.sync(CLUSTER_ZNODE_PATHS.tokens)
  return (await client.exists(pathOf(id))) !== null
}

/** Reads all recorded tokens, including expired ones. A corrupt record is skipped. */
async function readTokens(client: CoordinatorClient): Promise<ListedToken[]> {
  await client.sync(CLUSTER_ZNODE_PATHS.tokens)
  const ids = (await nullIfNoNode(client.getChildren(CLUSTER_ZNODE_PATHS.tokens))) ?? []
  const znodes = await Promise.all(ids.map((id) => nullIfNoNode(client.getData(pathOf(id)))))
  return znodes.flatMap(
    (znode) => parseJsonWithSchema(listedSchema, new TextDecoder().decode(znode?.data)) ?? [],
  )
}
