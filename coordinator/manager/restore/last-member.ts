/**
 * Restores a chain that has lost all its serving members, for example in a power cut
 * (docs/internals/failover.md). No member is removed while the chain is down.
 *
 * Each of the *last members* had every acknowledged write on its disk when it stopped. But the files of one
 * of them may have been cut short, deleted or set back since, and it need not know that. So the manager waits
 * for two of them, and chooses the one with the newer log. The chain serves again when a second member has
 * that log. Only a member that *goes on alone* is trusted by itself. If the list of last members may itself
 * be old (set-back.ts), the manager waits for all of them.
 *
 * The last members of a chain with a *lone member* are that member and its partners. The lone member must be
 * one of the two, because readers may have seen entries that only it has.
 */
import {
  awaitsSecondMember,
  type ChainConfig,
  findMember,
  lastMembersOf,
  protocolVersionOf,
  type ServerIncarnation,
  toServerIds,
} from '../../../protocol/chain-config.ts'
import { goOnAloneAfterMs, type ServerRegistration, type StoredChainData } from '../../../protocol/cluster.ts'
import { asSeq, type LogPosition, NO_EPOCH, type ServerId } from '../../../protocol/ids.ts'
import { rebuildsDamagedMembers } from '../../../protocol/replication.ts'
import { hearingDurations } from '../assess/blame.ts'
import type { AssessedChain, AssessedServer } from '../assess/grades.ts'
import { hasHungDisk, reportsUnreachable } from '../assess/reports.ts'
import { type ChainConfigChange, hasLasted, reportedReplicaState } from '../chain-context.ts'
import { compareTuples } from '../ranking.ts'
import {
  currentReplicaReport,
  formatServerIds,
  isInManagerElectionGracePeriod,
  isMemberAlive,
  longestSessionTimeoutMs,
  wasNeverUsed,
} from '../view.ts'
import { lastMembersBack, whyLastMembersMayBeOld } from './set-back.ts'

/** The last member that is to restore a chain. */
export interface Restorer {
  readonly registration: ServerRegistration
  /**
   * Why its log is good enough:
   * - `compared`: it is the newest of two or more. The chain serves when a second member has it.
   * - `trusted`: it never stopped, no other server was meant to have the chain's writes, or the replication
   *   protocol compares no logs (`rebuildsDamagedMembers` is false).
   * - `alone`: no second last member has returned in time, so it may lack acknowledged writes.
   */
  readonly basis: 'compared' | 'trusted' | 'alone'
  /** Set if the list of last members may be old, and the members that are away have not returned in time. */
  readonly isInDoubt?: true
}

/**
 * Returns the next step that restores a chain, or `wait` if the chain is down and must not change. Null means
 * that there is nothing to restore now, so the usual steps apply.
 */
export function restoreFromLastMembers(chain: AssessedChain): ChainConfigChange | 'wait' | null {
  // Mutant: last-one-dropped
  if (isChainDown(chain)) return restoreDownChain(chain) ?? 'wait'
  return goOnAloneIfDue(chain) ?? replaceHungMembers(chain)
}

const liveServingMembers = ({ members }: AssessedChain): AssessedServer[] =>
  members.filter(({ serving, grade }) => serving && grade !== 'expired')

/**
 * Whether the chain must be restored from its last members. A member that knows of damage cannot stand in for
 * a last member that is away, because that one has the same writes and may be intact. A lone member goes on
 * although it is damaged, because its log has entries that its partners lack. They copy these when they join.
 */
export function isChainDown(chain: AssessedChain): boolean {
  const { config } = chain
  const liveServing = liveServingMembers(chain)
  // Mutant: damaged-member-restores
  const areAllUnfit = liveServing.every((member) => isUnfitToContinue(chain, member))
  const servesAlone = config.lone !== undefined && !awaitsSecondMember(config)
  return (
    liveServing.length === 0 ||
    (areAllUnfit && !servesAlone && lastMembersOf(config).length > liveServing.length)
  )
}

/** Whether a live member is unfit to continue the chain, so that another last member may restore it. */
const isUnfitToContinue = (chain: AssessedChain, member: AssessedServer): boolean =>
  member.grade === 'damaged' ||
  (awaitsSecondMember(chain.config) && reportedReplicaState(chain, member) === 'failed')

/** Lets the best of the last members restore a chain that is down. The others join behind it. */
function restoreDownChain(chain: AssessedChain): ChainConfigChange | null {
  const { config } = chain
  const back = lastMembersBack(chain.view, config)
  const restorer = restorerOfUnusedChain(chain, back) ?? chooseRestorer(chain, back)
  if (restorer === null) return null
  if (isInManagerElectionGracePeriod(chain.view, chain.state) && lastMembersOf(config).length > 1) {
    chain.waiting.push(
      `${config.chain} is down: ${restorer.registration.server} may return once the new manager has looked for the others`,
    )
    return null
  }
  return restoreChainFromMember(chain, restorer)
}

