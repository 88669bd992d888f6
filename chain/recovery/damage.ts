/**
 * Decides what a replica does when its own data is damaged (docs/internals/damage.md).
 *
 * A store throws `DamagedRowError` instead of returning a damaged row, and tells the server. The server sends
 * the event `damaged-row` if only a value is damaged, and `damaged` otherwise. So the code that reads need
 * not report the error. The error is caught where nothing has changed yet: around one request, and around one
 * piece of background work. Both read first, and only then append or send.
 */
import type { Failure, VersionedValue } from '../../protocol/commands.ts'
import { asMillis, NEVER_EXPIRES, NO_VERSION, type RowId, type ServerId } from '../../protocol/ids.ts'
import { type ScrubFinding, winnersOf } from '../../protocol/scrub.ts'
import { newFailure } from '../commands/validation.ts'
import type { ReplicaEvent, ReplicaOutbox } from '../events.ts'
import type { Replica } from '../state.ts'
import { DamagedRowError } from '../store/clean-store.ts'
import { DifferingKeyError } from '../store/guarded-store.ts'

/** Whether no other member serves, so that no other server is known to have every acknowledged write. */
const isOnlyCopy = ({ config, self }: Replica): boolean =>
  config?.members.some(({ server, serving }) => serving && server !== self) !== true

export const otherServingMembers = ({ config, self }: Replica): ServerId[] =>
  (config?.members ?? []).flatMap(({ server, serving }) => (serving && server !== self ? server : []))

/** Whether no other serving member has a sound copy of a damaged row. `row` is null if it is not known. */
export function isRowLost(replica: Replica, row: RowId | null): boolean {
  const lackedBy = row === null ? undefined : replica.damagedRows.get(row)?.lackedBy
  return otherServingMembers(replica).every((server) => lackedBy?.has(server))
}

/** Whether another serving member is known to have the right rows of a key or range that is refused here. */
export const isRightElsewhere = (replica: Replica, finding: ScrubFinding | undefined): boolean =>
  finding !== undefined && otherServingMembers(replica).some((server) => winnersOf(finding).includes(server))

/**
 * Whether the running scrub trusts another serving member, and not this one. This store may then have more
 * wrong rows than the scrub has found yet, so mirrors, backups, joiners and slot moves must not copy it.
 */
// Mutant: outvoted-member-is-copied
export function isUnfitToCopy(replica: Replica): boolean {
  const { store, self, tailReadsOnly, hasPrimary } = replica
  const trusted = store.trustedMembers
  // Under these protocols, a reader may have no other member to ask.
  if (trusted === undefined || tailReadsOnly || hasPrimary) return false
  return !trusted.includes(self) && otherServingMembers(replica).some((server) => trusted.includes(server))
}

/** Whether a scrub has shown that another serving member has better rows, and so should be the head. */
// Mutant: outvoted-head-stays
export function isOutvoted(replica: Replica): boolean {
  return isUnfitToCopy(replica) || replica.store.refusals.some((one) => isRightElsewhere(replica, one))
}

/** Whether a row cannot be read here, and no serving member can supply it. */
export function hasLostRow(replica: Replica): boolean {
  const { damagedRows, store } = replica
  if (store.refusals.some((finding) => !isRightElsewhere(replica, finding))) return true
  return damagedRows.size > 0 && [...damagedRows.keys()].some((row) => isRowLost(replica, row))
}

/**
 * Marks a row for its repair. Only the requests that need this row are refused meanwhile. After more than
 * `damagedRowsMax` such rows, the whole store is reported as damaged instead.
 */
export function onDamagedRow(
  replica: Replica,
  { row, reason }: Extract<ReplicaEvent, { type: 'damaged-row' }>,
  out: ReplicaOutbox,
): void {
  const { damagedRows, limits } = replica
  if (damagedRows.has(row) || isStoreDistrusted(replica)) return
  if (++replica.damagedRowCount > limits.damagedRowsMax)
    return out.reportDamage?.(`more than ${limits.damagedRowsMax} rows were found damaged`)
  damagedRows.set(row, {
    reason,
    lackedBy: new Set(),
    lastAsked: null,
    reply: null,
    pausedUntil: asMillis(0),
  })
  storeDamagedRows(replica)
  out.reportRow?.(row, 'damaged')
}

