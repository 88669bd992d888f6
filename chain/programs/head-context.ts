import { type Call, isExpired, type Versioned } from '../../protocol/commands.ts'
import { asSeq, type Key, type Millis, type Seq } from '../../protocol/ids.ts'
import type { EvaluationContext } from '../commands/evaluate.ts'
import type { ClientWrite, Outbox } from '../events.ts'
import type { ChainLimits } from '../limits.ts'
import { newestPage } from '../scans/newest-page.ts'
import { areToCome, refusedForSlots } from '../slots/slot-owner.ts'
import { newestShift } from '../slots/version-clock.ts'
import type { Replica } from '../state.ts'
import type { StoredItem } from '../store/clean-store.ts'
import { newestOf } from '../write-path.ts'
import type { ProgramOutcome, ProgramState } from './programs.ts'
import { type AllKeys, refuseUsed, UsedKeys } from './undeclared-keys.ts'

/** The state that the head evaluates a command against. */
export class HeadContext implements EvaluationContext, ProgramState {
  readonly session: Seq
  readonly seq: Seq
  readonly keepsResult: boolean
  /** The keys that the command has found expired, or null if there are none. */
  expired: Key[] | null = null
  undeclared: UsedKeys | undefined = undefined
  readonly #replica: Replica

  constructor(replica: Replica, seq: Seq, keepsResult: boolean) {
    this.#replica = replica
    this.session = seq
    this.seq = asSeq(seq + newestShift(replica))
    this.keepsResult = keepsResult
  }

  get wallMs(): Millis {
    return this.#replica.wallMs
  }

  get limits(): ChainLimits {
    return this.#replica.limits
  }

  /** Returns the newest version of a key. An expired key counts as absent. */
  newest(key: Key): Versioned | null {
    const newest = newestOf(this.#replica, key)
    if (!isExpired(newest, this.wallMs)) return newest
    this.expired ??= []
    this.expired.push(key)
    return null
  }

  newestFrom(options: { prefix: Key; after: Key | null; limit: number }): readonly StoredItem[] {
    const { log } = this.#replica
    return newestPage(this.#replica, options, (key) => log.newestDirtyVersion(key)).items
  }

  call(call: Call): ProgramOutcome {
    this.undeclared = new UsedKeys(call, this.#replica.config)
    return this.#replica.programRunner(call, this)
  }
}

/**
 * Checks the keys that a program, such as a Lua script, has used without declaring them. Such a key may be
 * invalid, belong to another chain, or be moving there. @returns true if the write was therefore refused or
 * must wait.
 */
export function isWriteDiscarded(
  replica: Replica,
  write: ClientWrite,
  all: AllKeys | null,
  out: Outbox,
): boolean {
  if (all === null) return false
  const refusal = refuseUsed(all, replica, areToCome(replica, all.keys))
  if (refusal !== null) out.reply(write.request, refusal)
  return refusal !== null || refusedForSlots(replica, write, out, all)
}