/**
 * Lets a restarted member restore the chain if all live ones are hung or damaged. That is as safe as if their
 * sessions had ended. With a weaker durability than `sync` the chain waits: a power cut may have cost the
 * restarted member writes that the others still have.
 */
// Mutant: restarted-member-waits
function replaceHungMembers(chain: AssessedChain): ChainConfigChange | null {
  const { config, view } = chain
  const live = liveServingMembers(chain)
  const hung = live.filter((member) => hasHungDisk(view, member))
  const mayLoseWrites = view.options.durability !== 'sync' && !awaitsSecondMember(config)
  if (
    mayLoseWrites ||
    hung.length === 0 ||
    live.some((one) => !hung.includes(one) && one.grade !== 'damaged')
  )
    return null
  const back = lastMembersBack(view, config).filter((registration) => !hasHungDisk(view, registration))
  const restorer = back.length === 0 ? null : chooseRestorer(chain, back)
  if (restorer === null) return null
  // If a hung member cannot reach the restorer, the restorer may have died again. It counts as alive once its
  // session has outlasted two session timeouts.
  const mayHaveDied = hung.some((member) =>
    reportsUnreachable(view, member.server, restorer.registration.server),
  )
  const waitMs = hearingDurations(chain).hearingMs + (mayHaveDied ? 2 * longestSessionTimeoutMs(view) : 0)
  if (!hasLasted(chain, restorer.registration, 'replaces', waitMs)) return null
  const change = restoreChainFromMember(chain, restorer)
  const why = 'has a hung disk'
  const demotions = hung.map(({ server }) => ({ server, cause: 'hung' as const, why }))
  return { ...change, demotions, reason: `${formatServerIds(hung)} ${why}: ${change.reason}` }
}

/** Lets the member that has restored a chain go on alone, if no second one has begun to serve in time. */
function goOnAloneIfDue(chain: AssessedChain): ChainConfigChange | null {
  const { config, view } = chain
  const [member] = liveServingMembers(chain)
  if (!awaitsSecondMember(config) || member === undefined || hasHungDisk(view, member)) return null
  if (hasWaitedAlone(chain, member, 'restored'))
    return {
      step: 'go-alone',
      lastMembers: [member.server],
      endsWait: true,
      reason: `${member.server} goes on alone in ${config.chain}: no second member has begun to serve`,
    }
  const obstacle = currentReplicaReport(chain.reports, config, member)?.hasLostRow
    ? ', but a damaged key stops a copy, and can be replaced only when the chain serves'
    : ''
  chain.waiting.push(
    `${config.chain} is down: it waits until a second member has copied the log of ${member.server}${obstacle}; ${describeGoingAlone(chain, member.server)}`,
  )
  return null
}

/** Makes a last member the only one that serves. */
function restoreChainFromMember(
  chain: AssessedChain,
  { registration, basis, isInDoubt }: Restorer,
): ChainConfigChange {
  const { config, view } = chain
  const { server, incarnation } = registration
  const held = registration.holds[config.chain]
  const last = lastMembersOf(config)
  const others = last.filter((other) => other !== server).join(', ')
  const isOtherLiveServer = (who: ServerIncarnation) => who.server !== server && isMemberAlive(view, who)
  const isChainOfOne = last.length === 1 && chain.wanted === 1
  // Only protocols that rebuild damaged members compare two logs after an outage, and so need the list.
  const recordsLastMembers = rebuildsDamagedMembers(view.options.replication) && !isChainOfOne
  const needsSecondMember = basis === 'compared' && chain.wanted > 1
  // Mutant: one-copy-commits
  const lastMembers = needsSecondMember ? last : [server]
  const endsWait = basis === 'alone' || isInDoubt === true
  const arrival = `${server} is back${held === undefined ? '' : ' with its data'}`
  const loss = isInDoubt ? `. Writes that only ${lastMembersAway(chain).join(', ')} held are lost` : ''
  const describeReturn = (): string => {
    if (basis === 'alone')
      return `${arrival} and GOES ON ALONE in ${config.chain}: writes that only ${others} held are lost`
    if (needsSecondMember)
      return `${arrival}, and has the newest log of ${config.chain}; the chain serves when a second member has it${loss}`
    return `${arrival} and serves ${config.chain} again${others === '' ? '' : `; ${others} must rejoin`}`
  }
  return {
    step: 'return',
    members: [
      { server, incarnation, serving: true, leaving: false },
      ...config.members.filter((member) => !member.serving && isOtherLiveServer(member)),
    ],
    joining: config.joining && isOtherLiveServer(config.joining) ? config.joining : null,
    ...(recordsLastMembers && { lastMembers }),
    ...((endsWait || mayLackShownEntries(config, registration, basis)) && { aloneFrom: lastEntryOf(held) }),
    ...(endsWait && { endsWait }),
    ...(isInDoubt && { skipsEpochs: true }),
    reason: describeReturn(),
  }
}

