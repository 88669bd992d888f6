/**
 * Short notations for tests of the chain manager's planner: for the cluster state that it gets, and for the
 * configuration that it proposes.
 */

import { expect } from 'vitest'
import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import { newPlannerState } from '../../../coordinator/manager/planner-state.ts'
import { withRuleOfTwoCopies } from '../../../coordinator/manager/two-copies.ts'
import type { ChainView, ManagerClusterView } from '../../../coordinator/manager/view.ts'
import type { ChainConfig, Member } from '../../../protocol/chain-config.ts'
import type { ReplicaReport, ServerRegistration, StoredChainData } from '../../../protocol/cluster.ts'
import type { HealthReport, LinkHealth } from '../../../protocol/health.ts'
import { asChainId, asEpoch, asIncarnation, asMillis, asServerId } from '../../../protocol/ids.ts'
import type { ServerDemotionRecord } from '../../../protocol/probation.ts'
import { SLOT_COUNT } from '../../../protocol/slots.ts'

export const C0 = asChainId('c0')
const CONFIG_DATA_VERSION = 7

interface HeldSketch extends Pick<StoredChainData, 'unreadable' | 'damage' | 'mayLackWrites'> {
  readonly epoch: number
  readonly last: number
  readonly lastEpoch?: number
  readonly commit?: number
  readonly servedAs?: number
}

interface ServerSketch {
  readonly incarnation?: number
  readonly zone?: string
  readonly holds?: Record<string, HeldSketch>
  readonly draining?: boolean
  readonly clusterId?: string
  readonly full?: boolean
}

export function server(
  id: string,
  {
    incarnation = 1,
    zone = id,
    holds = {},
    draining = false,
    clusterId = 'x',
    full = false,
  }: ServerSketch = {},
) {
  const registration: ServerRegistration = {
    server: asServerId(id),
    clusterId,
    incarnation: asIncarnation(incarnation),
    host: 'h',
    port: 1,
    httpPort: 2,
    zone,
    dataId: id,
    holds: Object.fromEntries(
      Object.entries(holds).map(([chain, { epoch, last, lastEpoch = epoch, servedAs, ...more }]) => [
        chain,
        {
          epoch: asEpoch(epoch),
          last,
          lastEpoch: asEpoch(lastEpoch),
          commit: last,
          ...(servedAs !== undefined && { servedAs: asIncarnation(servedAs) }),
          ...more,
        },
      ]),
    ),
    draining,
    full,
  }
  return registration
}

/**
 * Builds a configuration from a text like `n1 n2* n3-`. `*` marks a member that does not serve yet, and `-`
 * one that is leaving. `n2@4` means incarnation 4; the default is 1.
 */
export function config(epoch: number, members: string, joining: string | null = null): ChainConfig {
  const parsed = members.split(' ').map((text): Member => {
    const [, id = '', incarnation = '1', flags = ''] = /^(\w+)(?:@(\d+))?([*-]*)$/.exec(text) ?? []
    return {
      server: asServerId(id),
      incarnation: asIncarnation(Number(incarnation)),
      serving: !flags.includes('*'),
      leaving: flags.includes('-'),
    }
  })
  const joiner = joining ? { server: asServerId(joining), incarnation: asIncarnation(1) } : null
  return { chain: C0, epoch: asEpoch(epoch), members: parsed, joining: joiner, slots: [[0, SLOT_COUNT - 1]] }
}

/** Prints a configuration in the notation of `config`. `+n1` is the joiner. */
export function formatMembers({ members, joining, yielding }: ChainConfig): string {
  const words = members.map(
    ({ server: id, incarnation, serving, leaving }) =>
      `${id}${incarnation === 1 ? '' : `@${incarnation}`}${serving ? '' : '*'}${leaving ? '-' : ''}`,
  )
  if (joining) words.push(`+${joining.server}`)
  if (yielding) words.push('yielding')
  return words.join(' ')
}

export function report(
  id: string,
  epoch: number,
  state: ReplicaReport['state'],
  suspects: string | null = null,
): ReplicaReport {
  return {
    server: asServerId(id),
    incarnation: asIncarnation(1),
    epoch: asEpoch(epoch),
    state,
    suspects: suspects === null ? null : asServerId(suspects),
  }
}

type LinkSketch = LinkHealth['state'] | Partial<LinkHealth>

/** Builds a health report. Everything that is not given is healthy. */
export function health(
  id: string,
  links: Record<string, LinkSketch> = {},
  own: Partial<HealthReport> = {},
): HealthReport {
  const incarnation = asIncarnation(1)
  const linkOf = (link: LinkSketch): LinkHealth => ({
    incarnation,
    state: 'answers',
    roundTripMs: 1,
    shortestMs: 1,
    ...(typeof link === 'string' ? { state: link } : link),
  })
  return {
    server: asServerId(id),
    incarnation,
    syncMs: 1,
    isDiskHung: false,
    lagMs: 0,
    loadMs: 0,
    isBusy: false,
    links: Object.fromEntries(Object.entries(links).map(([other, link]) => [other, linkOf(link)])),
    ...own,
  }
}

