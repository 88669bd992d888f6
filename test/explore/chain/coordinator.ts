/**
 * The coordinators and the chain manager in the exhaustive search. The coordinators are modelled as one
 * value, and the manager is the real planner, which computes the next chain configuration.
 */

import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import { newPlannerState } from '../../../coordinator/manager/planner-state.ts'
import {
  type ChainConfigProposal,
  type ChainView,
  currentReplicaReport,
  type LeaseFenceView,
  type ManagerClusterView,
  NO_OPERATOR_ORDERS,
} from '../../../coordinator/manager/view.ts'
import type { Member } from '../../../protocol/chain-config.ts'
import { type ChainConfig, findMember } from '../../../protocol/chain-config.ts'
import type { ReplicaReport, ServerRegistration } from '../../../protocol/cluster.ts'
import { asIncarnation, asMillis, type ChainId, type ServerId } from '../../../protocol/ids.ts'
import type { BrokenChainManagerBehaviour } from '../../../workbench/sim/broken/rule.ts'
import { deepFreeze } from '../../../workbench/sim/deep-freeze.ts'
import { StringInterner } from '../../../workbench/sim/interner.ts'
import { serializePlainData } from '../canonical.ts'
import { NumberAndObjectKeyedMemo } from '../memo.ts'
import type { ServerSummary } from './server.ts'

interface Registered {
  readonly server: ServerId
  readonly incarnation: number
  readonly holds: ServerSummary['holds']
}

export interface CoordinatorModelState {
  readonly config: ChainConfig
  /** Servers with a live session. */
  readonly servers: readonly Registered[]
  /**
   * Each server's newest report about its replica in this configuration. Reports about other configurations
   * are ignored, so that an outdated "caught up" does not count (trap 14 in PROTOCOL.md).
   */
  readonly reports: readonly ReplicaReport[]
}

/**
 * The configuration that the manager would write now, or null if there is none. A string names an invariant
 * that the manager has violated.
 */
type Planned = ChainConfigProposal | string | null

/**
 * Models the coordinators. Each distinct state is stored once and named by a number.
 * - The coordinators are linearizable, so one value models all of them.
 * - Servers' status reports arrive immediately, because a late report is equivalent to a manager that acts
 *   late.
 * - The manager's planner remembers nothing between calls, and no time passes for it. So it suspects no
 *   server and waits for no grace period.
 */
export class CoordinatorModel {
  readonly #trees = new StringInterner<CoordinatorModelState>()
  readonly #planned: (Planned | undefined)[] = []
  readonly #reported = new NumberAndObjectKeyedMemo<ReplicaReport, number>()
  readonly #written = new NumberAndObjectKeyedMemo<ChainConfig, number>()
  readonly #expired = new Map<string, number>()
  readonly #replication: number
  readonly #broken: BrokenChainManagerBehaviour
  /** The server that an operator wants as the head. */
  readonly #head: ServerId | undefined

  constructor(options: {
    readonly replication: number
    readonly broken: BrokenChainManagerBehaviour
    readonly head?: ServerId | undefined
  }) {
    this.#head = options.head
    this.#replication = options.replication
    this.#broken = options.broken
  }

  tree(id: number): CoordinatorModelState {
    return this.#trees.value(id)
  }

  intern(tree: CoordinatorModelState): number {
    const { config } = tree
    const reports = tree.reports
      .filter(({ epoch, server, incarnation }) => {
        const member =
          findMember(config, server) ?? (config.joining?.server === server ? config.joining : null)
        return epoch === config.epoch && member?.incarnation === incarnation
      })
      .sort((a, b) => (a.server < b.server ? -1 : 1))
    const servers = [...tree.servers].sort((a, b) => (a.server < b.server ? -1 : 1))
    const kept = deepFreeze({ config, servers, reports })
    return this.#trees.id(serializePlainData(kept), kept)
  }

  register(id: number, registered: Registered): number {
    const { servers, ...tree } = this.tree(id)
    return this.intern({
      ...tree,
      servers: [...servers.filter((s) => s.server !== registered.server), registered],
    })
  }

  /** Expires a server's session, which deletes all its reports. */
  expire(id: number, server: ServerId): number {
    const { config, servers, reports } = this.tree(id)
    const key = `${id} ${server}`
    const known = this.#expired.get(key)
    if (known !== undefined) return known
    const expired = this.intern({
      config,
      servers: servers.filter((other) => other.server !== server),
      reports: reports.filter((report) => report.server !== server),
    })
    this.#expired.set(key, expired)
    return expired
  }

  report(id: number, report: ReplicaReport): number {
    return this.#reported.get(id, report, () => this.#report(id, report))
  }

