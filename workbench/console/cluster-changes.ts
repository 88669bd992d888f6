/** Compares two snapshots of a cluster, and describes in words what happened between them. */
import { formatSlotRanges } from '../../protocol/slots.ts'
import type {
  LiveChainConfig,
  LiveClusterSnapshot,
  LiveCoordinatorStatus,
  LiveServerStatus,
  LiveStoryLine,
} from './snapshot.ts'

type Line = Omit<LiveStoryLine, 'atMs'>

/** @param before - the previous snapshot, or null at the first poll. */
export function describeClusterChanges(
  before: LiveClusterSnapshot | null,
  after: LiveClusterSnapshot,
): LiveStoryLine[] {
  return describe(before, after).map((line) => ({ atMs: after.atMs, ...line }))
}

function describe(before: LiveClusterSnapshot | null, after: LiveClusterSnapshot): Line[] {
  if (after.isLoginRefused) return before?.isLoginRefused ? [] : [bad('the cluster refuses the login')]
  return before === null || before.isLoginRefused
    ? describeFirstSnapshot(after)
    : describeDifferences(before, after)
}

function describeFirstSnapshot({ chains, coordinators, servers, unidentified }: LiveClusterSnapshot): Line[] {
  const leader = leaderOf(coordinators)
  return [
    ...chains.map((chain) =>
      plain(`${chain.chain} is ${formatLiveChainMembers(chain)}, epoch ${chain.epoch}`),
    ),
    ...(leader === null ? [] : [plain(`${leader.name} leads the coordinators, term ${leader.term}`)]),
    ...newDemotions([], coordinators),
    ...[...servers, ...coordinators, ...unidentified]
      .filter(({ answers }) => !answers)
      .map(({ name }) => bad(`${name} does not answer`)),
  ]
}

function describeDifferences(before: LiveClusterSnapshot, after: LiveClusterSnapshot): Line[] {
  return [
    ...pairByName(before.coordinators, after.coordinators).flatMap((pair) => presenceChanges(...pair)),
    ...pairByName(before.servers, after.servers).flatMap((pair) => serverChanges(...pair)),
    ...leaderChanges(before.coordinators, after.coordinators),
    ...newDemotions(before.coordinators, after.coordinators),
    ...after.chains.flatMap((current) => {
      const old = before.chains.find(({ chain }) => chain === current.chain)
      return [...chainChanges(old, current, after.servers), ...slotChanges(old, current)]
    }),
    ...before.chains
      .filter((old) => !after.chains.some(({ chain }) => chain === old.chain))
      .map(({ chain }) => plain(`${chain} was removed`)),
  ]
}

interface NamedProcess {
  readonly name: string
  readonly answers: boolean
}

function pairByName<Process extends NamedProcess>(before: readonly Process[], after: readonly Process[]) {
  return after.map((current) => [before.find(({ name }) => name === current.name), current] as const)
}

function presenceChanges(old: NamedProcess | undefined, current: NamedProcess): Line[] {
  if (old === undefined) return current.answers ? [good(`${current.name} answers`)] : []
  if (old.answers === current.answers) return []
  return [current.answers ? good(`${current.name} answers again`) : bad(`${current.name} no longer answers`)]
}

function serverChanges(old: LiveServerStatus | undefined, current: LiveServerStatus): Line[] {
  const lines = presenceChanges(old, current)
  if (old === undefined || !current.answers) return lines
  if (current.incarnation > old.incarnation && old.incarnation > 0)
    lines.push(plain(`${current.name} begins a new incarnation`))
  if (!old.answers) return lines
  if (old.hearsCoordinators && !current.hearsCoordinators)
    lines.push(
      bad(`${current.name} has lost the coordinators: its strong reads travel down the chain, or wait`),
    )
  if (!old.hearsCoordinators && current.hearsCoordinators)
    lines.push(good(`${current.name} reaches the coordinators`))
  if (old.storage === 'ok' && current.storage !== 'ok')
    lines.push(bad(`the disk of ${current.name} failed: ${current.storage}`))
  return lines
}