export interface ViewSketch {
  readonly health?: readonly HealthReport[]
  readonly probations?: readonly ServerDemotionRecord[]
  readonly demoteSlow?: boolean
  readonly protocolVersion?: number
  readonly versionFloor?: number
  readonly aloneAfterMs?: number | 'never'
  readonly replication?: ManagerClusterView['options']['replication']
  readonly durability?: ManagerClusterView['options']['durability']
  readonly nowMs?: number
  readonly electedAtMs?: number
  readonly servers: readonly ServerRegistration[]
  readonly chain?: ChainConfig
  readonly reports?: readonly ReplicaReport[]
  /** The servers to drain. `n1!` means: drain n1 at once. */
  readonly drains?: readonly string[]
  /** While a member leaves, the others have reported in the chain's epoch, except for these. */
  readonly unreported?: readonly string[]
  /**
   * The stated lease of each server whose fence is raised. Default: every member that leaves or is gone is
   * fenced, and has returned its lease.
   */
  readonly fenced?: Readonly<Record<string, number>>
  readonly reset?: ChainView['reset']
  readonly factor?: number
  /** The server that is to be the head. */
  readonly head?: string
  readonly chainCount?: number
}

/** Builds a view. Its chain gets the marks of the rule of two copies, as if this manager had written it. */
export function view(sketch: ViewSketch): ManagerClusterView {
  const { chain } = sketch
  const unmarked = unmarkedView(sketch)
  if (chain === undefined) return unmarked
  return unmarkedView({
    ...sketch,
    chain: withRuleOfTwoCopies(unmarked.options, { before: chain, next: chain }),
  })
}

export const unmarkedView = (sketch: ViewSketch): ManagerClusterView => ({
  nowMs: asMillis(sketch.nowMs ?? 100_000),
  electedAtMs: asMillis(sketch.electedAtMs ?? 0),
  options: {
    clusterId: 'x',
    chainCount: sketch.chainCount ?? 1,
    replicationFactor: sketch.factor ?? 3,
    durability: sketch.durability ?? 'sync',
    replication: sketch.replication ?? 'craq',
    ...(sketch.aloneAfterMs !== undefined && { aloneAfterMs: sketch.aloneAfterMs }),
    ...(sketch.protocolVersion !== undefined && { protocolVersion: sketch.protocolVersion }),
    ...(sketch.versionFloor !== undefined && { versionFloor: sketch.versionFloor }),
    sessionTimeoutMs: 6_000,
    demoteSlow: sketch.demoteSlow ?? true,
  },
  health: new Map(sketch.health?.map((one) => [one.server, one])),
  probations: sketch.probations ?? [],
  servers: new Map(sketch.servers.map((one) => [one.server, one])),
  chains: sketch.chain
    ? new Map([
        [
          C0,
          {
            config: sketch.chain,
            dataVersion: CONFIG_DATA_VERSION,
            reports: [...(sketch.reports ?? []), ...signsOfLife(sketch)],
            reset: sketch.reset ?? null,
          },
        ],
      ])
    : new Map(),
  drains: new Map(
    (sketch.drains ?? []).map((drain) => {
      const [id = '', forced] = drain.split('!')
      return [asServerId(id), forced === undefined ? 'once-replaced' : 'at-once']
    }),
  ),
  orders: {
    heads: new Map(sketch.head === undefined ? [] : [[C0, asServerId(sketch.head)]]),
    balance: false,
  },
  fences: new Map(
    Object.entries(sketch.fenced ?? returnedLeases(sketch)).map(([id, leaseMs]) => [
      asServerId(id),
      { isRaised: true, version: 1, leaseMs },
    ]),
  ),
})

function signsOfLife({ chain, unreported = [] }: ViewSketch): ReplicaReport[] {
  if (!chain?.members.some(({ leaving }) => leaving)) return []
  return chain.members
    .filter(({ server: id, leaving }) => !leaving && !unreported.includes(id))
    .map(({ server: id, incarnation }) => ({ ...report(id, chain.epoch, 'member'), incarnation }))
}

function returnedLeases({ chain, servers }: ViewSketch): Record<string, number> {
  const isLive = (member: Member) =>
    servers.some((one) => one.server === member.server && one.incarnation === member.incarnation)
  const out = chain?.members.filter((member) => member.leaving || !isLive(member)) ?? []
  return Object.fromEntries(out.map(({ server: id }) => [id, 0]))
}

/** Returns the planner's decision for c0, as `step: members`. */
export function planOnce(sketch: ViewSketch, state = newPlannerState()): string {
  const { proposals, waiting, refusedResets, endedHeadOrders } = planClusterChanges(view(sketch), state)
  const [proposal] = proposals
  if (!proposal)
    return `nothing: ${[...refusedResets, ...endedHeadOrders, ...waiting].map(({ reason }) => reason).join(' | ')}`
  if (sketch.chain) {
    expect(proposal.expectedVersion).toBe(CONFIG_DATA_VERSION)
    expect(proposal.config.epoch).toBe(sketch.chain.epoch + 1)
  }
  return `${proposal.step}: ${formatMembers(proposal.config)}`
}

/**
 * Plans every 50 ms from an unchanged view, for 12 s at most.
 * @returns the first decision with its time, such as `500 ms, leave: n1 n2- n3`, or else the last refusal.
 */
export function planUntilStep(sketch: ViewSketch, state = newPlannerState()): string {
  for (let ms = 0; ; ms += 50) {
    const decision = planOnce({ ...sketch, nowMs: (sketch.nowMs ?? 100_000) + ms }, state)
    if (!decision.startsWith('nothing')) return `${ms} ms, ${decision}`
    if (ms === 12_000) return decision
  }
}

export const THREE_SERVERS = [server('n1'), server('n2'), server('n3')]
export const FOUR_SERVERS = [...THREE_SERVERS, server('n4')]
