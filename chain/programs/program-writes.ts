/** A program that writes runs at the head, on the newest versions, like any other write. */
import type { ProgramCall, VersionedValue } from '../../protocol/commands.ts'
import type { Key, Millis, Seq } from '../../protocol/ids.ts'
import type { ClientWrite, Outbox } from '../events.ts'
import type { WriteContext } from '../hooks.ts'
import { scanPageWithDirty } from '../scans/newest-page.ts'
import { refuseOrParkIfNotOwner, willOwnKeysSoon } from '../slots/slot-owner.ts'
import type { Replica } from '../state.ts'
import type { StoredItem } from '../store/clean-store.ts'
import type { ProgramOutcome, ProgramState, UndeclaredKeys } from './programs.ts'
import { UsedKeyCollector, type UsedKeysCommand, validateUsedKeys } from './undeclared-keys.ts'

/** Runs a program at the head, and notes in the context which keys it has used. */
export function runProgram(replica: Replica, call: ProgramCall, context: WriteContext): ProgramOutcome {
  // Mutant: programs-see-the-clean-store
  const run = new ProgramRun(replica, call, context)
  const outcome = replica.programRunner(call, run)
  context.usedKeys = run.all
  return outcome
}

/** One run of a program at the head: the state that it sees, and the keys that it uses. */
class ProgramRun extends UsedKeyCollector implements ProgramState {
  readonly seq: Seq
  readonly wallMs: Millis
  readonly undeclared: UndeclaredKeys = this
  readonly #replica: Replica
  readonly #context: WriteContext

  constructor(replica: Replica, call: ProgramCall, context: WriteContext) {
    super(call, replica.config)
    this.seq = context.seq
    this.wallMs = context.wallMs
    this.#replica = replica
    this.#context = context
  }

  newest(key: Key): VersionedValue | null {
    return this.#context.newest(key)
  }

  newestFrom(options: { prefix: Key; after: Key | null; limit: number }): readonly StoredItem[] {
    const { log } = this.#replica
    return scanPageWithDirty(this.#replica, options, (key) => log.newestDirtyVersion(key)).items
  }
}

/**
 * Checks the keys that a program, such as a Lua script, has used without declaring them. Such a key may be
 * invalid, belong to another chain, or be moving there. @returns true if the write was therefore refused or
 * must wait.
 */
export function refuseOrParkForUsedKeys(
  replica: Replica,
  write: ClientWrite,
  all: UsedKeysCommand | null,
  out: Outbox,
): boolean {
  if (all === null) return false
  const refusal = validateUsedKeys(all, replica, willOwnKeysSoon(replica, all.keys))
  if (refusal !== null) out.reply(write.request, refusal)
  return refusal !== null || refuseOrParkIfNotOwner(replica, write, out, all)
}
