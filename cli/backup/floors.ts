/** Makes new fencing tokens and versions greater than those that were given out before a loss of data. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import type { Client } from '../../client/index.ts'
import { changeClusterOptions } from '../../coordinator/manager-process/cluster-znode.ts'
import { type ChainConfig, headOf } from '../../protocol/chain-config.ts'
import { describeWaitForUpgrade, mayGoBackToRelease05 } from '../../protocol/release-0-5.ts'
import { hasFixedMembers } from '../../protocol/replication.ts'
import { highestFloor } from '../../protocol/version-floor.ts'
import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import { readClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import { printToStderr } from '../output/print.ts'
import { repeatUntilAnswered } from './znode-backup.ts'

const POLL_MS = 100
/** Raising a floor usually takes one or two polls. After this many, the user is told. */
const USUAL_POLLS_MAX = 50

/** Raises the zxid, and so the fencing tokens of locks, to `floor` (coordinator/process/zxid-floor.ts). */
export async function raiseFencingTokens(client: CoordinatorClient, floor: number): Promise<void> {
  const path = CLUSTER_ZNODE_PATHS.zxidFloor
  await repeatUntilAnswered(async () => {
    if ((await client.exists(path)) === null) await client.create(path, String(floor))
    else await client.setData(path, String(floor))
  })
  for (let polls = 0; polls < USUAL_POLLS_MAX; polls++) {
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
  if (mayGoBackToRelease05(options))
    return printToStderr(`warning: ${describeWaitForUpgrade('Raising the versions of keys')}`)
  if (hasFixedMembers(options.replication)) return // the quorum protocols count versions by their own logs
  for (let polls = 1; ; polls++) {
    const { chains } = await repeatUntilAnswered(() => readClusterMetadata(session))
    const statuses = await store.status()
    const isRaised = (config: ChainConfig) => {
      const head = statuses.find(({ server }) => server === headOf(config)?.server)
      const epoch = head?.status?.replicas.find(({ chain }) => chain === config.chain)?.epoch ?? 0
      return highestFloor(config) >= floor && !mayGoBackToRelease05(config) && epoch >= config.epoch
    }
    const late = chains.find(({ config }) => config !== null && !config.removed && !isRaised(config))
    if (late === undefined) return
    if (polls === USUAL_POLLS_MAX)
      printToStderr(
        `waiting until the head of ${late.chain} has raised its versions; \`catenary health\` says why it is late`,
      )
    await sleep(POLL_MS)
  }
}
