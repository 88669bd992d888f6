/**
 * Programs are commands that the chain does not interpret itself, such as those of Redis. The server provides
 * a function that runs them. A program that writes runs once, at the head, and only its changes travel down
 * the chain. A read-only program runs at any replica, at one commit point.
 */

import {
  type Failure,
  isExpired,
  type Mutation,
  type ProgramCall,
  type ReadResult,
  type VersionedValue,
} from '../../../protocol/commands.ts'
import { type Key, type Millis, NEVER_EXPIRES, type Version } from '../../../protocol/ids.ts'
import type { KeyEvent } from '../../../protocol/key-events.ts'
import { overLimitMessage } from '../../../protocol/limits.ts'
import type { AbsentSince } from '../../../protocol/programs.ts'
import { newFailure } from '../../commands/validation.ts'
import type { ChainLimits } from '../../limits.ts'
import type { CleanStore, ItemReadMode, StoredItem } from '../../store/clean-store.ts'
import type { BackgroundStepBudget } from '../background/budget.ts'
import { scanVisibleKeys } from '../scans/visible-keys.ts'

/**
 * Lets a program, such as a Lua script, use keys that its call does not declare
 * (`undeclared-keys.ts`).
 */
export interface UndeclaredKeyAccess {
  /** Whether this chain owns all slots, so that no key can belong to another chain. */
  readonly isOnlyChain: boolean
  /**
   * Call this before the program reads or changes a key that its call does not declare. The replica checks
   * those keys afterwards, and may then discard the result and run the program again later.
   */
  use(key: Key): void
  /** Call this before the program lists keys. The replica then applies the checks of a scan. */
  useAll(): void
}

/** Tells whether an absent key has been absent all the time, for Redis's WATCH (`absent-keys.ts`). */
export interface AbsentKeyLookup {
  /** The number of this chain's last slot move. */
  readonly lastMove: number
  /** Whether a key that is absent now may have existed since an earlier read found it absent. */
  mayHaveExisted(key: Key, since: AbsentSince): boolean
}

export interface ProgramPageOptions {
  readonly prefix: Key
  readonly after: Key | null
  readonly limit: number
}

/** A page of the keys that clients see. */
export interface ProgramKeyPage {
  /** The items, expired ones included, perhaps without their values. Only an empty page means that there are no more. */
  readonly items: readonly StoredItem[]
  /** How many keys besides `items` were visited. They count toward the program's cost. */
  readonly skippedCount: number
}

/** The consistent view of the keys that a program runs on. */
export interface ProgramStoreView {
  /**
   * Returns the value of a key, or null if the key is absent. In a write, an expired key counts as absent. A
   * read-only program may get its value, and the caller of `runReadOnlyProgram` then decides what follows.
   */
  newest(key: Key, mode?: ItemReadMode): VersionedValue | null
  /**
   * Returns at most `limit` items whose keys begin with `prefix` and are greater than `after`, in byte order.
   * It is meant for the parts of collections, which have no expiry of their own.
   */
  newestFrom(options: ProgramPageOptions): readonly StoredItem[]
  /** Lists the keys that clients see. If absent, the program cannot list keys. */
  keysFrom?(options: ProgramPageOptions): ProgramKeyPage
  /** Returns the lookup for absent keys. It is not set if the replica remembers no deletions. */
  readonly absentKeys?: (() => AbsentKeyLookup) | undefined
  /** In a write, the version that the program's changes get. In a read, the commit point as a version. */
  readonly version: Version
  readonly wallMs: Millis
  /**
   * Set if every replica runs the program by itself, as with Raft. The outcome must then depend only on the
   * call and this view, or the replicas would diverge.
   */
  readonly isRepeated?: true
  /** Whether a long read may pause, because the replica can keep the state that it began on. */
  readonly mayPause?: boolean | undefined
  /** If absent, the program may use only its declared keys. */
  readonly undeclared?: UndeclaredKeyAccess | undefined
  /**
   * Set only if the replica itself makes the call, to clean up after a large trim of the collection that the
   * call's key names. The runner must then delete the parts that the trim has left behind, within this budget
   * (`collections/trims.ts`).
   */
  readonly trimBudget?: BackgroundStepBudget
}

