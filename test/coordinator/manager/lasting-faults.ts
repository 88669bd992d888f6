/** A cluster whose servers have lasting conditions, report them truly, and obey the real planner at once. */
import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import { newPlannerState } from '../../../coordinator/manager/planner-state.ts'
import { canManagerSleep } from '../../../coordinator/manager/planner-timers.ts'
import type { LeaseFenceView, ManagerClusterView } from '../../../coordinator/manager/view.ts'
import {
  type ChainConfig,
  type Member,
  type ServerIncarnation,
  toServerIds,
} from '../../../protocol/chain-config.ts'
import type { ReplicaReport, ServerRegistration } from '../../../protocol/cluster.ts'
import { asChainId, asMillis, type ServerId } from '../../../protocol/ids.ts'
import type { TrueCluster } from '../../../workbench/sim/rules/best-chain.ts'
import { config, formatMembers, health, report, server, view } from './sketch.ts'

/** A server that is `isolated` reaches only the coordinators. */
export const CONDITIONS = ['dead', 'hung', 'isolated', 'slow', 'full', 'damaged', 'clock', 'drain'] as const

export type LastingFault =
  | { readonly server: string; readonly condition: (typeof CONDITIONS)[number] }
  | { readonly cut: readonly [string, string] }

export interface Layout {
  /** The members of each chain, such as `n1 n2 n3`. */
  readonly chains: readonly string[]
  readonly servers: number
  /** The site of each server, as one letter. The placement is that of the first chain. */
  readonly sites?: string
  /** The data that some servers outside the chains have on their disks. The others have nothing. */
  readonly oldCopies?: Readonly<Record<string, OldCopy>>
}

export interface OldCopy {
  /** The share of a chain's data that the copy truly lacks. */
  readonly lacks: number
  /** False if it is an interrupted snapshot. */
  readonly isWhole: boolean
}

const GB = 2 ** 30
const ENTRIES = 1_000_000
const ROUND_MS = 500
/** The manager is at rest if it has changed nothing for this long. A first probation is shorter. */
const QUIET_MS = 16_000
const SETTLE_MS_MAX = 200_000

export class LastingFaultCluster {
  readonly log: string[] = []
  /** While this is set, no joiner catches up. */
  areCopiesPaused = false
  #configs: ChainConfig[]
  #faults: readonly LastingFault[] = []
  /** The copies that exist, and those of them that are damaged. An element is `chain/server`. */
  #copies: Set<string>
  #damaged = new Set<string>()
  #fences = new Map<ServerId, LeaseFenceView>()
  #state = newPlannerState()
  #nowMs = 100_000
  readonly #layout: Layout
  readonly #names: readonly string[]

