/**
 * Programs: commands that the chain does not know itself, such as those of Redis. The host of a replica
 * gives a function that runs them. A program that writes runs once, at the head; only its changes travel
 * down the chain. One that reads runs at any replica, at one commit point.
 */
import {
  type Call,
  type Failure,
  isExpired,
  type Mutation,
  type ReadResult,
  type Versioned,
} from '../../protocol/commands.ts'
import { asMillis, type Key, type Millis, type Seq } from '../../protocol/ids.ts'
import { failure } from '../commands/refusals.ts'
import type { ChainLimits } from '../limits.ts'
import type { CleanStore, StoredItem } from '../store/clean-store.ts'

/** Lets a program use keys that its call does not declare (`undeclared-keys.ts`). */
export interface UndeclaredKeys {
  /** Whether this chain has all slots. */
  readonly isOnlyChain: boolean
  /** Call this before such a key is read or changed. The run may be discarded for it, and repeated later. */
  use(key: Key): void
}

/** The keys as they all stand at one moment. */
export interface ProgramState {
  /** Returns the version of a key; null where it is absent, deleted or expired. */
  newest(key: Key): Versioned | null
  /**
   * Returns what begins with `prefix` and is greater than `after`, in byte order, at most `limit` items.
   * It is meant for the parts of collections, which have no expiry of their own.
   */
  newestFrom(options: { prefix: Key; after: Key | null; limit: number }): readonly StoredItem[]
  /** The version of what the program writes. No other program has the same. */
  readonly seq: Seq
  readonly wallMs: Millis
  /** Whether other replicas run the program, too. Then only this state may decide its outcome. */
  readonly isRepeated?: true
  /** Whether this is a read of committed versions. Only then does a version always mean the same value. */
  readonly isCommitted?: true
  /** Absent: the program may use its declared keys alone. */
  readonly undeclared?: UndeclaredKeys | undefined
}

export interface ProgramOutcome {
  readonly writes: readonly Mutation[]
  readonly reply: Uint8Array
}

/**
 * Runs a program. It must not throw. With `isRepeated` it must depend on its arguments alone: replicas of
 * a quorum all run it, and have to agree.
 */
export type ProgramRunner = (call: Call, state: ProgramState) => ProgramOutcome

const NOTHING: ProgramOutcome = { writes: [], reply: new Uint8Array(0) }

/** Answers every program with an empty reply. A replica whose host knows none has this. */
export const noPrograms = (): ProgramOutcome => NOTHING

/**
 * Answers a read with the reply of a program, which runs on the clean store as it stands at `at`.
 *
 * @param onExpired - hears of each item that the program has seen although it is past its time.
 */
export function answerCall(
  call: Call,
  on: {
    readonly store: CleanStore
    readonly programRunner: ProgramRunner
    readonly wallMs: Millis
    readonly limits: ChainLimits
  },
  at: Seq,
  undeclared?: UndeclaredKeys,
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
  if (writes.length > 0) return failure('BAD_ARGUMENT', 'this program changes keys: send it as a write')
  if (reply.length > limits.readBytesMax)
    return failure('TOO_LARGE', `the reply has ${reply.length} bytes; the limit is ${limits.readBytesMax}`)
  const value = { value: reply, version: at, expiresAtWallMs: asMillis(0) }
  return { type: 'values', values: [value], committed: true, at }
}