/**
 * Whether a restorer may lack entries that a lone member has committed and shown to readers. Nobody has
 * acknowledged them, but their versions must not be used again. The lone member's own log is complete if it
 * reaches the time in which that member served alone.
 */
// Mutant: partner-reuses-versions
function mayLackShownEntries(
  { chain, lone }: ChainConfig,
  { server, holds }: ServerRegistration,
  basis: Restorer['basis'],
): boolean {
  if (lone === undefined || basis === 'trusted') return false
  return server !== lone.server || lastEntryOf(holds[chain]).epoch < lone.since
}

/** Returns the position of the last entry on a server's disk, or the start of the log if it has no data. */
export const lastEntryOf = (held: StoredChainData | undefined): LogPosition => ({
  epoch: held?.lastEpoch ?? held?.epoch ?? NO_EPOCH,
  seq: asSeq(held?.last ?? 0),
})

const lastMembersAway = ({ config, view }: AssessedChain): ServerId[] =>
  lastMembersOf(config).filter((server) => !view.servers.has(server))

/**
 * Handles a new chain whose first members lost their sessions, and of which none has usable data. The chain was
 * never used, so it can start again from a member without data. A disk that has seen a newer epoch casts doubt
 * on that, because the configuration is old then.
 */
function restorerOfUnusedChain(chain: AssessedChain, back: readonly ServerRegistration[]): Restorer | null {
  const { config, view } = chain
  const registration = back.find(({ holds }) => holds[config.chain] === undefined)
  const beginsAnew =
    wasNeverUsed(view, config) &&
    back.length === lastMembersOf(config).length &&
    back.every((one) => whyNotChosen(chain, one) !== null) &&
    back.every(({ holds }) => (holds[config.chain]?.epoch ?? NO_EPOCH) <= config.epoch)
  return beginsAnew && registration !== undefined ? { registration, basis: 'trusted' } : null
}

/** Chooses among the last members that are back. If none qualifies, adds the reason to `chain.waiting`. */
function chooseRestorer(chain: AssessedChain, back: readonly ServerRegistration[]): Restorer | null {
  const { config, view } = chain
  const candidates = back
    .filter((one) => whyNotChosen(chain, one) === null)
    .sort((a, b) => compareTuples(newestLogFirst(chain, a), newestLogFirst(chain, b)))
  const doubt = whyLastMembersMayBeOld(view, config)
  const survivor = candidates.find((one) => hasNeverStopped(chain, one, back))
  // Mutant: partners-outvote-lone-member
  const lacksLoneMember = config.lone !== undefined && !toServerIds(back).includes(config.lone.server)
  if (survivor !== undefined && doubt === null) return { registration: survivor, basis: 'trusted' }
  const [registration] = candidates
  if (registration === undefined) {
    chain.waiting.push(describeWait(chain, back, undefined))
    return null
  }
  if (lastMembersOf(config).length === 1 || !rebuildsDamagedMembers(view.options.replication))
    return { registration, basis: 'trusted' }
  // An empty or damaged member counts as the second one: if only one disk is bad, the chosen log is intact.
  // A server with an old protocol version does not count, because it may have the only intact log.
  // Mutant: first-back-restores
  const areTwoBack = !lacksLoneMember && back.filter((one) => !hasOldProtocol(chain, one)).length >= 2
  if (areTwoBack && doubt === null) return { registration, basis: 'compared' }
  if (hasWaitedAlone(chain, registration, 'returned'))
    return { registration, basis: areTwoBack ? 'compared' : 'alone', ...(doubt && { isInDoubt: true }) }
  const away = lastMembersAway(chain).join(' and ')
  chain.waiting.push(
    areTwoBack
      ? `${config.chain} is down: it waits for ${away}, because ${doubt}, so the coordinators may have been set back, too; it goes on without ${away} ${describeEndOfWait(chain, registration.server)}`
      : describeWait(chain, back, registration),
  )
  return null
}

/**
 * Returns the sort key that puts the newest log first. The last entry decides, as in Raft (§5.4.1). The
 * length alone is not enough, because an old copy may have many entries that never committed. The epoch in
 * which the server became a member is ignored, because a log that was cut short may still record that epoch.
 */
// Mutant: longest-log-restores
function newestLogFirst({ config }: AssessedChain, { holds }: ServerRegistration): number[] {
  const { epoch, seq } = lastEntryOf(holds[config.chain])
  return [-epoch, -seq]
}

