/**
 * Decides whether this server is cut off: clients may still reach it, but it can finish none of their writes or
 * strong reads, and no failover will change that (docs/internals/health.md#a-server-that-is-cut-off).
 *
 * A wrong decision fails requests that could have waited. It never causes a stale read or a lost write.
 */
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { LinkHealth } from '../../../protocol/health.ts'
import type { ServerId } from '../../../protocol/ids.ts'
import type { ReplicationProtocolTraits } from '../../../protocol/replication.ts'
import { HEALTH_LIMITS } from './limits.ts'

/** A server's knowledge, at one tick, of what it can reach. */
export interface Reachability {
  readonly self: ServerId
  readonly protocol: Pick<ReplicationProtocolTraits, 'members'>
  readonly chains: readonly ChainConfig[]
  /** The links that are probed. */
  readonly links: ReadonlyMap<ServerId, { readonly sensor: { readonly health: LinkHealth | null } }>
  /** Whether the coordinators have stored the newest health report, so that the manager knows these links. */
  readonly isReported: boolean
  /** The cluster's timeout after which a server that sends nothing counts as silent. */
  readonly silenceMs: number
}

export class CutOffDetector {
  /** The time for which the chains have been blocked without the coordinators storing the health report. */
  #unreportedMs = 0
  /** The time for which the chains have been blocked, with the health report stored and no failover due. */
  #noFailoverMs = 0

  /**
   * @param stepMs - the interval of the ticks. A pause of this process counts as one tick.
   * @returns a clause that says what this server cannot reach, or null if it is not cut off.
   */
  onTick(stepMs: number, reachability: Reachability): string | null {
    const { self, isReported } = reachability
    const chains = reachability.chains.filter(({ members }) => members.length > 0)
    const ownChains = chains.filter(({ members }) => members.some(({ server }) => server === self))
    // A server in no chain is cut off only if it is blocked from every chain of the cluster.
    const blockersByChain = (ownChains.length > 0 ? ownChains : chains).map((chain) =>
      blockingMembers(chain, reachability),
    )
    const isBlocked = blockersByChain.length > 0 && blockersByChain.every((members) => members.length > 0)
    // The manager will unblock a member: it removes either that member or the silent ones. A server outside
    // the chains can expect a failover only if a silent head is already leaving.
    const isFailoverDue =
      reachability.protocol.members === 'managed' &&
      (ownChains.length > 0 || blockersByChain.flat().some(({ leaving }) => leaving))
    this.#unreportedMs = isBlocked && !isReported ? this.#unreportedMs + stepMs : 0
    if (!isBlocked || isFailoverDue) this.#noFailoverMs = 0
    else if (isReported) this.#noFailoverMs += stepMs
    return isBlocked ? this.#cutOffReason(blockersByChain.flat(), reachability) : null
  }

  /** Returns what this server cannot reach, or null while its chains have been blocked only briefly. */
  #cutOffReason(blockers: ChainConfig['members'], { links, silenceMs }: Reachability): string | null {
    const names = [...new Set(blockers.map(({ server }) => server))].join(', ')
    const graceMs = HEALTH_LIMITS.cutOffSilences * silenceMs
    if (this.#noFailoverMs >= graceMs) return `it does not reach ${names}`
    // Wait longer if this server still hears most other servers. The coordinators' leader has then probably
    // died together with the silent member, and the coordinators are electing a new leader.
    const silentCount = [...links.values()].filter(({ sensor }) => isSilent(sensor.health)).length
    const isInMinority = silentCount > 0 && 2 * silentCount > links.size
    const waitMs = isInMinority ? graceMs : Math.max(graceMs, HEALTH_LIMITS.cutOffInMajorityMs)
    return this.#unreportedMs >= waitMs ? `it reaches neither ${names} nor the coordinators` : null
  }
}

/** Whether the other server does not answer. One that refuses connections counts as silent here, too. */
const isSilent = (link: LinkHealth | null): boolean => link !== null && link.state !== 'answers'

/** Returns the members whose silence keeps this server from writing to a chain. */
function blockingMembers({ members }: ChainConfig, { self, protocol, links, isReported }: Reachability) {
  const silent = members.filter(({ server }) => {
    const link = links.get(server)
    // A server that has started without the coordinators has no links to probe yet.
    return server !== self && (link === undefined ? !isReported : isSilent(link.sensor.health))
  })
  // A protocol with fixed members needs only a majority of them.
  if (protocol.members === 'fixed') return 2 * silent.length >= members.length ? silent : []
  // A server outside the chain needs to reach only the head.
  const isMember = members.some(({ server }) => server === self)
  return isMember ? silent : silent.filter((member) => member === members[0])
}