/** Returns the leader with the highest term, because a deposed leader may still report itself as one. */
const leaderOf = (coordinators: readonly LiveCoordinatorStatus[]): LiveCoordinatorStatus | null =>
  coordinators.reduce<LiveCoordinatorStatus | null>(
    (best, one) =>
      one.answers && one.role === 'leader' && (best === null || one.term > best.term) ? one : best,
    null,
  )

function leaderChanges(
  before: readonly LiveCoordinatorStatus[],
  after: readonly LiveCoordinatorStatus[],
): Line[] {
  const old = leaderOf(before)
  const current = leaderOf(after)
  if (old?.name === current?.name && old?.term === current?.term) return []
  if (current === null) return [bad('no coordinator leads: membership cannot change until one is elected')]
  return [good(`${current.name} leads the coordinators now, term ${current.term}`)]
}

/** Repeats what the manager says about each new demotion, with the numbers that decided it. */
function newDemotions(
  before: readonly LiveCoordinatorStatus[],
  after: readonly LiveCoordinatorStatus[],
): Line[] {
  const reasonsOf = (coordinators: readonly LiveCoordinatorStatus[]) =>
    new Set(coordinators.flatMap(({ manager }) => manager?.demoted ?? []).map(({ reason }) => reason))
  const earlierReasons = reasonsOf(before)
  return [...reasonsOf(after)].filter((reason) => !earlierReasons.has(reason)).map((reason) => bad(reason))
}

function slotChanges(old: LiveChainConfig | undefined, { chain, slots, moving }: LiveChainConfig): Line[] {
  const lines: Line[] = []
  if (formatSlotRanges(old?.slots ?? []) !== formatSlotRanges(slots))
    lines.push(
      good(`${chain} now owns ${slots.length === 0 ? 'no slots' : `slots ${formatSlotRanges(slots)}`}`),
    )
  if (
    moving?.from === chain &&
    JSON.stringify([moving.to, moving.slots]) !== JSON.stringify([old?.moving?.to, old?.moving?.slots])
  )
    lines.push(plain(`slots ${formatSlotRanges(moving.slots)} begin to move from ${chain} to ${moving.to}`))
  return lines
}

function chainChanges(
  old: LiveChainConfig | undefined,
  current: LiveChainConfig,
  servers: readonly LiveServerStatus[],
): Line[] {
  const summary = `${current.chain} is now ${formatLiveChainMembers(current)} at epoch ${current.epoch}`
  if (old === undefined) return [plain(summary)]
  if (current.epoch <= old.epoch) return []
  const removed = old.members.filter(
    ({ server }) => !current.members.some((member) => member.server === server),
  )
  const added = current.members.filter(
    ({ server }) => !old.members.some((member) => member.server === server),
  )
  const newlyServing = current.members.filter(
    ({ server, serving }) =>
      serving && old.members.some((member) => member.server === server && !member.serving),
  )
  // A removed member "has left" if it still answers, and otherwise "was dropped". Its flag `leaving` cannot
  // tell the two apart, because the manager sets it before every removal.
  const stillAnswers = (server: string) =>
    servers.some(({ name, answers, isLate }) => name === server && answers && !isLate)
  const causes = [
    ...removed.map(({ server }) => `${server} ${stillAnswers(server) ? 'has left' : 'was dropped'}`),
    ...(current.joining !== null && current.joining !== old.joining
      ? [`${current.joining} begins to join`]
      : []),
    ...added.map(
      ({ server, serving }) => `${server} ${serving ? 'has joined' : 'is a member, not serving yet'}`,
    ),
    ...newlyServing.map(({ server }) => `${server} got the handoff and serves`),
  ]
  const text = causes.length === 0 ? summary : `${causes.join('; ')}; ${summary}`
  return [removed.length > 0 ? bad(text) : good(text)]
}

export function formatLiveChainMembers({ members, joining }: LiveChainConfig): string {
  const names = members.map(({ server, serving }) => (serving ? server : `${server} (not serving yet)`))
  const list = names.length === 0 ? 'nobody' : names.join(', ')
  return joining === null ? list : `${list} (${joining} is joining)`
}

const plain = (text: string): Line => ({ kind: 'plain', text })
const good = (text: string): Line => ({ kind: 'good', text })
const bad = (text: string): Line => ({ kind: 'bad', text })
