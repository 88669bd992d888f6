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

/** How far the scripts of a program may reach. */
export interface Reach {
  readonly undeclared: UndeclaredKeys
  /** Each of these needs a grant for the key: the user of a Redis listener, and the sender of the program. */
  readonly users: readonly Principal[]
  /** Whether a proxy asks. Then keys may be anywhere in the chain, otherwise only in the slots of KEYS. */
  readonly isOfProxy: boolean
}

/** The keys of one run of a script. */
export class ScriptKeys {
  readonly #declared: ReadonlySet<Key>
  readonly #reach: Reach | null
  #tracked: Set<Key> | null
  #slots: ReadonlySet<number> | null = null

  /** @param program - its `reach`, and the keys that count as `read` if the client caches (see `Space`). */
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
    // As in Redis 7.0, a client that caches hears of all KEYS of a script that has read anything.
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
