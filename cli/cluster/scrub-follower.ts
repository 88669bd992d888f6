/** Follows the progress of the scrub that `catenary scrub` has requested, through the servers' statuses. */
import type { ServerStatus } from '../../client/index.ts'
import type { HostedReplicaStatus } from '../../protocol/status.ts'
import {
  describeDamagedRows,
  describeDamageMark,
  describeDifferences,
  describeRepair,
} from '../health/damage.ts'
import { collectReportedChains, type ReportedChain, statusesOfAnsweringServers } from './cluster-status.ts'

interface ScrubFollowerOptions {
  /** The id of the order to scrub. Replicas report it, which distinguishes this scrub from earlier ones. */
  readonly order: string
  readonly chains: readonly string[]
  /** The statuses from before the order. */
  readonly before: readonly ServerStatus[]
  /** A chain is given up if its scrub makes no progress for this long. */
  readonly stallTimeoutMs: number
}

interface ChainScrub {
  readonly chain: string
  /** The number of rows that the slowest member has read. */
  rows: number
  /** The share of the chain that the slowest member has read, from 0 to 1. */
  share: number
  /** The sum of the rows and bytes that the replicas have read. Only its changes matter: they show progress. */
  work: number
  /** When `work` last changed, or null before the first statuses. */
  progressAtMs: number | null
  /** The findings of the scrub, apart from damaged members. It is null while the scrub runs. */
  findings: string[] | null
}

/** A replica that takes part in a scrub. */
interface Participant {
  readonly server: string
  /** Its progress with our order, or null if it has not begun. */
  readonly state: NonNullable<HostedReplicaStatus['scrub']> | null
  /** The number of differing rows that it has compared again, as the head, for our order. */
  readonly recheckedRows: number
}

interface Participants {
  /** The serving members, which are compared with each other. */
  readonly members: readonly Participant[]
  /** The other replicas that hold data. Each checks only its own rows. */
  readonly nonMembers: readonly Participant[]
}

const COMPARED_LATER_TEXT = 'it is compared with the members when it returns'

export class ScrubFollower {
  readonly #options: ScrubFollowerOptions
  readonly #scrubs: readonly ChainScrub[]
  /** The newest sentence about each kind of damage. Its key comes from `replicaKey` or `damagedRowsKey`. */
  readonly #damageFindings = new Map<string, string>()
  /** Holds one sentence for each server or replica that was not compared with the members of its chain. */
  readonly #skipped = new Set<string>()
  /** The servers that have not even checked their own rows. */
  readonly unreadServers = new Set<string>()

