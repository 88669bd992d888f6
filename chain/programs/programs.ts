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
} from '../../protocol/commands.ts'
import { asMillis, type Key, type Millis, type Seq } from '../../protocol/ids.ts'
import type { BackgroundStepBudget } from '../background/budget.ts'
import { newFailure } from '../commands/validation.ts'
import type { ChainLimits } from '../limits.ts'
import type { CleanStore, StoredItem } from '../store/clean-store.ts'

/**
 * Lets a program, such as a Lua script, use keys that the request does not list in advance
 * (`undeclared-keys.ts`).
 */
export interface UndeclaredKeyAccess {
  /** Whether this chain owns all slots, so that no key can belong to another chain. */
  readonly isOnlyChain: boolean
  /**
   * Call this before the program reads or changes a key that its request does not list. The replica checks
   * those keys afterwards, and may then discard the result and run the program again later.
   */
  use(key: Key): void
}

/** The consistent view of the keys that a program runs on. */
export interface ProgramStoreView {
  /** Returns the version of a key, or null if the key is absent, deleted or expired. */
  newest(key: Key): VersionedValue | null
  /**
   * Returns at most `limit` items whose keys begin with `prefix` and are greater than `after`, in byte order.
   * It is meant for the parts of collections, which have no expiry of their own.
   */
  newestFrom(options: { prefix: Key; after: Key | null; limit: number }): readonly StoredItem[]
  /** The version that the program's writes will get. It is unique to this run. */
  readonly seq: Seq
  readonly wallMs: Millis
  /**
   * Set if every replica runs the program by itself, as with Raft. The outcome must then depend only on this
   * state, or the replicas would diverge.
   */
  readonly isRepeated?: true
  /**
   * Set if the program reads only committed versions. Only then does a version number always identify the
   * same value, because a dirty version may be dropped and its number used again.
   */
  readonly isCommitted?: true
  /** If absent, the program may use only its declared keys. */
  readonly undeclared?: UndeclaredKeyAccess | undefined
  /**
   * Set if no client has made the call. The runner must then delete parts that a large trim has left of the
   * call's key, within this budget (`collections/trims.ts`).
   */
  readonly trimBudget?: BackgroundStepBudget
}

export interface ProgramOutcome {
  readonly writes: readonly Mutation[]
  readonly reply: Uint8Array
}

/**
 * Runs a program, such as a Lua script. It must not throw. If `isRepeated` is set, as with Raft, every
 * replica runs the program, so the result must be deterministic.
 */
export type ProgramRunner = (call: ProgramCall, state: ProgramStoreView) => ProgramOutcome

const NOTHING: ProgramOutcome = { writes: [], reply: new Uint8Array(0) }

/** The default runner, which answers every program with an empty reply. */
export const noOpProgramRunner = (): ProgramOutcome => NOTHING

/**
 * Runs a read-only program on the clean store, whose commit point is `at`, and returns its reply.
 *
 * @param onExpired - called with each expired item that the program has read.
 */
export function runReadOnlyProgram(
  call: ProgramCall,
  on: {
    readonly store: CleanStore
    readonly programRunner: ProgramRunner
    readonly wallMs: Millis
    readonly limits: ChainLimits
  },
  at: Seq,
  undeclared?: UndeclaredKeyAccess,
  onExpired?: (item: StoredItem) => void,
): ReadResult | Failure {
  const { store, wallMs, limits } = on
  const { writes, reply } = on.programRunner(call, {
    newest: (key) => {
      const found = store.get(key)
      if (found !== null && isExpired(found, wallMs)) onExpired?.({ key, ...found })
      return found
    },
    newestFrom: (options) => store.scan({ bytesMax: limits.pageBytesMax, ...options }),
    seq: at,
    wallMs,
    isCommitted: true,
    undeclared,
  })
  if (writes.length > 0) return newFailure('BAD_ARGUMENT', 'this program changes keys: send it as a write')
  if (reply.length > limits.readBytesMax)
    return newFailure('TOO_LARGE', `the reply has ${reply.length} bytes; the limit is ${limits.readBytesMax}`)
  const value = { value: reply, version: at, expiresAtWallMs: asMillis(0) }
  return { type: 'values', values: [value], committed: true, at }
}
