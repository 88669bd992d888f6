/**
 * How a chain that was down as a whole comes back (docs/internals/failover.md). The manager chooses one of
 * its last members, the *restorer*. The restorer *stands by* until the manager knows that a second member has
 * copied its log. It takes no write and commits nothing, because after a second outage only one disk would
 * have these writes. It answers no read either, because it cannot know which of its dirty entries were
 * acknowledged.
 */
import { awaitsSecondMember } from '../../protocol/chain-config.ts'
import { asSeq } from '../../protocol/ids.ts'
import { persistNewEntries } from '../commit.ts'
import type { ReplicaOutbox } from '../events.ts'
import { isHead, type Replica } from '../state.ts'
import { orIfDamaged } from './damage.ts'

/** Lets a replica that has all entries serve, or stand by if its chain waits for a second member. */
export function serveOrStandBy(replica: Replica): void {
  // Mutant: restorer-serves-at-once
  replica.standsBy = replica.config !== null && awaitsSecondMember(replica.config)
  replica.serving = !replica.standsBy
}

/**
 * Logs an empty entry at a member that restores its chain, as a new leader does in Raft (§5.4.2). Without it,
 * an old copy could outrank what this member goes on to commit:
 * 1. n1 has entry 8 of epoch 3, and n2 has another entry 8 of epoch 5. Neither has committed.
 * 2. n1 restores the chain with n3. Its entry commits, and n2 drops its own.
 * 3. After the next outage, n2's disk is rolled back. Its old entry 8 has the higher epoch, and wins.
 */
// Mutant: restorer-logs-nothing
export function logFirstEntryOfRestorer(replica: Replica, out: ReplicaOutbox): void {
  if (replica.config?.lastMembers !== undefined) logEmptyEntry(replica, out)
}

/** Logs an empty entry of the present epoch, if this replica is the head. It need not serve. */
export function logEmptyEntry(replica: Replica, out: ReplicaOutbox): void {
  const { config, hooks, log } = replica
  if (config === null || !isHead(replica)) return
  const empty = { origin: null, writes: [], sessions: null }
  const entry = orIfDamaged(() => hooks.entryOf(replica, config.epoch, asSeq(log.last + 1), empty), null)
  if (entry !== null) persistNewEntries(replica, log.push(entry, replica.nowMs), out)
}

/** Whether a replica may accept a downstream link. A restorer's empty entry must be durable first. */
export const mayLinkDownstream = (replica: Replica): boolean =>
  replica.serving || (replica.standsBy && replica.walDurable >= replica.log.last)
