/**
 * Eventual and bounded reads (CRAQ §2.4), here called *weak* reads. They return the newest version that this
 * replica has and that the read's bound allows, committed or not. They never return an older state than the
 * client has already seen.
 *
 * An expired key is treated like any other stale data: it is returned until its deletion arrives. Only a
 * `bounded-age` read limits for how long it is returned.
 */

import {
  type Consistency,
  isExpired,
  type ReadOptions,
  type VersionedValue,
} from '../../../protocol/commands.ts'
import { asMillis, type Key, NO_VERSION, type Version } from '../../../protocol/ids.ts'
import { unreachable } from '../../../protocol/invariants.ts'
import type { ClientRead, ReplicaOutbox, WaitingRead } from '../../events.ts'
import { type DirtyVersion, dirtyVersionToValue } from '../../log.ts'
import {
  failReads,
  readValuesWithinLimit,
  replyTooLargeFailure,
  serveStrongRead,
  toWaitingRead,
} from '../../read-path.ts'
import { failureForDamagedRow, runUnlessDamaged } from '../../recovery/damage.ts'
import { timeoutWithRoundTripMs } from '../../round-trip.ts'
import { isHead, isLeaseValid, ownMemberRecord, type Replica } from '../../state.ts'
import { isYieldingHead } from '../leaving/leaving.ts'
import { scanPageWithDirtyVersions } from '../scans/dirty-scan.ts'
import { SCAN_SKIPPED_KEYS_MAX } from '../scans/visible-keys.ts'
import { refuseOrHoldIfNotSlotOwner, usesHandedOverSlots } from '../slots/slot-owner.ts'
import { versionAtCommitPoint, versionOfLastEntry } from '../versions/versions.ts'

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    /** Weak reads that wait for this replica to catch up, because their client has seen a newer version. */
    readsAwaitingCatchUp: ReadAwaitingCatchUp[]
  }
}

interface ReadAwaitingCatchUp extends WaitingRead {
  /** Set if the read has found an expired value that is too old, so that only a strong read can answer it. */
  readonly hasFoundExpired?: true
}

/**
 * Answers a weak read. If the client has already seen a newer version than this replica has, the read waits
 * until the replica has caught up.
 */
export function onWeakRead(replica: Replica, read: ClientRead, out: ReplicaOutbox): void {
  const waiting = toWaitingRead(replica, read)
  try {
    if (hasVersionSeenByClient(replica, read.options.atLeast)) answerWeakRead(replica, waiting, out)
    else replica.readsAwaitingCatchUp.push(waiting)
  } catch (error) {
    out.reply(read.request, failureForDamagedRow(replica, error))
  }
}

/**
 * Whether this replica has every write that the client has seen. `atLeast` is the highest version that the
 * client has seen.
 *
 * Dirty entries count only if this replica is certainly still a member. After a failover, the same seq may be
 * given to another write (docs/internals/PROTOCOL.md, trap 6). So a removed replica could have a dirty entry
 * with the right number but the wrong content.
 */
export function hasVersionSeenByClient(replica: Replica, atLeast: Version): boolean {
  if (atLeast <= versionAtCommitPoint(replica)) return true
  if (isYieldingHead(replica)) return false
  return (
    atLeast <= versionOfLastEntry(replica) &&
    isLeaseValid(replica) &&
    ownMemberRecord(replica)?.serving === true
  )
}

/** Answers a weak read with the newest versions that its bound allows, committed or not (CRAQ §2.4). */
export function answerWeakRead(replica: Replica, read: WaitingRead, out: ReplicaOutbox): void {
  const { command, options } = read
  const { consistency } = options
  if (consistency.type === 'bounded-age' && !hasRecentContact(replica, consistency.maxAgeMs))
    return fallBackToStrongRead(replica, read, out)
  // If the keys are moving to another chain, use a strong read. That chain may already have written them, and
  // only the strong read checks this, so only it can report a correct version.
  if (usesHandedOverSlots(replica, command) && options.atLeast <= versionAtCommitPoint(replica))
    return serveStrongRead(replica, read, out)
  if (refuseOrHoldIfNotSlotOwner(replica, read, out)) return
  if (command.type === 'scan') return answerWeakScan(replica, read, out)
  // A `call` runs a program, which is always served as a strong read.
  if (command.type === 'call') return serveStrongRead(replica, read, out)
  let committed = true
  const values = readValuesWithinLimit(replica, command.keys, (key) => {
    const dirty = visibleDirtyVersion(replica, key, options)
    if (dirty === null) return replica.store.get(key)
    committed = false
    return dirtyVersionToValue(dirty)
  })
  if (values === null) return out.reply(read.request, replyTooLargeFailure(replica))
  if (isTooOld(replica, consistency, values))
    return fallBackToStrongRead(replica, { ...read, hasFoundExpired: true }, out)
  const at = committed ? versionAtCommitPoint(replica) : versionOfLastEntry(replica)
  out.reply(read.request, { type: 'values', values, committed, at })
}

/**
 * Handles a bounded read as a strong read, because this replica cannot guarantee that its data is as fresh as
 * the read requires.
 */
function fallBackToStrongRead(replica: Replica, read: ReadAwaitingCatchUp, out: ReplicaOutbox): void {
  if (read.options.atLeast <= versionAtCommitPoint(replica)) return serveStrongRead(replica, read, out)
  // A strong read returns only committed data, but the client has already seen a newer version. Wait until
  // that version has committed here.
  replica.readsAwaitingCatchUp.push(read)
}

