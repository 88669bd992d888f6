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
  const lines = before === null ? describeFirstSnapshot(after) : describeDifferences(before, after)
  return lines.map((line) => ({ atMs: after.atMs, ...line }))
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
    ...pairByName(before.coordinators, after.coordinators).flatMap(([old, now]) => presenceChanges(old, now)),
    ...pairByName(before.servers, after.servers).flatMap(([old, now]) => serverChanges(old, now)),
    ...leaderChanges(before.coordinators, after.coordinators),
    ...newDemotions(before.coordinators, after.coordinators),
    ...after.chains.flatMap((now) => {
      const old = before.chains.find(({ chain }) => chain === now.chain)
      return [...chainChanges(old, now, after.servers), ...slotChanges(old, now)]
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
  return after.map((now) => [before.find(({ name }) => name === now.name), now] as const)
}

function presenceChanges(old: NamedProcess | undefined, now: NamedProcess): Line[] {
  if (old === undefined) return now.answers ? [good(`${now.name} answers`)] : []
  if (old.answers === now.answers) return []
  return [now.answers ? good(`${now.name} answers again`) : bad(`${now.name} no longer answers`)]
}

function serverChanges(old: LiveServerStatus | undefined, now: LiveServerStatus): Line[] {
  const lines = presenceChanges(old, now)
  if (old === undefined || !now.answers) return lines
  if (now.incarnation > old.incarnation && old.incarnation > 0)
    lines.push(plain(`${now.name} begins a new incarnation`))
  if (!old.answers) return lines
  if (old.hearsCoordinators && !now.hearsCoordinators)
    lines.push(bad(`${now.name} has lost the coordinators: its strong reads travel down the chain, or wait`))
  if (!old.hearsCoordinators && now.hearsCoordinators)
    lines.push(good(`${now.name} reaches the coordinators`))
  if (old.storage === 'ok' && now.storage !== 'ok')
    lines.push(bad(`the disk of ${now.name} failed: ${now.storage}`))
  return lines
}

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
  const now = leaderOf(after)
  if (old?.name === now?.name && old?.term === now?.term) return []
  if (now === null) return [bad('no coordinator leads: membership cannot change until one is elected')]
  return [good(`${now.name} leads the coordinators now, term ${now.term}`)]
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
  now: LiveChainConfig,
  servers: readonly LiveServerStatus[],
): Line[] {
  const summary = `${now.chain} is now ${formatLiveChainMembers(now)} at epoch ${now.epoch}`
  if (old === undefined) return [plain(summary)]
  if (now.epoch <= old.epoch) return []
  const removed = old.members.filter(({ server }) => !now.members.some((member) => member.server === server))
  const added = now.members.filter(({ server }) => !old.members.some((member) => member.server === server))
  const newlyServing = now.members.filter(
    ({ server, serving }) =>
      serving && old.members.some((member) => member.server === server && !member.serving),
  )
  // Every member is marked as leaving before it is dropped. Only one that still answers has left by itself.
  const stillAnswers = (server: string) =>
    servers.some(({ name, answers, isLate }) => name === server && answers && !isLate)
  const causes = [
    ...removed.map(({ server }) => `${server} ${stillAnswers(server) ? 'has left' : 'was dropped'}`),
    ...(now.joining !== null && now.joining !== old.joining ? [`${now.joining} begins to join`] : []),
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
  const chain = names.length === 0 ? 'nobody' : names.join(', ')
  return joining === null ? chain : `${chain} (${joining} is joining)`
}

const plain = (text: string): Line => ({ kind: 'plain', text })
const good = (text: string): Line => ({ kind: 'good', text })
const bad = (text: string): Line => ({ kind: 'bad', text })
