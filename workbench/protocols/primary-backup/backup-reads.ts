/**
 * Strong reads at a backup (`primary-backup-local`). They are CRAQ's apportioned queries (CRAQ §2.3), with
 * the primary in the place of the tail. The chain's `serveStrongRead` answers a clean key at once under the
 * lease. That is safe, because no write commits before this backup has it, and its key is dirty here from
 * then on. All other reads wait for a version query, which this file sends.
 *
 * A backup without a lease needs no barrier of its own. The primary replies only if it knows that it is still
 * primary (`reads.ts`), so its commit point was the newest one at some moment after the reads began.
 */
import { learnCommitPoint } from '../../../chain/commit.ts'
import type { ReplicaOutbox } from '../../../chain/events.ts'
import {
  answerReadsOfCommittedVersions,
  beginQueryForWaitingReads,
  isQueryInFlight,
  scheduleReadAnswer,
  takeReadsUpToQuery,
} from '../../../chain/read-path.ts'
import type { Replica } from '../../../chain/state.ts'
import type { Seq } from '../../../protocol/ids.ts'

/** Sends one version query to the primary for all waiting reads. Called when an iteration ends. */
export function startVersionQueryForReads(replica: Replica, out: ReplicaOutbox): void {
  const query = beginQueryForWaitingReads(replica, 'version', out)
  if (query === null) return
  replica.counters.versionQueries++
  replica.counters.versionQueryReads += query.reads.length
  sendPendingVersionQuery(replica, out)
}

/** Sends the newest version query, or repeats it. The reply to an earlier copy still counts. */
export function sendPendingVersionQuery(replica: Replica, out: ReplicaOutbox): void {
  const { config, upstream } = replica
  const query = replica.queries.at(-1)
  if (query === undefined || config === null || upstream === null) return
  query.requestedAt = replica.nowMs
  out.send(upstream.server, { type: 'version-query', epoch: config.epoch, query: query.id })
}

/** Commits what the primary has committed, and answers the reads of this query and of the earlier ones. */
export function onVersionReply(replica: Replica, id: number, commit: Seq | null, out: ReplicaOutbox): void {
  if (!isQueryInFlight(replica, id, 'version') || commit === null) return
  const reads = takeReadsUpToQuery(replica, id)
  // Mutant: backup-ignores-version
  learnCommitPoint(replica, commit, out)
  for (const read of reads) scheduleReadAnswer(replica, { hasQueryReply: true, ...read }, out)
  answerReadsOfCommittedVersions(replica, out)
}