/** Whether this is a `bounded-age` read, and one of its values expired more than `maxAgeMs` ago. */
const isTooOld = (
  replica: Replica,
  consistency: Consistency,
  values: readonly (VersionedValue | null)[],
): boolean =>
  consistency.type === 'bounded-age' &&
  values.some((value) => isExpired(value, asMillis(replica.wallMs - consistency.maxAgeMs)))

/**
 * Returns the newest dirty version of a key that the read's consistency allows, or null if the read must
 * return the clean version. The result has the version 0, which no condition matches. With its real version,
 * an acknowledged write could be lost:
 * 1. A client reads the dirty version 8 at the head, and the head is cut off.
 * 2. The next head gives version 8 to another value, and acknowledges it.
 * 3. The client writes with `ifVersion: 8`, and replaces a value that it has never seen.
 */
function visibleDirtyVersion(
  replica: Replica,
  key: Key,
  { consistency, atLeast }: ReadOptions,
): DirtyVersion | null {
  const versions = replica.log.dirtyVersions(key)
  if (versions === null) return null
  let count = countVersionsWithinBound(replica, versions, consistency)
  // Never return an older version than the client has already seen, even if the read's bound would allow
  // fewer dirty versions.
  while ((versions[count]?.version ?? Number.POSITIVE_INFINITY) <= atLeast) count++
  const visible = versions[count - 1]
  // Mutant: dirty-value-has-version
  return visible === undefined ? null : { ...visible, version: NO_VERSION }
}

/** Returns how many of a key's dirty versions, counted from the oldest, this consistency lets a read see. */
function countVersionsWithinBound(
  replica: Replica,
  versions: readonly DirtyVersion[],
  consistency: Consistency,
): number {
  switch (consistency.type) {
    case 'strong':
      return 0
    case 'eventual':
      return versions.length
    case 'bounded-versions':
      return Math.min(consistency.maxVersions, versions.length)
    case 'bounded-age': {
      // Check only the age of the oldest dirty version. If it has waited longer than `maxAgeMs` for its
      // commit, return no dirty version at all, because the newer ones cannot commit before it.
      const oldest = versions[0]
      const isRecent = oldest !== undefined && replica.nowMs - oldest.receivedAt <= consistency.maxAgeMs
      return isRecent ? versions.length : 0
    }
    default:
      return unreachable(consistency)
  }
}

/**
 * Whether a message from the predecessor has arrived within the last `maxAgeMs`. The head has no predecessor,
 * so it needs a valid lease instead.
 */
function hasRecentContact(replica: Replica, maxAgeMs: number): boolean {
  if (isHead(replica)) return isLeaseValid(replica)
  return replica.upstream?.linked === true && replica.nowMs - replica.upstream.heardAt <= maxAgeMs
}

function answerWeakScan(replica: Replica, read: WaitingRead, out: ReplicaOutbox): void {
  if (read.command.type !== 'scan') return
  const range = { skippedMax: SCAN_SKIPPED_KEYS_MAX, ...read.command }
  const { items, more, committed, skippedTo } = scanPageWithDirtyVersions(replica, range, (key) =>
    visibleDirtyVersion(replica, key, read.options),
  )
  if (isTooOld(replica, read.options.consistency, items))
    return fallBackToStrongRead(replica, { ...read, hasFoundExpired: true }, out)
  out.reply(read.request, {
    type: 'page',
    keys: items.map(({ key }) => key),
    values: items,
    more,
    committed,
    at: committed ? versionAtCommitPoint(replica) : versionOfLastEntry(replica),
    ...(skippedTo !== undefined && { skippedTo }),
  })
}

/** Answers weak reads that waited for entries which have now arrived. */
export function answerWeakReadsAfterCatchUp(replica: Replica, out: ReplicaOutbox): void {
  if (replica.readsAwaitingCatchUp.length > 0) runUnlessDamaged(replica, out, answerCaughtUpReads)
}

function answerCaughtUpReads(replica: Replica, out: ReplicaOutbox): void {
  const ready = replica.readsAwaitingCatchUp.filter((read) => !isBehind(replica, read))
  if (ready.length === 0) return
  replica.readsAwaitingCatchUp = replica.readsAwaitingCatchUp.filter((read) => isBehind(replica, read))
  for (const read of ready) {
    const { request, command, options } = read
    if (out.defer === undefined) onWeakRead(replica, read, out)
    else out.defer({ type: 'read', request, command, options })
  }
}

/** Whether a weak read still has to wait for entries, or for their commit. */
function isBehind(replica: Replica, { options, hasFoundExpired }: ReadAwaitingCatchUp): boolean {
  const { consistency, atLeast } = options
  if (!hasVersionSeenByClient(replica, atLeast)) return true
  const mustBeStrong =
    hasFoundExpired === true ||
    (consistency.type === 'bounded-age' && !hasRecentContact(replica, consistency.maxAgeMs))
  return mustBeStrong && atLeast > versionAtCommitPoint(replica)
}

/**
 * Fails the weak reads that have waited too long for a version that their client has already seen. There are
 * two possible causes. This replica may lag, and then another replica may have the version.
 * Or the client saw an uncommitted write that was later lost (docs/internals/PROTOCOL.md, trap 19).
 *
 * It also ends the reads whose clients no longer wait for a reply.
 */
export function timeOutWeakReads(replica: Replica, out: ReplicaOutbox): void {
  const isLate = ({ since, request }: WaitingRead) =>
    replica.nowMs - since >= timeoutWithRoundTripMs(replica, replica.limits.stallMs) ||
    out.isWanted?.(request) === false
  const late = replica.readsAwaitingCatchUp.filter(isLate)
  if (late.length === 0) return
  replica.readsAwaitingCatchUp = replica.readsAwaitingCatchUp.filter((read) => !isLate(read))
  failReads(replica, late, 'is behind what this client has seen', out)
}
