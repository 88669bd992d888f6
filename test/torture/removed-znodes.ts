import {
  chainConfigPath,
  drainOrderPath,
  leaseFencePath,
  leasePath,
  replicaReportsParentPath,
} from '../../runtime/cluster-znodes.ts'
import { readClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import type { NodeDirectory } from '../../server/node/node-directory.ts'
import { readEnsembleAndRoster, serverIdForNode } from '../../server/node/roster.ts'
import { withTemporarySession } from '../../server/node/sessions.ts'
import { sessionOfNode } from '../support/node-session.ts'

/** Counts the znodes that removed nodes and chains leave for ever (docs/internals/storage.md). */
export async function countZnodesOfRemoved(directory: NodeDirectory): Promise<number> {
  const count = await withTemporarySession(sessionOfNode(directory), async (client) => {
    const { roster } = await readEnsembleAndRoster(client)
    const servers = roster.flatMap(({ number, isRemoved }) => (isRemoved ? serverIdForNode(number) : []))
    const { removed: chains } = await readClusterMetadata(client)
    const paths = [
      ...servers.flatMap((server) => [leasePath(server), leaseFencePath(server), drainOrderPath(server)]),
      ...chains.flatMap((chain) => [chainConfigPath(chain), replicaReportsParentPath(chain)]),
    ]
    const found = await Promise.all(paths.map((path) => client.exists(path)))
    return found.filter((stat) => stat !== null).length
  })
  if (count === null) throw new Error('the coordinators have not answered')
  return count
}
