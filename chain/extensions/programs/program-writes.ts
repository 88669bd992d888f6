/** A program that writes runs at the head, on the newest versions, like any other write. */
import { keysOfCommand } from '../../../protocol/command-keys.ts'
import type { ProgramCall, VersionedValue } from '../../../protocol/commands.ts'
import type { Key, Millis, Version } from '../../../protocol/ids.ts'
import type { ClientWrite, ReplicaOutbox } from '../../events.ts'
import type { WriteEvaluationContext } from '../../hooks.ts'
import type { Replica } from '../../state.ts'
import type { ItemReadMode, StoredItem } from '../../store/clean-store.ts'
import { scanPageWithDirtyVersions } from '../scans/dirty-scan.ts'
import { isAboutToOwnMovedKeys, refuseOrHoldIfNotSlotOwner } from '../slots/slot-owner.ts'
import { absentKeyLookup } from './absent-keys.ts'
import type {
  AbsentKeyLookup,
  ProgramKeyPage,
  ProgramOutcome,
  ProgramPageOptions,
  ProgramStoreView,
  UndeclaredKeyAccess,
} from './programs.ts'
import {
  UndeclaredKeyCollector,
  type UsedKeysReadCommand,
  validateKeysUsedByProgram,
} from './undeclared-keys.ts'

/** Runs a program at the head. If it uses undeclared keys, `context.usedKeys` is set for their check. */
export function runProgramAtHead(
  replica: Replica,
  call: ProgramCall,
  context: WriteEvaluationContext,
): ProgramOutcome {
  // Mutant: programs-see-the-clean-store
  const run = new ProgramRun(replica, call, context)
  const outcome = replica.programRunner(call, run)
  context.usedKeys = run.usedKeys
  return outcome
}

/** One run of a program at the head: the state that it sees, and the keys that it uses. */
class ProgramRun extends UndeclaredKeyCollector implements ProgramStoreView {
  readonly version: Version
  readonly wallMs: Millis
  readonly undeclared: UndeclaredKeyAccess = this
  readonly #replica: Replica
  readonly #context: WriteEvaluationContext

  constructor(replica: Replica, call: ProgramCall, context: WriteEvaluationContext) {
    super(call, replica.config)
    this.version = context.version
    this.wallMs = context.wallMs
    this.#replica = replica
    this.#context = context
  }

  newest(key: Key, mode?: ItemReadMode): VersionedValue | null {
    return this.#context.newest(key, mode)
  }

  newestFrom(options: ProgramPageOptions & { readonly keysOnly?: boolean }): readonly StoredItem[] {
    const { log } = this.#replica
    return scanPageWithDirtyVersions(this.#replica, options, (key) => log.newestDirtyVersion(key)).items
  }

  keysFrom(options: ProgramPageOptions): ProgramKeyPage {
    const items = this.newestFrom({ keysOnly: true, ...options })
    // The scan also visits the dirty keys, to merge them into the page.
    return { items, skippedCount: this.#replica.log.dirtyKeyCount }
  }

  absentKeys(): AbsentKeyLookup {
    return absentKeyLookup(this.#replica)
  }
}

/**
 * Checks the keys that a program, such as a Lua script, has used without declaring them. Such a key may be
 * invalid, belong to another chain, or be moving there.
 *
 * @returns true if the write was therefore refused or must wait.
 */
export function refuseOrHoldWriteForUndeclaredKeys(
  replica: Replica,
  write: ClientWrite,
  usedKeys: UsedKeysReadCommand | null,
  out: ReplicaOutbox,
): boolean {
  if (usedKeys === null) return false
  const refusal = validateKeysUsedByProgram(
    usedKeys,
    replica,
    isAboutToOwnMovedKeys(replica, keysOfCommand(usedKeys)),
  )
  if (refusal !== null) out.reply(write.request, refusal)
  return refusal !== null || refuseOrHoldIfNotSlotOwner(replica, write, out, usedKeys)
}