  constructor(layout: Layout) {
    this.#layout = layout
    this.#names = Array.from({ length: layout.servers }, (_, i) => `n${i + 1}`)
    this.#configs = layout.chains.map((members, i) => ({
      ...config(1, members),
      chain: asChainId(`c${i}`),
      slots: [[i, i]],
    }))
    this.#copies = new Set(
      this.#configs.flatMap(({ chain, members }) => members.map((one) => `${chain}/${one.server}`)),
    )
  }

  /** Returns an independent cluster in the same state, with further faults. */
  with(...faults: LastingFault[]): LastingFaultCluster {
    const next = new LastingFaultCluster(this.#layout)
    next.log.push(...this.log, `faults: ${JSON.stringify(faults)}`)
    next.#configs = [...this.#configs]
    next.#faults = [...this.#faults, ...faults]
    next.#copies = new Set(this.#copies)
    next.#damaged = new Set(this.#damaged)
    next.#fences = new Map(this.#fences)
    next.#state = structuredClone(this.#state)
    next.#nowMs = this.#nowMs
    for (const fault of faults)
      if ('server' in fault && fault.condition === 'damaged')
        for (const copy of next.#copies) if (copy.endsWith(`/${fault.server}`)) next.#damaged.add(copy)
    return next
  }

  /** Starts a server that was dead. Its other faults last. */
  revive(name: string): void {
    this.log.push(`${name} returns`)
    this.#faults = this.#faults.filter(
      (one) => !('server' in one && one.server === name && one.condition === 'dead'),
    )
  }

  /** Returns the share of a chain's data that a server would have to copy. */
  lacks(config: ChainConfig, name: string): number {
    if (this.isDamaged(config, name)) return 1
    return this.#copies.has(`${config.chain}/${name}`) ? 0 : (this.#layout.oldCopies?.[name]?.lacks ?? 1)
  }

  get configs(): readonly ChainConfig[] {
    return this.#configs
  }

  /** Two clusters with the same signature react alike to the next fault. */
  get signature(): string {
    const probations = [...this.#state.probations].map(([key, { record }]) =>
      [key, record.cause, record.lengthMs, record.isOver].join(),
    )
    const faults = this.#faults.map((fault) => JSON.stringify(fault))
    return JSON.stringify([
      this.#configs.map(formatMembers),
      ...[faults, probations, [...this.#copies], [...this.#damaged]].map((list) => list.toSorted()),
    ])
  }

  isDamaged = ({ chain }: ChainConfig, name: string): boolean => this.#damaged.has(`${chain}/${name}`)

  /** Returns the faults as the search for the best chain needs them. */
  truthOf({ chain }: ChainConfig): TrueCluster {
    const working = this.#names.filter((name) => !this.#has(name, 'dead') && !this.#has(name, 'hung'))
    return {
      working: working.map((name) => ({
        name,
        isFull: this.#has(name, 'full'),
        // An idle spare may be quick only for lack of load, so nothing shows that an only member is slow.
        isSlow: this.#has(name, 'slow') && this.#desiredLayout.wanted > 1,
        isDrained: this.#has(name, 'drain'),
        hasWrongClock: this.#has(name, 'clock'),
        isIsolated: this.#live.every((other) => other === name || this.#isCut(name, other)),
        site: this.#siteOf(name),
        cannotJoin: this.#has(name, 'full') && !this.#copies.has(`${chain}/${name}`),
      })),
      isCut: this.#isCut,
      ...this.#desiredLayout,
    }
  }

  /** Runs the manager until it rests. @throws if it never does. */
  settle(): void {
    const beganMs = this.#nowMs
    const health = this.#health()
    for (let changedMs = beganMs; this.#nowMs - changedMs < QUIET_MS;) {
      if (this.#nowMs - beganMs > SETTLE_MS_MAX)
        throw new Error(`the manager never rests:\n${this.log.join('\n')}`)
      this.#nowMs += Math.max(ROUND_MS, this.#nowMs - changedMs)
      const clusterView = { ...this.#view(), health }
      const plan = planClusterChanges(clusterView, this.#state)
      for (const { server, isRaised, version } of plan.fences)
        this.#fences.set(server, { isRaised, version: version + 1, leaseMs: 0 })
      for (const { chain, config, reason } of plan.proposals) {
        this.#configs[Number(chain.slice(1))] = config
        this.log.push(`${this.#nowMs} ms: ${reason}`)
        changedMs = this.#nowMs
      }
      if (canManagerSleep(clusterView, this.#state, plan)) return
    }
  }

  #has = (name: string, condition: string): boolean =>
    this.#faults.some((fault) => 'server' in fault && fault.server === name && fault.condition === condition)

  #isCut = (a: string, b: string): boolean =>
    a !== b &&
    (this.#has(a, 'isolated') ||
      this.#has(b, 'isolated') ||
      this.#faults.some((fault) => 'cut' in fault && fault.cut.includes(a) && fault.cut.includes(b)))

  #siteOf = (name: string): string | undefined => this.#layout.sites?.[this.#names.indexOf(name)]

  get #desiredLayout() {
    const members = this.#layout.chains[0]?.split(' ') ?? []
    const sites = members.flatMap((name) => this.#siteOf(name) ?? [])
    const placement = [...new Set(sites)].map((site) => ({
      site,
      members: sites.filter((one) => one === site).length,
    }))
    return { wanted: members.length, placement }
  }

  get #live(): string[] {
    return this.#names.filter((name) => !this.#has(name, 'dead'))
  }

  #health() {
    const reports = this.#live.map((name) => {
      const links = this.#live.flatMap((to) =>
        to === name ? [] : [[to, this.#isCut(name, to) ? 'silent' : 'answers']],
      )
      const isDiskHung = this.#has(name, 'hung')
      const workingSyncMs = this.#has(name, 'slow') ? 300 : 1
      const syncMs = isDiskHung ? 5_000 : workingSyncMs
      return health(name, Object.fromEntries(links), {
        syncMs,
        isDiskHung,
        isClockWrong: this.#has(name, 'clock'),
      })
    })
    return new Map(reports.map((one) => [one.server, one]))
  }

  #view(): ManagerClusterView {
    const chains = this.#configs.map((config) => {
      const listed = [...config.members, ...(config.joining ? [config.joining] : [])]
      const reports = listed.flatMap((who) => this.#reportOf(config, who) ?? [])
      return [config.chain, { config, dataVersion: config.epoch, reports, reset: null }] as const
    })
    const { wanted, placement } = this.#desiredLayout
    const clusterView = view({
      servers: this.#live.map((name) => this.#registrationOf(name)),
      drains: this.#names.filter((name) => this.#has(name, 'drain')),
      factor: wanted,
      chainCount: chains.length,
    })
    const options = { ...clusterView.options, placement }
    return {
      ...clusterView,
      options,
      nowMs: asMillis(this.#nowMs),
      chains: new Map(chains),
      fences: new Map(this.#fences),
    }
  }

  #registrationOf(name: string): ServerRegistration {
    const old = this.#layout.oldCopies?.[name]
    const isCurrent = ({ chain }: ChainConfig) => this.#copies.has(`${chain}/${name}`)
    const shareOf = (config: ChainConfig) => (isCurrent(config) ? 1 : 1 - this.lacks(config, name))
    const stored = this.#configs.filter((config) => shareOf(config) > 0)
    const whole = stored.filter((config) => isCurrent(config) || old?.isWhole)
    const byChain = <Value>(configs: readonly ChainConfig[], value: (config: ChainConfig) => Value) =>
      Object.fromEntries(configs.map((config) => [config.chain, value(config)]))
    const room = this.#has(name, 'full')
      ? ({ level: 'full', roomBytes: 0 } as const)
      : ({ level: 'ample', roomBytes: 100 * GB } as const)
    const holds = byChain(whole, (config) => ({
      epoch: 1,
      last: Math.round(shareOf(config) * ENTRIES),
      ...(this.isDamaged(config, name) && { damage: 'a row' }),
    }))
    const site = this.#siteOf(name)
    return {
      ...server(name, { holds }),
      ...(site !== undefined && { site }),
      bytes: byChain(stored, (config) => shareOf(config) * GB),
      space: { reserveBytes: GB, roomBytes: room.roomBytes, chains: byChain(stored, () => room) },
    }
  }

  /** A newcomer gets its copy only from a whole chain that commits. A hung disk stores no configuration. */
  #reportOf(config: ChainConfig, who: ServerIncarnation & Partial<Member>): ReplicaReport | null {
    const isOut = (name: string) => this.#has(name, 'dead') || this.#has(name, 'hung')
    if (isOut(who.server)) return null
    const names = toServerIds(config.members)
    const works = [...names, who.server].every((a) => !isOut(a) && !names.some((b) => this.#isCut(a, b)))
    const canCopy =
      works &&
      !this.areCopiesPaused &&
      config.members.some((one) => one.serving && !this.isDamaged(config, one.server))
    let state: ReplicaReport['state'] = 'member'
    if (who.leaving) state = 'left'
    else if (!who.serving && canCopy) state = who === config.joining ? 'synced' : 'serving'
    else if (config.yielding && who === config.members[0] && works) state = 'yielded'
    if (state === 'synced') {
      this.#copies.add(`${config.chain}/${who.server}`)
      this.#damaged.delete(`${config.chain}/${who.server}`)
    }
    const isDamaged = who !== config.joining && this.isDamaged(config, who.server)
    return { ...report(who.server, config.epoch, state), ...(isDamaged && { damage: 'a row' }) }
  }
}