export interface ProgramOutcome {
  readonly writes: readonly Mutation[]
  readonly reply: Uint8Array
  /** The keyspace events of the writes, in their order. */
  readonly events?: readonly KeyEvent[] | undefined
  /** Set if the program has paused. The reply is then empty. */
  readonly paused?: PausedProgram
}

/** A read of one large collection that has paused, so that other clients are served (`long-reads.ts`). */
export interface PausedProgram {
  /** All keys that it will still read begin with this prefix. */
  readonly prefix: Key
  /** The size of its reply so far. */
  readonly bytes: number
  /** Continues the read. The view must show the keys under `prefix` as they were when the program began. */
  resume(view: Pick<ProgramStoreView, 'newest' | 'newestFrom' | 'mayPause'>): ProgramOutcome
}

/**
 * Runs a program, such as a Lua script. It must not throw. If `isRepeated` is set, as with Raft, every
 * replica runs the program, so the result must be deterministic.
 */
export type ProgramRunner = (call: ProgramCall, view: ProgramStoreView) => ProgramOutcome

const EMPTY_OUTCOME: ProgramOutcome = { writes: [], reply: new Uint8Array(0) }

/** The default runner, which answers every program with an empty reply. */
export const noOpProgramRunner = (): ProgramOutcome => EMPTY_OUTCOME

export interface ReadOnlyProgramOptions
  extends Pick<ProgramStoreView, 'undeclared' | 'absentKeys' | 'mayPause'> {
  /** The commit point of the store, as a version. */
  readonly at: Version
  /** Called with each expired item that the program has read. */
  readonly onExpired?: (item: StoredItem) => void
  /** Returns a test for whether a stored key belongs to this chain, or null if all keys do. */
  readonly ownedKeyFilter?: () => ((key: Key) => boolean) | null
}

/** Runs a read-only program on the clean store. */
export function runReadOnlyProgram(
  call: ProgramCall,
  replica: {
    readonly store: CleanStore
    readonly programRunner: ProgramRunner
    readonly wallMs: Millis
    readonly limits: ChainLimits
  },
  { at, undeclared, absentKeys, mayPause, onExpired, ownedKeyFilter }: ReadOnlyProgramOptions,
): ProgramOutcome {
  const { store, wallMs, limits } = replica
  return replica.programRunner(call, {
    newest: (key, mode) => {
      const found = store.get(key, mode)
      if (found !== null && isExpired(found, wallMs)) onExpired?.({ key, ...found })
      return found
    },
    newestFrom: (options) => store.scan({ bytesMax: limits.pageBytesMax, ...options }),
    keysFrom: (options) => {
      const range = {
        bytesMax: limits.pageBytesMax,
        keysOnly: true,
        isOwn: ownedKeyFilter?.() ?? null,
        ...options,
      }
      return { items: scanVisibleKeys(store, range).items, skippedCount: 0 }
    },
    version: at,
    wallMs,
    mayPause,
    undeclared,
    absentKeys,
  })
}

/** Turns the outcome of a read-only program into the answer to a read at the commit point `at`. */
export function readOnlyProgramAnswer(
  { writes, reply }: ProgramOutcome,
  at: Version,
  limits: ChainLimits,
): ReadResult | Failure {
  if (writes.length > 0) return newFailure('BAD_ARGUMENT', 'this program changes keys: send it as a write')
  if (reply.length > limits.readBytesMax)
    return newFailure(
      'TOO_LARGE',
      overLimitMessage(`the reply has ${reply.length} bytes`, limits.readBytesMax),
    )
  const value = { value: reply, version: at, expiresAtWallMs: NEVER_EXPIRES }
  return { type: 'values', values: [value], committed: true, at }
}
