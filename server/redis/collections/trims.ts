/**
 * Records the work that a large trim leaves for the background (`chain/extensions/collections/trims.ts`).
 * A *trim* removes a range of members from a list or a sorted set, as LTRIM does.
 *
 * The work consists of *jobs*, whose bytes only the collection's type understands. Each job is a part of the
 * collection, so it is deleted with the collection. The jobs are numbered from 0, and the collection's trim
 * record holds their count.
 */
import type { BackgroundStepBudget } from '../../../chain/extensions/background/budget.ts'
import {
  type CollectionRoot,
  collectionPartKeyPrefix,
  encodeSortableNumber,
  trimRecordKey,
} from '../../../protocol/collections.ts'
import { asKey, type Key, type Version } from '../../../protocol/ids.ts'
import type { ProgramKeyspace } from '../programs/program-keyspace.ts'
import { decodeLatin1, encodeLatin1 } from '../resp/latin1.ts'

/**
 * Deletes some of the parts that a job names, until the budget is spent. It must check each part against
 * `root`, the collection's current root, because a later command may have reused the part. It must be
 * deterministic, and must not write the root.
 *
 * @returns the rest of the job, or null if the job is done.
 */
export type TrimCleaner = (
  keyspace: ProgramKeyspace,
  key: Key,
  root: CollectionRoot,
  job: Uint8Array,
  budget: BackgroundStepBudget,
) => Uint8Array | null

/** The letter that marks a part as a job. It differs from all `MEMBER_KEY_TYPE_TAGS`. */
const JOB_KEY_MARK = 'j'

const jobKey = (key: Key, born: Version, index: number): Key =>
  asKey(collectionPartKeyPrefix(key, born) + JOB_KEY_MARK + encodeSortableNumber(index))

function jobCount(keyspace: ProgramKeyspace, key: Key, born: Version): number {
  const record = keyspace.item(trimRecordKey(key, born))
  return record === null ? 0 : Number(decodeLatin1(record.value))
}

function setJobCount(keyspace: ProgramKeyspace, key: Key, born: Version, count: number): void {
  if (count === 0) keyspace.deletePart(trimRecordKey(key, born))
  else keyspace.putPart(trimRecordKey(key, born), encodeLatin1(String(count)))
}

/** Whether a collection may still have parts that a trim has made unreachable. It takes one lookup. */
export const hasPendingTrimCleanup = (keyspace: ProgramKeyspace, key: Key, born: Version): boolean =>
  jobCount(keyspace, key, born) > 0

/** Adds a job for the `TrimCleaner` of the collection's type. */
export function scheduleTrimCleanup(
  keyspace: ProgramKeyspace,
  key: Key,
  born: Version,
  job: Uint8Array,
): void {
  const count = jobCount(keyspace, key, born)
  keyspace.putPart(jobKey(key, born, count), job)
  setJobCount(keyspace, key, born, count + 1)
}

/** Runs one step of a collection's latest job. */
export function runTrimCleanupStep(
  keyspace: ProgramKeyspace,
  key: Key,
  root: CollectionRoot,
  cleaner: TrimCleaner,
  budget: BackgroundStepBudget,
): void {
  const count = jobCount(keyspace, key, root.born)
  const latestJobKey = jobKey(key, root.born, count - 1)
  // A job is missing if one transaction has created, trimmed, deleted and again created the collection.
  const job = keyspace.item(latestJobKey)
  const rest = job === null ? null : cleaner(keyspace, key, root, job.value, budget)
  if (rest === null) keyspace.deletePart(latestJobKey)
  else keyspace.putPart(latestJobKey, rest)
  setJobCount(keyspace, key, root.born, rest === null ? count - 1 : count)
}
