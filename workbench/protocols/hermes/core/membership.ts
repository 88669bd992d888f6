/**
 * Follows the manager's configurations, and reports to it. The manager treats the group as a chain: a server
 * is first the joiner, then a member that does not serve, and then one that does. The order of the members
 * means nothing here.
 */
import { newFailure } from '../../../../chain/commands/validation.ts'
import { chainConfigSummary } from '../../../../chain/configuration.ts'
import {
  type ChainConfig,
  findMember,
  memberIndex,
  servingMembers,
} from '../../../../protocol/chain-config.ts'
import type { ReplicaReport } from '../../../../protocol/cluster.ts'
import { answerUpdate } from './coordinator.ts'
import { beginStoreCopy } from './copy.ts'
import { MEMBERS_MAX } from './limits.ts'
import { newPeer, sendProbeToPeers } from './links.ts'
import { restartRoundsInNewEpoch, stalledPeer } from './repair.ts'
import {
  type HermesOutbox,
  type HermesState,
  isCurrentPhaseSyncedToDisk,
  isSelfJoining,
  type PendingUpdate,
  selfMember,
} from './state.ts'

export function onConfig(state: HermesState, config: ChainConfig, out: HermesOutbox): void {
  const before = state.config
  if (config.chain !== state.chain || config.epoch <= (before?.epoch ?? -1)) return
  state.config = config
  updatePhase(state, before, config, out)
  out.note(
    `epoch ${config.epoch}: ${chainConfigSummary(config)}; this replica is ${describeHermesRole(state)}`,
  )
  if (state.phase === 'out') return
  if (state.phase === 'serving') state.registers.setMemberEpoch(config.epoch)
  state.position = memberIndex(config, state.self)
  state.peers = config.members.flatMap(({ server }, i) => (server === state.self ? [] : newPeer(server, i)))
  state.copy.openRequest = null
  restartRoundsInNewEpoch(state)
  sendProbeToPeers(state)
}

function updatePhase(
  state: HermesState,
  before: ChainConfig | null,
  config: ChainConfig,
  out: HermesOutbox,
): void {
  const member = selfMember(state)
  if (member === null) return stopServing(state, 'is no longer a member', out)
  if (config.members.indexOf(member) >= MEMBERS_MAX) {
    out.note(`takes no part, because Hermes has at most ${MEMBERS_MAX} members`)
    stopServing(state, 'is one member too many', out)
  } else if (!member.serving) {
    const isCopying = state.phase === 'copying' || state.phase === 'copied'
    if (isCopying && hasSurvivor(before, config)) return
    stopServing(state, 'joins again', out)
    beginStoreCopy(state)
  } else if (state.phase === 'copied') state.phase = 'serving'
  else if (state.phase !== 'serving') {
    // The member must serve without a finished copy: the group is new, the member returns alone, or an
    // operator's reset has interrupted its copy. After a reset, it serves the part that it has copied.
    stopServing(state, 'ends its copy', out)
    if (!mayServeOwnStore(state, config)) return
    state.phase = 'serving'
    state.registers.setMemberEpoch(config.epoch)
    state.phaseSyncPoint = state.registers.syncPoint
  }
}

/**
 * Whether a member serves in both configurations. If not, all members have failed in between, and one has
 * restarted the group alone. That member has made writes valid that an earlier copy may lack.
 */
// Mutant: hermes-copy-outlives-return
const hasSurvivor = (before: ChainConfig | null, config: ChainConfig): boolean =>
  before !== null &&
  servingMembers(before).some(
    ({ server, incarnation }) => findMember(config, server)?.incarnation === incarnation,
  )

/**
 * Whether this member may serve without a copy: the group is new, or this member returns alone after all have
 * failed. It has synced every write that was answered or read. All that it has is then valid, because nobody
 * else has to acknowledge it. So validity is never stored.
 */
const mayServeOwnStore = ({ registers }: HermesState, config: ChainConfig): boolean =>
  servingMembers(config).length === 1 || registers.syncPoint === 0

/** Stops taking part, and fails all requests. A write fails definitely only if it never had a round. */
export function stopServing(state: HermesState, reason: string, out: HermesOutbox): void {
  const message = `${state.self} ${reason} (${state.chain})`
  const refusal = newFailure('NOT_SERVING', message)
  const indefiniteFailure = newFailure('CONNECTION_LOST', `${message}; the write may have happened`)
  const fail = (update: PendingUpdate) =>
    answerUpdate(state, update, update.aborts > 0 ? indefiniteFailure : refusal, out)
  for (const { answers } of state.rounds.values())
    for (const { update } of answers) answerUpdate(state, update, indefiniteFailure, out)
  for (const { reads, writes, rmws } of state.keys.values()) {
    for (const request of reads) out.reply(request, refusal)
    for (const update of [...writes, ...rmws]) fail(update)
  }
  for (const { request, update } of state.unconfirmed.splice(0))
    if (update === null) out.reply(request, refusal)
    else fail(update)
  state.phase = 'out'
  state.peers = []
  state.copy.openRequest = null
  state.keys.clear()
  state.rounds.clear()
  state.keysWithNewUpdates = []
  state.waitingReads = 0
  restartRoundsInNewEpoch(state) // no rounds or keys are left, so this only empties the queues
}

export function describeHermesRole(state: HermesState): string {
  if (state.phase === 'out') return isSelfJoining(state) ? 'joining' : 'none'
  return state.phase === 'serving' ? 'member' : 'member, not serving yet'
}

/** Sends this member's report to the manager, if it has changed. */
export function sendReportToManager(state: HermesState, out: HermesOutbox): void {
  const { config, lastReport, self, incarnation } = state
  const reportedNow = reportedState(state)
  if (config === null || reportedNow === null) return
  const suspects = stalledPeer(state, out)
  if (
    lastReport?.epoch === config.epoch &&
    lastReport.state === reportedNow &&
    lastReport.suspects === suspects
  )
    return
  state.lastReport = { server: self, incarnation, epoch: config.epoch, state: reportedNow, suspects }
  out.report(state.lastReport)
}

function reportedState(state: HermesState): ReplicaReport['state'] | null {
  // A copy is complete only if all writes reach the joiner meanwhile. So it asks to be a member at once.
  if (isSelfJoining(state)) return 'synced'
  const member = selfMember(state)
  if (member === null) return null
  if (member.leaving)
    return state.updateCount + state.waitingReads + state.unconfirmed.length === 0 ? 'left' : 'member'
  if (state.phase === 'out') return 'failed'
  if (state.phase === 'copied' && isCurrentPhaseSyncedToDisk(state)) return 'serving'
  // A rotation waits until the first member has yielded. Hermes has no head, so that member yields at once.
  return state.config?.yielding && state.position === 0 ? 'yielded' : 'member'
}
