/**
 * Opens sessions that only the coordinators of one cluster can serve. The address alone is not enough,
 * because a coordinator of another cluster may have taken it over.
 */

import type { CoordinatorClient, CoordinatorOptions } from '../client/coordinator/api.ts'
import { isCoordinatorError } from '../client/coordinator/errors.ts'
import { createNodePlatform } from '../client/coordinator/node-platform.ts'
import type { SessionPlatform } from '../client/coordinator/platform.ts'
import { openCoordinatorClient } from '../client/coordinator/session-client.ts'
import { formatAddress } from '../protocol/address.ts'
import { CLUSTER_ZNODE_PATHS, clusterIdInZnodeData } from './cluster-znodes.ts'

/**
 * Opens a session with the coordinators. The session checks each coordinator's cluster id before using it.
 *
 * @param refusalOf - returns why the coordinator at `address` must be skipped, or null. `clusterId` is null
 * if the tree has no id, or if we may not read it (`isForbidden`).
 * @param dial - opens the connections. Default: sockets of this thread.
 */
export function openClusterSession(
  options: CoordinatorOptions,
  refusalOf: (clusterId: string | null, address: string, isForbidden: boolean) => string | null,
  dial?: SessionPlatform['dial'],
): CoordinatorClient {
  return openCoordinatorClient(options, {
    ...createNodePlatform(options.tls ?? null),
    ...(dial && { dial }),
    ensembleCheck: {
      path: CLUSTER_ZNODE_PATHS.cluster,
      refusalOf: (data, address, isForbidden) =>
        refusalOf(clusterIdInZnodeData(data), formatAddress(address), isForbidden),
    },
  })
}

/**
 * Returns why a process of the cluster `own` must skip a coordinator whose tree has the id `theirs`, or null.
 */
export function foreignCoordinatorRefusal(own: string | null, theirs: string | null): string | null {
  if (own === null || own === theirs) return null
  return theirs === null
    ? 'it knows no cluster, or has another secret'
    : `it serves another cluster, "${theirs}"`
}

/** Returns the answer to a request, or null if the request fails because its znode does not exist. */
export const nullIfNoNode = <Answer>(request: Promise<Answer>): Promise<Answer | null> =>
  request.catch((error) => {
    if (isCoordinatorError(error, 'NO_NODE')) return null
    throw error
  })
