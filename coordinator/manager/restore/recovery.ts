/**
 * Finds the newest configuration of a chain when the coordinators have lost it and only the data servers know
 * it (docs/internals/failover.md).
 *
 * Let C be the newest configuration that any server reports. It is safe to continue from C if every member of
 * C has reported, and each still remembers the configurations that it has obeyed:
 * 1. Suppose that a later configuration D had acknowledged a write. A write needs every member of D, so each
 *    of them obeyed D, and had stored D on its disk before that write.
 * 2. A server begins to serve in a chain only by a handoff from a member that serves, and both obey the epoch
 *    of that handoff. So the first newcomer after C got its handoff from a member of C, which then remembers
 *    an epoch later than C.
 * 3. All members of C have reported, and none remembers a later epoch. So there was no newcomer, D has only
 *    members of C, and by (1) these would remember D. They do not.
 *
 * The last members of a chain that was down count as members of C, because any of them may restore it.
 * An operator's reset is the only exception to (2): it lets a server serve without a handoff. It is
 * refused while a member is alive.
 */
import { type ChainConfig, lastMembersOf, toServerIds } from '../../../protocol/chain-config.ts'
import type { ClusterOptions } from '../../../protocol/cluster.ts'
import { asEpoch, type ChainId, type ServerId } from '../../../protocol/ids.ts'

/** The report of one data server about its chains. */
export interface ServerChainsReport {
  readonly server: ServerId
  /** The newest configuration of each chain that the server knows. */
  readonly configurations: readonly ChainConfig[]
  /** The chains whose data the server holds, each with the newest epoch that the data has seen. */
  readonly held: ReadonlyMap<ChainId, number>
}

interface RecoveredChains {
  readonly configurations: readonly ChainConfig[]
  /**
   * Warnings that a server which did not answer may know a newer configuration than the recovered one. Empty
   * if the result is certain.
   */
  readonly doubts: readonly string[]
  /** Chains of which no server knows a configuration. */
  readonly unknown: readonly ChainId[]
}

/**
 * If an operator forces a recovery although some servers are unreachable, the chain's epoch jumps by this
 * much. It is then higher than any epoch that those servers have seen. This matters because two
 * configurations of one chain must never have the same epoch. A chain that goes on although its list of
 * last members may be old (set-back.ts) jumps for the same reason.
 */
export const FORCED_RECOVERY_EPOCH_JUMP = 1_000_000

/**
 * Returns the configurations to continue from. This function is pure: the caller decides which servers are
 * asked, and how. A chain with doubts gets a much higher epoch (`FORCED_RECOVERY_EPOCH_JUMP`).
 *
 * @param survivingConfigs - the configurations of a coordinator that was not lost; perhaps old ones.
 */
export function recoverChainConfigs(
  chains: readonly ChainId[],
  reports: readonly ServerChainsReport[],
  survivingConfigs: readonly ChainConfig[] = [],
): RecoveredChains {
  const configurations: ChainConfig[] = []
  const doubts: string[] = []
  const unknown: ChainId[] = []
  for (const chain of chains) {
    const newest = [...survivingConfigs, ...reports.flatMap((one) => one.configurations)]
      .filter((config) => config.chain === chain)
      .reduce<ChainConfig | null>(
        (best, one) => (best !== null && best.epoch >= one.epoch ? best : one),
        null,
      )
    if (newest === null) {
      unknown.push(chain)
      continue
    }
    const chainDoubts = doubtsAbout(newest, reports)
    doubts.push(...chainDoubts)
    const heldEpochs = reports.map(({ held }) => held.get(chain) ?? 0)
    const epochAfterJump = Math.max(newest.epoch, ...heldEpochs) + FORCED_RECOVERY_EPOCH_JUMP
    configurations.push(chainDoubts.length === 0 ? newest : { ...newest, epoch: asEpoch(epochAfterJump) })
  }
  return { configurations, doubts, unknown }
}

/**
 * Raises the chain count in `options` to include every chain that a server knows. The count can be too low
 * even in the servers' own options: if the coordinators were restored from an old backup, the servers have
 * adopted the old options from it.
 */
export function withChainCountCoveringKnownChains(
  options: ClusterOptions,
  reports: readonly ServerChainsReport[],
): ClusterOptions {
  const chainCount = reports
    .flatMap(({ configurations }) => configurations)
    .reduce((count, { chain }) => Math.max(count, chainCountToInclude(chain)), options.chainCount)
  return chainCount === options.chainCount
    ? options
    : { ...options, chainCount, revision: (options.revision ?? 0) + 1 }
}

/** Chain ids count from `c0`, so `c2` needs 3 chains. An id of another form needs none. */
const chainCountToInclude = (chain: ChainId): number => Number(chain.slice(1)) + 1 || 0

function doubtsAbout(newest: ChainConfig, reports: readonly ServerChainsReport[]): string[] {
  const { chain, epoch, members } = newest
  const doubts: string[] = []
  for (const server of new Set([...toServerIds(members), ...lastMembersOf(newest)])) {
    const report = reports.find((one) => one.server === server)
    const remembers =
      report?.held.has(chain) || report?.configurations.some((config) => config.chain === chain)
    if (remembers) continue
    const problem = report === undefined ? 'did not answer' : 'has no record of it'
    doubts.push(
      `${chain}: ${server}, a member in epoch ${epoch}, ${problem}; it may have served alone since, and hold acknowledged writes that nobody else has`,
    )
  }
  for (const { server, held } of reports) {
    const seenEpoch = held.get(chain) ?? 0
    if (seenEpoch > epoch)
      doubts.push(
        `${chain}: the data of ${server} has seen epoch ${seenEpoch}, and the newest configuration that anybody knows is that of epoch ${epoch}`,
      )
  }
  return doubts
}
