/** Says what was damaged or repaired, which files were set aside, and when each chain was scrubbed. */
import type { ServerStatus } from '../../client/index.ts'
import { REPLICATION_PROTOCOLS, type ReplicationProtocolTraits } from '../../protocol/replication.ts'
import {
  type DamageStatus,
  type DataServerStatus,
  type FilesSetAside,
  msWithoutScrub,
} from '../../protocol/status.ts'
import { formatBinaryBytes } from '../../runtime/number-text.ts'
import { type ReportedChain, statusesOfAnsweringServers } from '../cluster/cluster-status.ts'
import { DAY_MS } from './cluster-state.ts'

interface ReportedCluster {
  readonly chains: readonly ReportedChain[]
  readonly servers: readonly ServerStatus[]
}

/** A longer time without a scrub is a problem. deploy/prometheus-rules.yaml has the same limit. */
const DAYS_WITHOUT_SCRUB_MAX = 7
const SCRUB_GUIDE = '"Scrubs" in docs/operating/DAMAGED-FILES.md'
const DAMAGE_GUIDE = '"Damaged data" in docs/operating/DAMAGED-FILES.md'

/** Returns one sentence per problem, with its remedy. */
export function describeDamageProblems(cluster: ReportedCluster, wallMs: number): string[] {
  return [
    ...statusesOfAnsweringServers(cluster.servers).flatMap((status) => [
      ...(status.damage?.marks ?? []).map((mark) => describeDamageMark(status, mark, cluster)),
      ...describeDamagedRows(status),
      ...(status.damage?.aside ?? []).map((files) => describeFilesSetAside(status, files)),
    ]),
    ...cluster.chains.flatMap(describeDifferences),
    ...cluster.chains.flatMap((chain) => describeOverdueScrub(chain, cluster.servers, wallMs)),
  ]
}

/** Returns sentences that need no action: the repairs, and the state of the scrubs. */
export function describeRepairsAndScrubs({ chains, servers }: ReportedCluster): string[] {
  const repairs = statusesOfAnsweringServers(servers).flatMap(({ server, damage }) => {
    if (!damage?.lastRepair) return []
    const total = damage.repairs > 1 ? `. It has had ${damage.repairs} repairs since its start` : ''
    return describeRepair(server, damage.lastRepair) + total
  })
  const running = chains.flatMap((reportedChain) => {
    const scrub = scrubsOfMembers(reportedChain)[0]
    if (!scrub?.isRunning) return []
    const progress =
      scrub.share < 1
        ? `${Math.floor(100 * scrub.share)} %`
        : 'all keys have been read once. Other rows follow, and any ranges that a member has missed'
    return `${reportedChain.chain} is being scrubbed: ${progress}`
  })
  return [...repairs, ...running, ...describeLastScrub(chains)]
}

/** Describes a replica that is marked as damaged as a whole, and says whether it will be rebuilt. */
export function describeDamageMark(
  { server, cluster, storage }: DataServerStatus,
  { chain, reason }: DamageStatus['marks'][number],
  { chains, servers }: ReportedCluster,
): string {
  const problem = `${server} has damaged data of ${chain}: ${reason}`
  const replication = cluster?.replication ?? 'craq'
  const traits: ReplicationProtocolTraits = REPLICATION_PROTOCOLS[replication]
  if (!traits.rebuildsDamagedMembers)
    return `${problem}. The replication ${replication} does not repair that: see ${DAMAGE_GUIDE}`
  const { members = [], rows: reports = [] } = chains.find((other) => other.chain === chain) ?? {}
  const hasGoodMember = statusesOfAnsweringServers(servers).some(
    ({ server: other, damage }) =>
      members.some((member) => member.server === other && member.serving) &&
      !damage?.marks.some((mark) => mark.chain === chain),
  )
  if (!hasGoodMember)
    return `${problem}. No good member serves, so it cannot be rebuilt. Do not empty its directory: see ${DAMAGE_GUIDE}`
  if (storage !== 'ok') return `${problem}. Its disk has failed, so replace that server`
  const othersRefuseKeys = reports.some(
    (report) => report.server !== server && report.replica.serving && report.replica.refusedKeys,
  )
  return othersRefuseKeys
    ? `${problem}. It is rebuilt once it is known which values are right for the keys that differ. Do not empty its directory: see ${SCRUB_GUIDE}`
    : `${problem}. It is being rebuilt from another member: check its disk`
}

/** Returns one sentence for each replica with damaged rows, unless the whole replica is marked as damaged. */
export function describeDamagedRows({ server, replicas, damage }: DataServerStatus): string[] {
  return replicas.flatMap(({ chain, damagedRows = 0, lostRows = 0 }) => {
    if (damagedRows === 0 || damage?.marks.some((mark) => mark.chain === chain)) return []
    const problem = `${server} has ${damagedRows} damaged ${damagedRows === 1 ? 'row' : 'rows'} of ${chain}`
    return lostRows === 0
      ? `${problem}. It is being repaired from another member: check its disk`
      : `${problem}. No member has a sound copy of ${lostRows} of them. Its log names the keys: write them again, or see ${DAMAGE_GUIDE}`
  })
}

