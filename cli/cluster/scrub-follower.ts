/** Follows an ordered scrub through the statuses of the servers, for `catenary scrub`. */
import type { ServerStatus } from '../../client/index.ts'
import {
  describeDamagedRows,
  describeDamageMark,
  describeDifferences,
  describeRepair,
} from '../health/damage.ts'
import { collectReportedChains, type ReportedChain, statusesOfAnsweringServers } from './cluster-status.ts'

interface ScrubFollowerOptions {
  readonly order: string
  readonly chains: readonly string[]
  /** The statuses from before the order. */
  readonly before: readonly ServerStatus[]
  /** A chain is given up if its scrub makes no progress for this long. */
  readonly stallTimeoutMs: number
}

interface ChainScrub {
  rows: number
  share: number
  /** The sum of the rows and bytes that the replicas have read, and when that number last changed. */
  work: number
  progressAtMs: number | null
  /** The findings of the scrub, apart from damaged members. It is null while the scrub runs. */
  findings: string[] | null
}

const COMPARED_LATER_TEXT = 'it is compared with the members when it returns'

export class ScrubFollower {
  readonly #options: ScrubFollowerOptions
  readonly #scrubsByChain: ReadonlyMap<string, ChainScrub>
  /** The newest sentence about each damaged replica, by server and chain. */
  readonly #damageFindings = new Map<string, string>()
  /** Holds one sentence for each server or replica that was not compared with the members of its chain. */
  readonly #skipped = new Set<string>()

  constructor(options: ScrubFollowerOptions) {
    this.#options = options
    this.#scrubsByChain = new Map(
      options.chains.map((chain) => [
        chain,
        { rows: 0, share: 0, work: 0, progressAtMs: null, findings: null },
      ]),
    )
  }

  onStatuses(servers: readonly ServerStatus[], nowMs: number): void {
    const reported = collectReportedChains(servers)
    this.#noteDamage(servers, reported)
    const configs = statusesOfAnsweringServers(servers).flatMap(({ configurations }) => configurations)
    for (const [name, scrub] of this.#scrubsByChain) {
      if (configs.some(({ chain, removed }) => chain === name && removed)) scrub.findings ??= []
      const reportedChain = reported.find(({ chain }) => chain === name)
      if (scrub.findings === null)
        scrub.findings = this.#follow({ name, scrub, reportedChain }, servers, nowMs)
      if (scrub.findings !== null) scrub.share = 1
    }
  }

  /** Returns null while the chain's scrub runs, and then its findings. */
  #follow(
    {
      name,
      scrub,
      reportedChain,
    }: { name: string; scrub: ChainScrub; reportedChain: ReportedChain | undefined },
    servers: readonly ServerStatus[],
    nowMs: number,
  ): string[] | null {
    const { order, stallTimeoutMs } = this.#options
    const serving =
      reportedChain?.members.filter((member) => member.serving).map(({ server }): string => server) ?? []
    const isDamaged = (member: string) =>
      servers.some(
        ({ server, status }) =>
          server === member && status?.damage?.marks.some(({ chain }) => chain === name),
      )
    const stateAt = (server: string) => {
      const state = reportedChain?.rows.find((row) => row.server === server)?.replica.scrub
      return state?.order === order ? state : null
    }
    const isRunningAt = (server: string) => stateAt(server)?.isRunning !== false

    const members = serving.filter((server) => !isDamaged(server))
    // A replica that is out of its chain checks its own rows.
    const nonMembers = (reportedChain?.rows ?? [])
      .filter(({ server, replica }) => replica.holdsData && !serving.includes(server) && !isDamaged(server))
      .map(({ server }) => server)

    const begun = members.flatMap((server) => stateAt(server) ?? [])
    if (begun.length > 0) {
      scrub.rows = Math.min(...begun.map((state) => state.rows))
      scrub.share = Math.min(...begun.map((state) => state.share))
    }
    let work = nonMembers.reduce((sum, server) => sum + (stateAt(server)?.rows ?? 0), scrub.rows)
    for (const server of [...members, ...nonMembers]) work += stateAt(server)?.deviceBytes ?? 0
    if (work !== scrub.work || scrub.progressAtMs === null) scrub.progressAtMs = nowMs
    scrub.work = work

    const running = members.filter(isRunningAt)
    const hasEnded = reportedChain !== undefined && serving.length > 0 && running.length === 0
    const hasRecentProgress = nowMs - scrub.progressAtMs < stallTimeoutMs
    if (hasRecentProgress && (!hasEnded || nonMembers.some(isRunningAt))) return null

    this.#noteSkippedNonMembers(name, nonMembers, isRunningAt)
    this.#noteSilentServers(servers)
    if (hasEnded) return describeDifferences(reportedChain)
    const where = running.length === 0 ? '' : ` at ${running.join(' and ')}`
    return [`the scrub of ${name} makes no progress${where}, and did not end: see \`catenary health\``]
  }

  #noteSkippedNonMembers(
    name: string,
    nonMembers: readonly string[],
    isRunningAt: (server: string) => boolean,
  ): void {
    for (const server of nonMembers) {
      const what = isRunningAt(server) ? 'was skipped' : 'has checked only its own rows'
      this.#skipped.add(`${server} is out of ${name}, and ${what}: ${COMPARED_LATER_TEXT}`)
    }
  }

  #noteSilentServers(servers: readonly ServerStatus[]): void {
    for (const { server, status } of servers)
      if (status === null)
        this.#skipped.add(`${server} does not answer, and was skipped: ${COMPARED_LATER_TEXT}`)
  }

  #noteDamage(servers: readonly ServerStatus[], chains: readonly ReportedChain[]): void {
    for (const status of statusesOfAnsweringServers(servers)) {
      const { server, damage } = status
      if (damage === undefined) continue
      const before = this.#options.before.find((other) => other.server === server)?.status?.damage
      const { lastRepair, marks } = damage
      if (lastRepair !== null && lastRepair.atWallMs !== before?.lastRepair?.atWallMs)
        this.#damageFindings.set(`${server} ${lastRepair.chain}`, describeRepair(server, lastRepair))
      this.#damageFindings.delete(server)
      const rows = describeDamagedRows(status)
      if (rows.length > 0) this.#damageFindings.set(server, rows.join('. '))
      for (const mark of marks)
        this.#damageFindings.set(
          `${server} ${mark.chain}`,
          describeDamageMark(status, mark, { chains, servers }),
        )
    }
  }

  get isOver(): boolean {
    return [...this.#scrubsByChain.values()].every(({ findings }) => findings !== null)
  }

  /** The share of the scrub that is done, from 0 to 1. Each chain counts the same. */
  get share(): number {
    return [...this.#scrubsByChain.values()].reduce(
      (sum, { share }) => sum + share / this.#scrubsByChain.size,
      0,
    )
  }

  /** The rows that were read. A row counts once, however many members have it. */
  get rows(): number {
    return [...this.#scrubsByChain.values()].reduce((sum, { rows }) => sum + rows, 0)
  }

  get skipped(): string[] {
    return [...this.#skipped]
  }

  /** Returns one sentence for each thing that was found. */
  get findings(): string[] {
    return [
      ...this.#damageFindings.values(),
      ...[...this.#scrubsByChain.values()].flatMap(({ findings }) => findings ?? []),
    ]
  }
}