/**
 * Whether a server has served until its coordinator session expired, and has run ever since. It then has
 * every acknowledged write, whatever its disk holds. A machine that was set back together with its memory
 * makes the same claim, so we also check that no other member has a newer log. Comparing only commit points
 * is not enough: the tail may have answered a write whose ack the others never got.
 */
function hasNeverStopped(
  chain: AssessedChain,
  registration: ServerRegistration,
  back: readonly ServerRegistration[],
): boolean {
  const { config } = chain
  const { server, holds } = registration
  const held = holds[config.chain]
  if (held?.servedAs === undefined || awaitsSecondMember(config)) return false
  if (config.lone !== undefined && config.lone.server !== server) return false
  const isBehind = back.some(
    (other) =>
      (other.holds[config.chain]?.commit ?? 0) > held.last ||
      compareTuples(newestLogFirst(chain, other), newestLogFirst(chain, registration)) < 0,
  )
  return held.servedAs === findMember(config, server)?.incarnation && !isBehind
}

/**
 * Whether a server has waited long enough for a second member. The wait begins when this incarnation is first
 * seen in this state. A chain that wants only one member does not wait.
 */
const hasWaitedAlone = (
  chain: AssessedChain,
  who: ServerIncarnation,
  state: 'returned' | 'restored',
): boolean => chain.wanted === 1 || hasLasted(chain, who, state, goOnAloneAfterMs(chain.view.options))

/** Whether a server has an older protocol version than the chain. No other member could follow it then. */
const hasOldProtocol = ({ config }: AssessedChain, registration: ServerRegistration): boolean =>
  protocolVersionOf(registration) < protocolVersionOf(config)

/**
 * Returns why a server's data may not restore the chain, or null if it may. The epoch on its disk may be
 * older than the configuration's, because the server may have died before it saw the newest configurations.
 * But that epoch must not be newer. The text continues the sentence "n1 is back, but ...".
 */
function whyNotChosen(chain: AssessedChain, registration: ServerRegistration): string | null {
  const { config, view } = chain
  if (hasOldProtocol(chain, registration)) return 'with an older version of the protocol: upgrade it'
  const held = registration.holds[config.chain]
  if (!held || held.epoch < 1) return 'without the data'
  if (held.unreadable !== undefined) return `cannot read entry ${held.unreadable} of its log`
  if (held.epoch > config.epoch)
    return `its data has seen epoch ${held.epoch}, newer than the configuration (${config.epoch}): the coordinator has lost changes`
  // A sole last member serves its undamaged keys, because no other server has every acknowledged write.
  const isBestCopy = lastMembersOf(config).length === 1 && !held.mayLackWrites
  if (held.damage !== undefined && !isBestCopy && rebuildsDamagedMembers(view.options.replication))
    return `its data is damaged (${held.damage})`
  return toServerIds(liveServingMembers(chain)).includes(registration.server)
    ? 'cannot serve the chain'
    : null
}

/**
 * Tells operators what a chain that is down waits for.
 *
 * @param best - the last member that could go on alone, if there is one.
 */
function describeWait(
  chain: AssessedChain,
  back: readonly ServerRegistration[],
  best: ServerRegistration | undefined,
): string {
  const { config } = chain
  const last = lastMembersOf(config)
  const away = last.filter((server) => !toServerIds(back).includes(server))
  const awayLone = away.find((server) => server === config.lone?.server)
  const awaited = awayLone ?? (away.length > 0 ? away : last).join(' or ')
  const damaged = back.find(({ holds }) => holds[config.chain]?.damage !== undefined)
  return [
    `${config.chain} is down: it waits for ${awaited} to return with its data`,
    ...back.flatMap((one) => {
      const why = one === best ? null : whyNotChosen(chain, one)
      return why === null ? [] : `${one.server} is back, but ${why}`
    }),
    ...(best === undefined ? [] : [describeGoingAlone(chain, best.server)]),
    ...(best === undefined && damaged
      ? [`${resetCommand(chain, damaged.server)} goes on with what is left`]
      : []),
  ].join('; ')
}

const describeGoingAlone = (chain: AssessedChain, server: ServerId): string =>
  `${server} goes on alone ${describeEndOfWait(chain, server)}`

function describeEndOfWait(chain: AssessedChain, server: ServerId): string {
  const waitMs = goOnAloneAfterMs(chain.view.options)
  const byItself = Number.isFinite(waitMs) ? `after a wait of ${waitMs / 1000} s, or ` : 'only '
  return `${byItself}by ${resetCommand(chain, server)}`
}

const resetCommand = ({ config }: AssessedChain, server: ServerId): string =>
  `\`catenary chain reset ${config.chain} --to ${server}\``
