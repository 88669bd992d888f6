/**
 * What a replica does when its own data is damaged (docs/architecture/damage.md).
 *
 * A store throws `DamagedRowError` instead of returning a damaged row, and tells the server, which sends the
 * event `damaged`. The replica catches the error where nothing has changed yet: around one request, and
 * around one piece of its own work. Both read first, and only then append or send.
 */
import type { Failure, VersionedValue } from '../../protocol/commands.ts'
import { asMillis, NO_SEQ } from '../../protocol/ids.ts'
import { newFailure } from '../commands/validation.ts'
import type { ReplicaOutbox } from '../events.ts'
import type { Replica } from '../state.ts'
import { DamagedRowError } from '../store/clean-store.ts'

/** Whether no other member serves, so that no other server is known to have every acknowledged write. */
const isOnlyCopy = ({ config, self }: Replica): boolean =>
  config?.members.some(({ server, serving }) => serving && server !== self) !== true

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
  if (!isOnlyCopy(replica)) return distrustedStoreFailure(replica)
  // The error's own text stays in the log. It names files, and perhaps a key that this user may not see.
  return newFailure(
    'DAMAGED',
    `a row that this request needs is damaged on ${replica.self}, and no other server has all writes of ` +
      `${replica.chain}. See "Damaged data" in docs/OPERATIONS.md`,
  )
}

/** Returns what `read` returns, or `otherwise` if it meets a damaged row. */
export function orIfDamaged<Result, Other>(read: () => Result, otherwise: Other): Result | Other {
  try {
    return read()
  } catch (error) {
    if (error instanceof DamagedRowError) return otherwise
    throw error
  }
}

/**
 * Runs a piece of work that reads the store and that no request waits for. It ends at a damaged row, so that
 * the rest of the step still happens. Timers and retries begin it again.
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

const UNKNOWN_VERSION: VersionedValue = {
  value: new Uint8Array(0),
  version: NO_SEQ,
  expiresAtWallMs: asMillis(0),
}

/**
 * Returns what a write sees of a damaged row that it replaces whatever it holds: an empty value. So such a
 * write heals the key in the only copy.
 *
 * @throws `error` if it is no `DamagedRowError`, or if another member can do the write with the real value.
 */
export function standInForDamagedRow(replica: Replica, error: unknown): VersionedValue {
  if (error instanceof DamagedRowError && isOnlyCopy(replica)) return UNKNOWN_VERSION
  throw error
}

/** Whether this replica needs a snapshot that replaces its damaged data, and is not receiving one yet. */
export const needsRebuild = ({ damage, serving, incoming }: Replica): boolean =>
  damage !== null && !serving && incoming?.isRebuild !== true
