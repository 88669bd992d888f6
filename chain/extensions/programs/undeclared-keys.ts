/**
 * Keys that a program uses although its call does not declare them, as scripts do (docs/internals/chain.md).
 * They are known only after the run, so the replica then applies the same checks as to declared keys. If the
 * request would have been refused or would have waited, the run is discarded. That is safe, because a run has
 * no effect by itself: the head has not appended an entry yet, and the reply has not been sent.
 */

import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { keysOfCommand } from '../../../protocol/command-keys.ts'
import type { Failure, ProgramCall, ReadCommand } from '../../../protocol/commands.ts'
import { asKey, type Key } from '../../../protocol/ids.ts'
import { countSlots, rangesContainSlot, SLOT_COUNT, slotOfKey } from '../../../protocol/slots.ts'
import { newFailure, validateReadFields } from '../../commands/validation.ts'
import type { ChainLimits } from '../../limits.ts'
import type { UndeclaredKeyAccess } from './programs.ts'

/**
 * A command that reads all keys that a program has really used. The replica runs its usual checks on this
 * command, because the program's call may not declare all of them.
 */
export type UsedKeysReadCommand = Extract<ReadCommand, { type: 'get' | 'scan' }>

/** Stands for a program that has listed keys. This scan is only checked and never run, so any limit does. */
const SCAN_OF_ALL_KEYS = { type: 'scan', prefix: asKey(''), after: null, limit: 1 } as const

/** Collects the keys that one run of a program, such as a Lua script, uses without having declared them. */
export class UndeclaredKeyCollector implements UndeclaredKeyAccess {
  readonly #call: ProgramCall
  readonly #config: ChainConfig | null
  #keys: Set<Key> | null = null
  #usesAll = false

  constructor(call: ProgramCall, config: ChainConfig | null) {
    this.#call = call
    this.#config = config
  }

  get isOnlyChain(): boolean {
    return countSlots(this.#config?.slots ?? []) === SLOT_COUNT
  }

  // Mutant: undeclared-keys-unchecked
  use(key: Key): void {
    this.#keys ??= new Set(this.#call.keys)
    this.#keys.add(key)
  }

  // Mutant: listed-keys-unchecked
  useAll(): void {
    this.#usesAll = true
  }

  /**
   * A command that reads all keys that the run has used, or null if it has used only declared keys. If the
   * program has listed keys, this is a scan. But if it has also used a key of another chain, it is a `get`,
   * because the checks of a scan would not find that key.
   */
  get usedKeys(): UsedKeysReadCommand | null {
    if (this.#keys === null && !this.#usesAll) return null
    const keys = [...(this.#keys ?? [])]
    const isOwn = (key: Key) => rangesContainSlot(this.#config?.slots ?? [], slotOfKey(key))
    return this.#usesAll && (this.isOnlyChain || keys.every(isOwn)) ? SCAN_OF_ALL_KEYS : { type: 'get', keys }
  }
}

/**
 * Refuses a program, such as a Lua script, that has used an invalid key or a key of another chain. The error
 * is not `WRONG_CHAIN`, which would make the client retry. The retry would come here again, because the keys
 * that the call declares belong to this chain.
 *
 * @param isAboutToOwn - whether this chain is about to become the owner of the slots of all these keys.
 */
export function validateKeysUsedByProgram(
  usedKeys: UsedKeysReadCommand,
  { config, limits }: { readonly config: ChainConfig | null; readonly limits: ChainLimits },
  isAboutToOwn = false,
): Failure | null {
  const ownsAllKeys =
    isAboutToOwn ||
    keysOfCommand(usedKeys).every((key) => rangesContainSlot(config?.slots ?? [], slotOfKey(key)))
  const message = 'the script has used a key of another chain, and was undone; give all keys one {tag}'
  return validateReadFields(usedKeys, limits) ?? (ownsAllKeys ? null : newFailure('CROSS_CHAIN', message))
}