  constructor(options: ScrubFollowerOptions) {
    this.#options = options
    this.#scrubs = options.chains.map((chain) => ({
      chain,
      rows: 0,
      share: 0,
      work: 0,
      progressAtMs: null,
      findings: null,
    }))
  }

  onStatuses(servers: readonly ServerStatus[], nowMs: number): void {
    const reported = collectReportedChains(servers)
    this.#noteDamage(servers, reported)
    const configs = statusesOfAnsweringServers(servers).flatMap(({ configurations }) => configurations)
    for (const scrub of this.#scrubs) {
      const isOver = scrub.findings !== null
      if (isOver) continue
      const isRemoved = configs.some(({ chain, removed }) => chain === scrub.chain && removed)
      const reportedChain = reported.find(({ chain }) => chain === scrub.chain)
      scrub.findings = isRemoved ? [] : this.#follow(scrub, reportedChain, servers, nowMs)
      if (scrub.findings !== null) scrub.share = 1
    }
  }

  /** Returns null while the chain's scrub runs, and then its findings. */
  #follow(
    scrub: ChainScrub,
    reportedChain: ReportedChain | undefined,
    servers: readonly ServerStatus[],
    nowMs: number,
  ): string[] | null {
    const { order, stallTimeoutMs } = this.#options
    const { members, nonMembers } = listParticipants(reportedChain, servers, order)
    recordProgress(scrub, { members, nonMembers }, nowMs)

    const running = members.filter(isUnfinished).map(({ server }) => server)
    const isServed = reportedChain?.members.some(({ serving }) => serving) === true
    const haveMembersFinished = isServed && running.length === 0
    const isStalled = nowMs - (scrub.progressAtMs ?? nowMs) >= stallTimeoutMs
    if (!isStalled && (!haveMembersFinished || nonMembers.some(isUnfinished))) return null

    this.#noteSkippedNonMembers(scrub.chain, nonMembers)
    this.#noteSilentServers(servers)
    if (haveMembersFinished) return describeDifferences(reportedChain)
    const where = running.length === 0 ? '' : ` at ${running.join(' and ')}`
    return [`the scrub of ${scrub.chain} makes no progress${where}, and did not end: see \`catenary health\``]
  }

  #noteSkippedNonMembers(chain: string, nonMembers: readonly Participant[]): void {
    for (const participant of nonMembers) {
      if (isUnfinished(participant)) this.unreadServers.add(participant.server)
      const what = isUnfinished(participant) ? 'was skipped' : 'has checked only its own rows'
      this.#skipped.add(`${participant.server} is out of ${chain}, and ${what}: ${COMPARED_LATER_TEXT}`)
    }
  }

  #noteSilentServers(servers: readonly ServerStatus[]): void {
    for (const { server, status } of servers) {
      if (status !== null) continue
      this.unreadServers.add(server)
      this.#skipped.add(`${server} does not answer, and was skipped: ${COMPARED_LATER_TEXT}`)
    }
  }

  #noteDamage(servers: readonly ServerStatus[], chains: readonly ReportedChain[]): void {
    for (const status of statusesOfAnsweringServers(servers)) {
      const { server, damage } = status
      if (damage === undefined) continue
      const before = this.#options.before.find((other) => other.server === server)?.status?.damage
      const { lastRepair, marks } = damage
      if (lastRepair !== null && lastRepair.atWallMs !== before?.lastRepair?.atWallMs)
        this.#damageFindings.set(replicaKey(server, lastRepair.chain), describeRepair(server, lastRepair))
      this.#damageFindings.delete(damagedRowsKey(server))
      const sentences = describeDamagedRows(status)
      if (sentences.length > 0) this.#damageFindings.set(damagedRowsKey(server), sentences.join('. '))
      for (const mark of marks)
        this.#damageFindings.set(
          replicaKey(server, mark.chain),
          describeDamageMark(status, mark, { chains, servers }),
        )
    }
  }

  get isOver(): boolean {
    return this.#scrubs.every(({ findings }) => findings !== null)
  }

  /** The share of the scrub that is done, from 0 to 1. Each chain counts the same. */
  get share(): number {
    return this.#scrubs.reduce((sum, { share }) => sum + share / this.#scrubs.length, 0)
  }

  /** The number of rows that were read. A row counts once, however many members have it. */
  get rows(): number {
    return this.#scrubs.reduce((sum, { rows }) => sum + rows, 0)
  }

  /** Returns one sentence for each server or replica that was left out of the comparison. */
  get skipped(): string[] {
    return [...this.#skipped]
  }

  /** Returns one sentence for each thing that was found. */
  get findings(): string[] {
    return [...this.#damageFindings.values(), ...this.#scrubs.flatMap(({ findings }) => findings ?? [])]
  }
}

/** Returns the key of the finding about one replica. Its damage and its repair replace each other there. */
const replicaKey = (server: string, chain: string): string => `${server} ${chain}`
/** Returns the key of the finding about a server's damaged rows. */
const damagedRowsKey = (server: string): string => server

const isUnfinished = ({ state }: Participant): boolean => state === null || state.isRunning

/** Lists the replicas that the scrub waits for. A replica that is marked as damaged is not among them. */
function listParticipants(
  reportedChain: ReportedChain | undefined,
  servers: readonly ServerStatus[],
  order: string,
): Participants {
  if (reportedChain === undefined) return { members: [], nonMembers: [] }
  const { chain, members, rows: replicas } = reportedChain
  const damaged = servers
    .filter(({ status }) => status?.damage?.marks.some((mark) => mark.chain === chain))
    .map(({ server }) => server)
  const toParticipant = (server: string): Participant => {
    const { scrub, recheckedRows = 0 } = replicas.find((one) => one.server === server)?.replica ?? {}
    return scrub?.order === order
      ? { server, state: scrub, recheckedRows }
      : { server, state: null, recheckedRows: 0 }
  }
  const serving: string[] = members.filter((member) => member.serving).map(({ server }) => server)
  const others = replicas
    .filter(({ server, replica }) => replica.holdsData && !serving.includes(server))
    .map(({ server }) => server)
  const isUndamaged = (server: string) => !damaged.includes(server)
  return {
    members: serving.filter(isUndamaged).map(toParticipant),
    nonMembers: others.filter(isUndamaged).map(toParticipant),
  }
}

/** Updates `scrub` with what the replicas have read, and notes the time if that has changed. */
function recordProgress(scrub: ChainScrub, { members, nonMembers }: Participants, nowMs: number): void {
  const begun = members.flatMap(({ state }) => state ?? [])
  if (begun.length > 0) {
    scrub.rows = Math.min(...begun.map(({ rows }) => rows))
    scrub.share = Math.min(...begun.map(({ share }) => share))
  }
  let work = scrub.rows
  for (const { state } of nonMembers) work += state?.rows ?? 0
  for (const { state, recheckedRows } of [...members, ...nonMembers])
    work += (state?.deviceBytes ?? 0) + recheckedRows
  if (work !== scrub.work || scrub.progressAtMs === null) scrub.progressAtMs = nowMs
  scrub.work = work
}
