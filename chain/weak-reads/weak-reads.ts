/**
 * Eventual and bounded reads (CRAQ §2.4) show what this replica knows, committed or not, within a bound, and
 * never less than the client has already seen. A key that is past its time is stale data like any other: it
 * is shown until its deletion arrives, and only `bounded-age` limits for how long.
 */
import { type Consistency, isExpired, type ReadOptions, type Versioned } from '../../protocol/commands.ts'
import { asMillis, type Key, type Seq } from '../../protocol/ids.ts'
import { unreachable } from '../../protocol/invariants.ts'
import type { ClientRead, Outbox, WaitingRead } from '../events.ts'
import { yields } from '../leaving/leaving.ts'
import { type DirtyVersion, versionedOf } from '../log.ts'
import { failReads, strongRead, tooLarge, valuesOf, waitingReadOf } from '../read-path.ts'
import { newestPage, SKIPPED_MAX } from '../scans/newest-page.ts'
import { refusedForSlots, touchesGiven } from '../slots/slot-owner.ts'
import { committedVersion, lastVersion } from '../slots/version-clock.ts'
import { isHead, isLeaseValid, type Replica, selfMember } from '../state.ts'

declare module '../state.ts' {
  interface Extensions {
    /** Weak reads whose client has seen more than this replica has. */
    behindReads: WaitingRead[]
  }
}

/** Answers a weak read, or lets it wait until this replica has what its client has seen. */
export function onWeakRead(replica: Replica, read: ClientRead, out: Outbox): void {
  const waiting = waitingReadOf(replica, read)
  if (holdsToken(replica, read.options.atLeast)) weakRead(replica, waiting, out)
  else replica.behindReads.push(waiting)
}

/**
 * Whether this replica has everything that a client with this session token has seen. A token is a seq, and a
 * seq may be given twice (trap 6), so only a replica that cannot have been deposed may count its dirty
 * entries.
 */
export function holdsToken(replica: Replica, atLeast: Seq): boolean {
  if (atLeast <= committedVersion(replica)) return true
  if (yields(replica)) return false
  return atLeast <= lastVersion(replica) && isLeaseValid(replica) && selfMember(replica)?.serving === true
}

/** Shows what this replica knows, within the bound that was asked for (CRAQ §2.4). */
export function weakRead(replica: Replica, read: WaitingRead, out: Outbox): void {
  const { command, options } = read
  const { consistency } = options
  if (consistency.type === 'bounded-age' && !heardWithin(replica, consistency.maxAgeMs))
    return readStrongly(replica, read, out)
  // Only a strong read of slots that are given up names a version at which it is true.
  if (touchesGiven(replica, command) && options.atLeast <= committedVersion(replica))
    return strongRead(replica, read, out)
  if (refusedForSlots(replica, read, out)) return
  if (command.type === 'scan') return weakScan(replica, read, out)
  if (command.type === 'call') return strongRead(replica, read, out)
  let committed = true
  const values = valuesOf(replica, command.keys, (key) => {
    const dirty = visibleDirty(replica, key, options)
    if (dirty === null) return replica.store.get(key)
    committed = false
    return versionedOf(dirty)
  })
  if (values === null) return out.reply(read.request, tooLarge(replica))
  if (isTooOld(replica, consistency, values)) return readStrongly(replica, read, out)
  const at = committed ? committedVersion(replica) : lastVersion(replica)
  out.reply(read.request, { type: 'values', values, committed, at })
}

/** Turns a read whose bound this replica cannot keep into a strong one. */
function readStrongly(replica: Replica, read: WaitingRead, out: Outbox): void {
  if (read.options.atLeast <= committedVersion(replica)) return strongRead(replica, read, out)
  // Fewer entries have committed here than this client has seen.
  replica.behindReads.push(read)
}

/** Whether one of the values has been past its time for longer than the read allows. */
const isTooOld = (
  replica: Replica,
  consistency: Consistency,
  values: readonly (Versioned | null)[],
): boolean =>
  consistency.type === 'bounded-age' &&
  values.some((value) => isExpired(value, asMillis(replica.wallMs - consistency.maxAgeMs)))

