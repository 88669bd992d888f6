/**
 * Holds back a server with a directory of an older format until the whole cluster can be upgraded. Otherwise:
 * 1. n1 holds only c0, which has strings. It opens its directory, which the earlier build then refuses.
 * 2. n2 holds c1, which has a list. This build refuses its directory.
 * 3. Neither build can serve both chains, so nobody can take the backup that would help.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import { type ChainConfig, isUnused, serversOf, servingMembers } from '../../protocol/chain-config.ts'
import type { ClusterOptions, ServerRegistration } from '../../protocol/cluster.ts'
import { asChainId, type ServerId } from '../../protocol/ids.ts'
import { hasFixedMembers } from '../../protocol/replication.ts'
import { VERSIONS } from '../../protocol/versions.ts'
import {
  chainFromJson,
  clusterOptionsFromJson,
  PATHS,
  registrationFromJson,
  TREE,
} from '../../runtime/cluster-znodes.ts'
import type { Logger } from '../../runtime/logger.ts'

/** A waiting server has an ephemeral znode below `/catenary`, whose name is this prefix and its id. */
const READY = 'upgrading-'
const POLL_MS = 200
const REMINDER_MS = 5000

export interface UpgradeView {
  readonly replication: ClusterOptions['replication']
  readonly chains: readonly ChainConfig[]
  readonly servers: readonly Pick<ServerRegistration, 'server' | 'holds' | 'protocolVersion'>[]
  /** Whether a server has checked its directory, and waits. */
  isReady(server: ServerId): boolean
}

/** Returns what the upgrade waits for. It may begin if that is nothing. */
export function obstaclesIn({ replication, chains, servers, isReady }: UpgradeView): string[] {
  const old = servers.filter(({ protocolVersion = 0 }) => protocolVersion < VERSIONS.oldest)
  if (old.length > 0) return [`stop ${serversOf(old).join(', ')}, where an earlier build still runs`]
  // Any serving member of a chain has all committed writes (see `comeBack`). A quorum's members are never
  // replaced, so it needs all of them.
  const needsAll = hasFixedMembers(replication)
  return chains.flatMap((config) => {
    const { chain } = config
    const members = serversOf(servingMembers(config))
    const hasOpened = (id: ServerId) => servers.some(({ server, holds }) => server === id && chain in holds)
    const missing = members.filter((id) => !isReady(id) && !hasOpened(id))
    const isWhole = needsAll ? missing.length === 0 : missing.length < members.length
    if (isWhole || config.removed || isUnused(config)) return []
    return [`${chain} needs ${missing.join(needsAll ? ' and ' : ' or ')} with this version`]
  })
}

/** Says that this server's directory can be opened, and resolves when that is true for every chain's data. */
export async function awaitWholeCluster(
  client: CoordinatorClient,
  { id, cluster, logger }: { id: string; cluster: ClusterOptions; logger: Logger },
): Promise<void> {
  for (let remindAtMs = performance.now() + REMINDER_MS; ; await sleep(POLL_MS)) {
    const obstacles = await look(client, id, cluster).catch((error: unknown) => {
      if (!isCoordinatorError(error)) throw error
      return [error.message]
    })
    if (obstacles.length === 0) return
    if (performance.now() < remindAtMs) continue
    remindAtMs = performance.now() + REMINDER_MS
    logger.warn(
      `waiting for the rest of the cluster before this directory is upgraded: ${obstacles.join('; ')}. ` +
        'If a server refuses its directory, see "Upgrading" in docs/OPERATIONS.md. Nothing was changed here',
    )
  }
}

async function look(client: CoordinatorClient, id: string, cluster: ClusterOptions): Promise<string[]> {
  const textAt = async (path: string) => Buffer.from((await client.getData(path)).data).toString('utf8')
  const childrenOf = async (path: string) =>
    Promise.all(
      (await client.getChildren(path)).map(async (name) => ({ name, text: await textAt(`${path}/${name}`) })),
    )
  await client.sync(TREE)
  if (clusterOptionsFromJson(await textAt(PATHS.cluster))?.clusterId !== cluster.clusterId)
    return ['the coordinators serve another cluster']
  const names = await client.getChildren(TREE)
  if (!names.includes(READY + id)) await client.create(`${TREE}/${READY}${id}`, null, { ephemeral: true })
  // Read the servers before the chains. Once no earlier build runs, no chain can commit another write.
  const servers = (await childrenOf(PATHS.servers)).flatMap(({ text }) => registrationFromJson(text) ?? [])
  const chains = await childrenOf(PATHS.chains)
  return obstaclesIn({
    replication: cluster.replication,
    chains: chains.flatMap(({ name, text }) => chainFromJson(asChainId(name), text) ?? []),
    servers,
    isReady: (server) => server === id || names.includes(READY + server),
  })
}
