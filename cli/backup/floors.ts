/** Makes new fencing tokens and versions greater than those that were given out before a loss of data. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import type { Client } from '../../client/index.ts'
import { changeClusterOptions } from '../../coordinator/manager-process/cluster-znode.ts'
import { type ChainConfig, headOf } from '../../protocol/chain-config.ts'
import type { ClusterOptions } from '../../protocol/cluster.ts'
import { hasFixedMembers } from '../../protocol/replication.ts'
import type { DataServerStatus } from '../../protocol/status.ts'
import { highestFloor } from '../../protocol/version-floor.ts'
import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import { readClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import { printToStderr } from '../output/print.ts'
import { repeatUntilAnswered } from './znode-backup.ts'

const POLL_MS = 100
/** Our coordinators raise the zxid at the leader's next tick. Apache ZooKeeper never does. */
const ZXID_POLLS_MAX = 50
/** A chain that serves usually has its floor at once. After this time, the user is told. */
const HEADS_WAIT_MS = 5000

/** Raises the zxid, and so the fencing tokens of locks, to `floor` (coordinator/process/zxid-floor.ts). */
export async function raiseFencingTokens(client: CoordinatorClient, floor: number): Promise<void> {
  const path = CLUSTER_ZNODE_PATHS.zxidFloor
  await repeatUntilAnswered(async () => {
    if ((await client.exists(path)) === null) await client.create(path, String(floor))
    else await client.setData(path, String(floor))
  })
  for (let polls = 0; polls < ZXID_POLLS_MAX; polls++) {
    await repeatUntilAnswered(() => client.sync(path))
    if (client.session.lastZxid >= floor) return
    await sleep(POLL_MS)
  }
  printToStderr(
    'warning: the coordinators have not raised their zxid, which Apache ZooKeeper cannot do. So fencing tokens may be below those of the old cluster, and fenced writes may be refused. Reset the tokens that your applications have stored',
  )
}

/** Raises the versions of all chains above `floor`. It returns once every head knows of that floor. */
export async function raiseVersions(session: CoordinatorClient, store: Client, floor: number): Promise<void> {
  const options = await repeatUntilAnswered(() =>
    changeClusterOptions(session, (old) => ({ versionFloor: Math.max(highestFloor(old), floor) })),
  )
  const readStatuses = async () => (await store.status()).flatMap(({ status }) => status ?? [])
  const late = await waitForHeads(session, options, readStatuses)
  if (late === null) return
  printToStderr(`waiting until ${late} has raised its versions; \`catenary health\` says why it is late`)
  while ((await waitForHeads(session, options, readStatuses)) !== null);
}

/**
 * Waits some seconds for the heads to learn of the floor of versions in the cluster's options.
 * @returns a chain whose head has not, or null.
 */
export async function waitForHeads(
  session: CoordinatorClient,
  options: ClusterOptions,
  readStatuses: () => Promise<readonly DataServerStatus[]>,
): Promise<string | null> {
  if (hasFixedMembers(options.replication)) return null // the quorum protocols have no floor
  const deadlineMs = performance.now() + HEADS_WAIT_MS
  for (;;) {
    const { chains } = await repeatUntilAnswered(() => readClusterMetadata(session))
    const statuses = await readStatuses()
    const isRaised = (config: ChainConfig) => {
      const head = statuses.find(({ server }) => server === headOf(config)?.server)
      const epoch = head?.replicas.find(({ chain }) => chain === config.chain)?.epoch ?? 0
      return highestFloor(config) >= highestFloor(options) && epoch >= config.epoch
    }
    const late = chains.find(({ config }) => config !== null && !config.removed && !isRaised(config))
    if (late === undefined || performance.now() > deadlineMs) return late?.chain ?? null
    await sleep(POLL_MS)
  }
}