/** Returns the newest dirty version that the bound allows; null if the clean one must be shown. */
function visibleDirty(
  replica: Replica,
  key: Key,
  { consistency, atLeast }: ReadOptions,
): DirtyVersion | null {
  const versions = replica.log.dirtyVersions(key)
  if (versions === null) return null
  let count = withinBound(replica, versions, consistency)
  // A client is shown again what it has seen, whatever the bound.
  while ((versions[count]?.version ?? Number.POSITIVE_INFINITY) <= atLeast) count++
  return versions[count - 1] ?? null
}

/** Counts the dirty versions of a key, oldest first, that may be shown. */
function withinBound(replica: Replica, versions: readonly DirtyVersion[], consistency: Consistency): number {
  switch (consistency.type) {
    case 'strong':
      return 0
    case 'eventual':
      return versions.length
    case 'bounded-versions':
      return Math.min(consistency.maxVersions, versions.length)
    case 'bounded-age': {
      // The oldest uncommitted version decides. If its commit is overdue, so are all that follow it.
      const oldest = versions[0]
      const young = oldest !== undefined && replica.nowMs - oldest.receivedAt <= consistency.maxAgeMs
      return young ? versions.length : 0
    }
    default:
      return unreachable(consistency)
  }
}

/**
 * Whether the predecessor was heard within this time. The head has none, because it is the chain's source.
 */
function heardWithin(replica: Replica, maxAgeMs: number): boolean {
  if (isHead(replica)) return isLeaseValid(replica)
  return replica.upstream?.linked === true && replica.nowMs - replica.upstream.heardAt <= maxAgeMs
}

function weakScan(replica: Replica, read: WaitingRead, out: Outbox): void {
  if (read.command.type !== 'scan') return
  const range = { skippedMax: SKIPPED_MAX, ...read.command }
  const { items, more, committed, skippedTo } = newestPage(replica, range, (key) =>
    visibleDirty(replica, key, read.options),
  )
  if (isTooOld(replica, read.options.consistency, items)) return readStrongly(replica, read, out)
  out.reply(read.request, {
    type: 'page',
    keys: items.map(({ key }) => key),
    values: items,
    more,
    committed,
    at: committed ? committedVersion(replica) : lastVersion(replica),
    ...(skippedTo !== undefined && { skippedTo }),
  })
}

/** Answers weak reads that waited for entries which have now arrived. */
export function releaseBehindReads(replica: Replica, out: Outbox): void {
  if (replica.behindReads.length === 0) return
  const ready = replica.behindReads.filter((read) => !isBehind(replica, read.options))
  if (ready.length === 0) return
  replica.behindReads = replica.behindReads.filter((read) => isBehind(replica, read.options))
  for (const read of ready) {
    const { request, command, options } = read
    if (out.defer === undefined) weakRead(replica, read, out)
    else out.defer({ type: 'read', request, command, options })
  }
}

/** Whether a weak read still has to wait for entries, or for their commit. */
function isBehind(replica: Replica, { consistency, atLeast }: ReadOptions): boolean {
  if (!holdsToken(replica, atLeast)) return true
  const mustBeStrong = consistency.type === 'bounded-age' && !heardWithin(replica, consistency.maxAgeMs)
  return mustBeStrong && atLeast > committedVersion(replica)
}

/**
 * Gives up reads whose token this replica cannot satisfy. The token names a write that has vanished (trap
 * 19), or this replica lags: another replica may know.
 */
export function giveUpBehindReads(replica: Replica, out: Outbox): void {
  const isLate = ({ since, request }: WaitingRead) =>
    replica.nowMs - since >= replica.limits.stallMs || out.isWanted?.(request) === false
  const late = replica.behindReads.filter(isLate)
  if (late.length === 0) return
  replica.behindReads = replica.behindReads.filter((read) => !isLate(read))
  failReads(replica, late, 'is behind what this client has seen', out)
}
