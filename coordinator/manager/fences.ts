/**
 * The one way in which a member is dropped (docs/internals/leases.md). It needs no help from that member:
 * 1. The manager raises the fence of the member's server. No renewal that is sent from then on succeeds.
 * 2. It reads the length of the lease from the server's last renewal, and waits that long.
 * 3. It writes the configuration without the member, in a transaction that checks the fence.
 * 4. It lifts the fence when no chain waits to drop that server any more.
 *
 * The rules of the planner decide who is dropped. This file decides when.
 */
import type { ServerId } from '../../protocol/ids.ts'
import { checkDroppedMembersAreFenced } from './assertions.ts'
import type { PlannerState } from './planner-state.ts'
import {
  type ChainConfigProposal,
  type ClusterChangePlan,
  type LeaseFenceWrite,
  type ManagerClusterView,
  MISSING_ZNODE_VERSION,
  serversDroppedBy,
} from './view.ts'

/** Notes when this manager first saw each raised fence. The fence was raised before that time. */
export function recordLeaseFenceTimes(
  { fences, nowMs }: ManagerClusterView,
  { fencesSeen }: PlannerState,
): void {
  // Forget a fence as soon as it is lifted. If somebody deletes its znode, the versions begin again.
  for (const [server, { version }] of fencesSeen) {
    const fence = fences.get(server)
    // Mutant: wait-of-an-earlier-fence
    const isSameRaise = fence?.isRaised === true && fence.version === version
    if (!isSameRaise) fencesSeen.delete(server)
  }
  for (const [server, { isRaised, version }] of fences)
    if (isRaised && !fencesSeen.has(server)) fencesSeen.set(server, { version, atMs: nowMs })
}

/** Returns the time at which a server's lease has certainly ended, or infinity if it may still renew. */
function leaseEndOf({ fences }: ManagerClusterView, { fencesSeen }: PlannerState, server: ServerId): number {
  const fence = fences.get(server)
  const seen = fencesSeen.get(server)
  return fence?.isRaised && seen !== undefined ? seen.atMs + fence.leaseMs : Number.POSITIVE_INFINITY
}

/** Whether a server is fenced, and neither it nor a client's cache answers reads under its lease any more. */
export function hasFencedLeaseExpired(
  view: ManagerClusterView,
  state: PlannerState,
  server: ServerId,
): boolean {
  // Mutant: dropped-under-its-lease
  return view.nowMs >= leaseEndOf(view, state, server)
}

/**
 * Holds back each proposal that drops a member whose lease may still be valid, and plans the fences. A fence
 * that nothing waits for is lifted, even if another manager has raised it.
 *
 * @param leaving - the servers that are marked as leaving in a chain that can go on without them.
 * @returns the proposals that may be written now, the fences to raise or lift, and when the next lease ends.
 */
export function deferDropsUntilLeasesExpire(
  view: ManagerClusterView,
  state: PlannerState,
  {
    proposals,
    leaving,
  }: { readonly proposals: readonly ChainConfigProposal[]; readonly leaving: Iterable<ServerId> },
): Pick<ClusterChangePlan, 'proposals' | 'fences' | 'wakeAtMs'> {
  const serversToFence = new Set(leaving)
  const ready: ChainConfigProposal[] = []
  for (const proposal of proposals) {
    const dropped = serversDroppedBy(view, proposal)
    for (const server of dropped) serversToFence.add(server)
    if (!dropped.every((server) => hasFencedLeaseExpired(view, state, server))) continue
    const fenced = dropped.map((server) => ({ server, version: fenceVersion(view, server) }))
    ready.push(fenced.length === 0 ? proposal : { ...proposal, fenced })
  }
  for (const proposal of ready) checkDroppedMembersAreFenced(view, proposal)
  // Mutant: fence-never-lifted
  const serversWithFence = view.fences.keys()
  const fences = [...new Set([...serversToFence, ...serversWithFence])]
    .filter((server) => serversToFence.has(server) !== (view.fences.get(server)?.isRaised ?? false))
    .map(
      (server): LeaseFenceWrite => ({
        server,
        isRaised: serversToFence.has(server),
        version: fenceVersion(view, server),
      }),
    )
  const leaseEndsMs = [...serversToFence].map((server) => leaseEndOf(view, state, server))
  return {
    proposals: ready,
    fences,
    wakeAtMs: Math.min(...leaseEndsMs.filter((endMs) => endMs > view.nowMs)),
  }
}

const fenceVersion = ({ fences }: ManagerClusterView, server: ServerId): number =>
  fences.get(server)?.version ?? MISSING_ZNODE_VERSION