  #report(id: number, report: ReplicaReport): number {
    const tree = this.tree(id)
    const live = tree.servers.some((s) => s.server === report.server && s.incarnation === report.incarnation)
    if (!live) return id // without a session, the server cannot write its report
    return this.intern({
      ...tree,
      reports: [...tree.reports.filter(({ server }) => server !== report.server), report],
    })
  }

  /** The next configuration that the manager writes, or null if it has nothing to do. */
  planned(id: number): Planned {
    const known = this.#planned[id]
    if (known !== undefined) return known
    const planned = this.#plan(this.tree(id))
    this.#planned[id] = planned
    return planned
  }

  #plan(tree: CoordinatorModelState): Planned {
    const isAlive = (server: string) => tree.servers.some((one) => one.server === server)
    const wrong = this.#broken.proposes?.(tree.config, isAlive) ?? null
    if (wrong !== null)
      return {
        chain: tree.config.chain,
        config: wrong,
        expectedVersion: 0,
        step: 'drop-gone',
        reason: 'the manager errs',
      }
    try {
      const heads = new Map(this.#head === undefined ? [] : [[tree.config.chain, this.#head]])
      const view = {
        ...toManagerView([withMarks(tree)], this.#replication),
        orders: { ...NO_OPERATOR_ORDERS, heads },
      }
      const { proposals } = planClusterChanges(view, newPlannerState({ signOfLifeMs: 0 }))
      const proposal = proposals.find(({ chain }) => chain === tree.config.chain)
      if (proposal === undefined) return null
      const config = this.#broken.writes?.(proposal) ?? proposal.config
      return { ...proposal, config: deepFreeze(config) }
    } catch (error) {
      if (error instanceof Error) return error.message
      throw error
    }
  }

  write(id: number, config: ChainConfig): number {
    return this.#written.get(id, config, () => this.intern({ ...this.tree(id), config }))
  }
}

const saidBy = ({ config, reports }: CoordinatorModelState, member: Member) =>
  currentReplicaReport(reports, config, member)?.state
const isGone = ({ servers }: CoordinatorModelState, member: Member) =>
  !servers.some(({ server, incarnation }) => server === member.server && incarnation === member.incarnation)

/**
 * Marks the members as leaving that cannot react to that mark, so that the manager drops them in one step. An
 * epoch for the mark would multiply the states. Such a mark only serves the fence and the signs of life, and
 * this model has neither.
 */
function withMarks(tree: CoordinatorModelState): CoordinatorModelState {
  const { members } = tree.config
  if (!members.some((member) => member.serving && !isGone(tree, member))) return tree
  const marked = members.map((member) => {
    const isOut = isGone(tree, member) || (!member.serving && saidBy(tree, member) === 'failed')
    return isOut ? { ...member, leaving: true } : member
  })
  return { ...tree, config: { ...tree.config, members: marked } }
}

/**
 * Returns a fence that is raised, with a lease that is over, for each member that answers no reads any more.
 * The simulator checks how the real manager gets to know that.
 */
const fencesOf = (tree: CoordinatorModelState): [ServerId, LeaseFenceView][] =>
  tree.config.members
    .filter((member) => isGone(tree, member) || ['left', 'failed'].includes(saidBy(tree, member) ?? ''))
    .map(({ server }) => [server, { isRaised: true, version: 1, leaseMs: 0 }])

/** Returns the manager's view of these chains. The chains share no servers. */
export function toManagerView(
  trees: readonly CoordinatorModelState[],
  replication: number,
): ManagerClusterView {
  const chains = new Map<ChainId, ChainView>()
  const servers = new Map<ServerId, ServerRegistration>()
  for (const { config, reports, servers: own } of trees) {
    chains.set(config.chain, { config, dataVersion: config.epoch, reports, reset: null })
    for (const registered of own) servers.set(registered.server, registrationOf(registered, config.chain))
  }
  return {
    nowMs: asMillis(1_000_000),
    electedAtMs: asMillis(0),
    options: {
      clusterId: 'explored',
      chainCount: trees.length,
      replicationFactor: replication,
      durability: 'sync',
      replication: 'craq',
      sessionTimeoutMs: 1000,
      oneCopySuffices: true,
    },
    servers,
    chains,
    drains: new Map(),
    orders: NO_OPERATOR_ORDERS,
    fences: new Map(trees.flatMap(fencesOf)),
  }
}

const registrationOf = ({ server, incarnation, holds }: Registered, chain: ChainId): ServerRegistration => ({
  server,
  incarnation: asIncarnation(incarnation),
  host: server,
  port: 1,
  httpPort: 1,
  zone: 'z',
  dataId: server,
  holds: holds === null ? {} : { [chain]: holds },
  draining: false,
})