export function storeDamagedRows({ store, damagedRows }: Replica): void {
  store.setMeta({ damagedRows: [...damagedRows.keys()] })
}

/**
 * Whether this replica must not use its store at all, because it is damaged and another member has the data.
 * Checksums do not show a row that is missing or stale, and such damage seldom comes alone. The replica still
 * passes entries and acks on, until the manager drops it.
 */
export const isStoreDistrusted = (replica: Replica): boolean =>
  replica.damage !== null && !isOnlyCopy(replica)

export const distrustedStoreFailure = ({ self, chain }: Replica): Failure =>
  newFailure('NOT_SERVING', `the data of ${chain} on ${self} is damaged; ask another replica`)

/**
 * Returns the answer to a request that has met a damaged row. The request has had no effect.
 *
 * @throws `error`, unless it is a `DamagedRowError`.
 */
export function failureForDamagedRow(replica: Replica, error: unknown): Failure {
  if (!(error instanceof DamagedRowError)) throw error
  if (error instanceof DifferingKeyError) {
    const { finding } = error
    if (isRightElsewhere(replica, finding)) return distrustedStoreFailure(replica)
    const what =
      'row' in finding
        ? 'a key that this request needs, and no serving member is known to be right'
        : 'so many keys that whole ranges are refused, and this request needs a key in one of them'
    return newFailure(
      'DAMAGED',
      `the members of ${replica.chain} differ in ${what}. See "Scrubs" in docs/operating/DAMAGED-FILES.md`,
    )
  }
  // A retry can succeed if another member has the row. A numeric row id names a session, and then a retry
  // gets an answer even if every copy is damaged, because the head expires such a session.
  if (typeof error.row === 'number' || !isRowLost(replica, error.row)) return distrustedStoreFailure(replica)
  const others = isOnlyCopy(replica) ? 'no other server has all writes' : 'on every other member'
  // The error's own text stays in the log. It names files, and perhaps a key that this user may not see.
  return newFailure(
    'DAMAGED',
    `a row that this request needs is damaged on ${replica.self}, and ${others} of ${replica.chain}. ` +
      `See "Damaged data" in docs/operating/DAMAGED-FILES.md`,
  )
}

/**
 * Returns what `read` returns, or `otherwise` if it meets a damaged row. A later try may find it repaired.
 */
export function orIfDamaged<Result, Other>(read: () => Result, otherwise: Other): Result | Other {
  try {
    return read()
  } catch (error) {
    if (error instanceof DamagedRowError) return otherwise
    throw error
  }
}

/**
 * Runs a piece of work that reads the store and that no request waits for. A damaged row ends only this
 * work, and the rest of the step still happens. Timers and retries begin the work again.
 */
export function runUnlessDamaged(
  replica: Replica,
  out: ReplicaOutbox,
  work: (replica: Replica, out: ReplicaOutbox) => void,
): void {
  if (isStoreDistrusted(replica)) return
  try {
    work(replica, out)
  } catch (error) {
    if (!(error instanceof DamagedRowError)) throw error
  }
}

/** The stand-in for a value of which no sound copy is left. */
export const UNKNOWN_VERSION: VersionedValue = {
  value: new Uint8Array(0),
  version: NO_VERSION,
  expiresAtWallMs: NEVER_EXPIRES,
}

/**
 * Returns an empty value in place of a damaged row, for a write that does not depend on the old value. Such a
 * write can therefore repair a key that has no sound copy left, or in which the members differ.
 *
 * @throws `error` if it is not a `DamagedRowError`, or if another member may still supply the row.
 */
export function standInForDamagedRow(replica: Replica, error: unknown): VersionedValue {
  if (error instanceof DifferingKeyError) return UNKNOWN_VERSION
  if (error instanceof DamagedRowError && isRowLost(replica, error.row)) return UNKNOWN_VERSION
  throw error
}

/** Whether this replica needs a snapshot that replaces its damaged data, and is not receiving one yet. */
export const needsRebuild = ({ damage, serving, incoming }: Replica): boolean =>
  damage !== null && !serving && incoming?.isRebuild !== true