export const describeRepair = (
  server: string,
  { chain, reason, atWallMs }: NonNullable<DamageStatus['lastRepair']>,
): string =>
  `${server} had damaged data of ${chain}, and was repaired at ${formatUtcTime(atWallMs)}: ${reason}`

/** Describes files that a server has set aside instead of deleting them, and says who removes them. */
function describeFilesSetAside(
  { server, damage, configurations }: DataServerStatus,
  { path, cause, chain, bytes }: FilesSetAside,
): string {
  const where = `aside in ${path} (${formatBinaryBytes(bytes)})`
  if (cause === 'diverged')
    return `${server} keeps writes that ${chain} lacks ${where}: save what you need, and remove that folder`
  const what = cause === 'log' ? 'a damaged log' : `its damaged store of ${chain}`
  // An operator may have deleted the mark, and then no rebuild follows.
  const isMarked = damage?.marks.some((mark) => chain === null || mark.chain === chain)
  if (isMarked) return `${server} keeps ${what} ${where}: it deletes that folder once it is rebuilt`
  // If a chain went on without some acknowledged writes, the damaged log may hold their only copy.
  const next =
    cause === 'log' && configurations.every(({ wentOnAlone }) => wentOnAlone === undefined)
      ? 'it deletes that folder once other servers serve all chains'
      : 'save what you need, and remove that folder'
  return `${server} keeps ${what} ${where}: ${next}`
}

/** Returns one sentence if a scrub has found rows in which the members differ. */
export function describeDifferences(reportedChain: ReportedChain): string[] {
  const { chain, members } = reportedChain
  const {
    differences = [],
    isRunning = false,
    refusedRanges,
    majority,
  } = scrubsOfMembers(reportedChain)[0] ?? {}
  if (differences.length === 0) return []
  const count = differences.length > 1 ? ` in at least ${differences.length} rows` : ''
  const ranges =
    refusedRanges && !majority
      ? '. Too many keys differ to list them all, so whole ranges of keys are refused until a later scrub has compared them'
      : ''
  const problem = `the members of ${chain} differ${count}: ${differences[0]}${ranges}`
  if (majority)
    return [
      `${problem}. The majority ${majority.join(' and ')} serves those keys. The outvoted member is rebuilt when all of them have finished a scrub. If one is gone for good, see ${SCRUB_GUIDE}`,
    ]
  if (isRunning)
    return [
      `${problem}. The running scrub decides at its end which member is damaged. A key that may be wrong is refused meanwhile`,
    ]
  return [
    `${problem}. Nothing shows which is right, so no member is overwritten, and those keys are refused. The log of ${members[0]?.server} names the keys: write them again, or see ${SCRUB_GUIDE}`,
  ]
}

function describeOverdueScrub(
  reportedChain: ReportedChain,
  servers: readonly ServerStatus[],
  wallMs: number,
): string[] {
  const agesMs = reportsOfMembers(reportedChain).map(({ server, replica }) => {
    const uptimeMs = servers.find((other) => other.server === server)?.status?.uptimeMs ?? 0
    return msWithoutScrub(replica, { uptimeMs, wallMs })
  })
  const days = Math.min(...agesMs) / DAY_MS
  if (agesMs.length === 0 || days <= DAYS_WITHOUT_SCRUB_MAX) return []
  return [`no scrub of ${reportedChain.chain} has ended for ${Math.floor(days)} days: run \`catenary scrub\``]
}

/** Describes all chains in one sentence, which names the chain whose last scrub is the oldest. */
function describeLastScrub(chains: readonly ReportedChain[]): string[] {
  const [oldest] = chains
    .filter((reportedChain) => reportsOfMembers(reportedChain).length > 0)
    .map((reportedChain) => ({
      chain: reportedChain.chain,
      atWallMs: Math.max(0, ...scrubsOfMembers(reportedChain).map(({ endedAtWallMs }) => endedAtWallMs)),
    }))
    .sort((a, b) => a.atWallMs - b.atWallMs)
  if (oldest === undefined) return []
  if (oldest.atWallMs === 0) return [`no scrub of ${oldest.chain} has ended yet`]
  const others = chains.length > 1 ? ', and those of the other chains later' : ''
  return [`the last scrub of ${oldest.chain} ended at ${formatUtcTime(oldest.atWallMs)}${others}`]
}

const reportsOfMembers = ({ rows, members }: ReportedChain) =>
  rows.filter(({ server }) => members.some((member) => member.server === server))

/** Returns what each member knows of the chain's scrub, the head first. */
const scrubsOfMembers = (reportedChain: ReportedChain) =>
  reportsOfMembers(reportedChain).flatMap(({ replica }) => replica.scrub ?? [])

const formatUtcTime = (wallMs: number): string => `${new Date(wallMs).toISOString().slice(0, 19)}Z`
