/**
 * Decides which keys a script may use besides its KEYS. Grants and slots are checked here, at each command.
 * The replica checks after the run whether it has the keys, and may use them now (`undeclared-keys.ts`).
 */

import { refuseKey } from '../chain/commands/refusals.ts'
import type { UndeclaredKeys } from '../chain/programs/programs.ts'
import { mayOver, type Principal } from '../protocol/access.ts'
import type { Key } from '../protocol/ids.ts'
import { KEY_BYTES_MAX } from '../protocol/limits.ts'
import { slotOf } from '../protocol/slots.ts'
import { ReplyError } from './reply-error.ts'

/** Determines which keys the scripts of a program may use beyond their KEYS. */
export interface Reach {
  readonly undeclared: UndeclaredKeys
  /** Each of these needs a grant for the key: the user of a Redis listener, and the sender of the program. */
  readonly users: readonly Principal[]
  /**
   * True if the program comes from a proxy. Scripts may then use any key of the chain, and otherwise only
   * keys in the slots of KEYS.
   */
  readonly isOfProxy: boolean
}

/** The keys of one run of a script. */
export class ScriptKeys {
  readonly #declared: ReadonlySet<Key>
  readonly #reach: Reach | null
  #tracked: Set<Key> | null
  #slots: ReadonlySet<number> | null = null

  /**
   * @param program - provides `reach`, and the set `read` of tracked keys if the client caches (see `Space`).
   */
  constructor(
    declared: readonly Key[],
    program: { readonly reach: Reach | null; readonly read: Set<Key> | null },
  ) {
    this.#declared = new Set(declared)
    this.#reach = program.reach
    this.#tracked = program.read
  }

  /** Call this before a command sees the key. @throws {ReplyError} the script may not use it. */
  admit(key: Key, role: 'read' | 'write'): void {
    // As in Redis 7.0, all KEYS of a script are tracked for a caching client once the script has read any
    // key.
    if (role === 'read' && this.#tracked !== null) {
      for (const declared of this.#declared) this.#tracked.add(declared)
      this.#tracked = null
    }
    if (this.#declared.has(key)) return
    const reach = this.#reach
    if (reach === null)
      throw new ReplyError('ERR Script attempted to access a key that is not among its KEYS')
    if (!reach.users.every((user) => mayOver(user, role, key)))
      throw new ReplyError(
        "ERR The user executing the script can't access at least one of the keys mentioned in the command arguments",
      )
    const refusal = refuseKey(key, KEY_BYTES_MAX)
    if (refusal !== null) throw new ReplyError(`ERR ${refusal.message}`)
    if (this.#declared.size === 0) {
      if (!reach.undeclared.isOnlyChain)
        throw new ReplyError('ERR a script without KEYS may use keys only in a cluster of one chain')
    } else if (!reach.isOfProxy && !this.#isInDeclaredSlot(key))
      throw new ReplyError('ERR Script attempted to access keys that do not hash to the same slot')
    reach.undeclared.use(key)
  }

  #isInDeclaredSlot(key: Key): boolean {
    this.#slots ??= new Set([...this.#declared].map(slotOf))
    return this.#slots.has(slotOf(key))
  }
}
