/** Orders scrubs in the simulator, and injects a fault that only a scrub can find. */
import { slotOfStoredKey } from '../../chain/extensions/slots/slot-records.ts'
import { asKey, type ChainId } from '../../protocol/ids.ts'
import { rebuildsDamagedMembers } from '../../protocol/replication.ts'
import type { SimCluster } from './cluster.ts'
import { advanceTimeUntilOrFail } from './finish.ts'
import type { SimDataServer } from './server/sim-data-server.ts'

const SCRUB_WITHIN_S = 180
/** How many scrubs are ordered at most, if the chain's configuration changes during each of them. */
const SCRUBS_MAX = 3
/** The row to change is drawn from this many first rows of the store. */
const CANDIDATE_ROWS_MAX = 1000
const VERSIONS_AGREE_WITHIN_S = 10

/**
 * Orders a scrub as `catenary scrub` does. Waits until it has ended in every chain, and until the members
 * that it has found damaged are rebuilt, if the replication protocol rebuilds members.
 */
export async function scrubAllChains(cluster: SimCluster): Promise<void> {
  // An order is identified by its text, so the time makes it a new one.
  const order = `at ${cluster.scheduler.nowUs}`
  const keepsDamagedMembers = !rebuildsDamagedMembers(cluster.shape.replication)
  const hasEnded = (member: SimDataServer, chain: ChainId) => {
    // A damaged member is done only if nothing will rebuild it.
    if (member.server?.damage.reasonFor(chain)) return keepsDamagedMembers
    const progress = member.hosted(chain)?.store.scrubProgress
    return progress?.order === order && !progress.isRunning
  }
  // If members are rebuilt, wait for only one member to see the end. A rebuilt one may see it much later.
  const isChainDone = (chain: ChainId) =>
    keepsDamagedMembers
      ? cluster.members(chain).every((member) => hasEnded(member, chain))
      : cluster.members(chain).some((member) => hasEnded(member, chain)) &&
        cluster.members(chain).every(({ server }) => server?.damage.reasonFor(chain) === null)
  const setOrderAtRunningServers = (newOrder: string | null) => {
    for (const { server } of cluster.servers) if (server !== null) server.scrubs.order = newOrder
  }
  await advanceTimeUntilOrFail(cluster, 'the scrub ends, and the chains are whole', SCRUB_WITHIN_S, () => {
    // Repeat the order at every poll, so that a server that has restarted gets it, too.
    setOrderAtRunningServers(order)
    return cluster.chains.every(isChainDone) && (keepsDamagedMembers || cluster.isWhole)
  })
  setOrderAtRunningServers(null)
}

/**
 * Deletes one row of one member, or gives it an older version, in a way that no checksum shows. A scrub must
 * then repair that row. Clients could see such a row, so this runs after they have stopped.
 */
export async function checkScrubRepairsRow(cluster: SimCluster): Promise<void> {
  if (cluster.failure !== null || !rebuildsDamagedMembers(cluster.shape.replication)) return
  await advanceTimeUntilOrFail(cluster, 'the chains are whole', SCRUB_WITHIN_S, () => cluster.isWhole)
  const rng = cluster.rng.fork('row for the scrub')
  const chain = rng.pick(cluster.chains)
  const members = cluster.members(chain)
  if (cluster.failure !== null || members.length < 2) return

  const victim = rng.pick(members)
  const rowsWithoutExpiry = (
    victim.hosted(chain)?.store.scan({ prefix: asKey(''), after: null, limit: CANDIDATE_ROWS_MAX }) ?? []
  ).filter(({ key, expiresAtWallMs }) => expiresAtWallMs === 0 && slotOfStoredKey(key) !== null)
  if (rowsWithoutExpiry.length === 0) return
  const { key } = rng.pick(rowsWithoutExpiry)
  const versionAt = (member: SimDataServer) => member.hosted(chain)?.store.get(key)?.version
  const how = rng.chance(0.5) ? 'stale' : 'missing'
  victim.process.note('row', () => `${JSON.stringify(key)} of ${chain} is ${how}`)
  victim.stores.get(chain)?.tamperWithRow(key, how)

  const versions = () => new Set(cluster.members(chain).map(versionAt))
  // While the manager reorders the chain, a scrub may miss the member with the wrong row.
  for (let tries = 0; tries < SCRUBS_MAX; tries++) {
    const epoch = cluster.config(chain)?.epoch
    await scrubAllChains(cluster)
    if (cluster.failure !== null || versions().size === 1 || cluster.config(chain)?.epoch === epoch) break
  }
  const what = `the scrub repairs the ${how} row ${JSON.stringify(key)} of ${chain} at ${victim.name}`
  await advanceTimeUntilOrFail(cluster, what, VERSIONS_AGREE_WITHIN_S, () => versions().size === 1)
}
