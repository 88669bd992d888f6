/**
 * Decides which keys a Lua script may use besides those that it declares in KEYS. This file checks the user's
 * permissions and the key's slot, at each command of the script. After the script has run, the replica checks
 * that it has these keys and may use them now (`undeclared-keys.ts`).
 */

import { validateKey } from '../../../chain/commands/validation.ts'
import type { UndeclaredKeyAccess } from '../../../chain/extensions/programs/programs.ts'
import { hasRoleOnPrefix, type Principal } from '../../../protocol/access.ts'
import type { Key } from '../../../protocol/ids.ts'
import { KEY_BYTES_MAX } from '../../../protocol/limits.ts'
import { slotOfKey } from '../../../protocol/slots.ts'
import { ReplyError } from '../resp/reply-error.ts'

/** The rules that decide which keys a Lua script may use besides those that it declares in KEYS. */
export interface UndeclaredKeyPolicy {
  readonly undeclared: UndeclaredKeyAccess
  /**
   * The users who must all have permission for such a key: the Redis client's user, and the user who sent the
   * commands to the replica.
   */
  readonly users: readonly Principal[]
  /**
   * True if the commands come from a Redis proxy. A script may then use any key of the chain. Otherwise it
   * may use only keys in the same slots as its declared KEYS.
   */
  readonly isOfProxy: boolean
}

/** Checks which keys one run of a Lua script may use, and tracks its KEYS for a caching client. */
export class ScriptKeyGuard {
  readonly #declared: ReadonlySet<Key>
  readonly #policy: UndeclaredKeyPolicy | null
  readonly #trackedKeys: Set<Key> | null
  #hasTrackedDeclaredKeys = false
  #slots: ReadonlySet<number> | null = null

  /**
   * @param program - the program that runs the script. Its `undeclaredKeyPolicy` says which undeclared keys
   * are allowed. At the first read, the declared keys are added to its `trackedKeys`, for a caching client.
   */
  constructor(
    declared: readonly Key[],
    program: {
      readonly undeclaredKeyPolicy: UndeclaredKeyPolicy | null
      readonly trackedKeys: Set<Key> | null
    },
  ) {
    this.#declared = new Set(declared)
    this.#policy = program.undeclaredKeyPolicy
    this.#trackedKeys = program.trackedKeys
  }

  /**
   * Call this before a command sees the key.
   * @throws {ReplyError} the script may not use the key.
   */
  admit(key: Key, role: 'read' | 'write'): void {
    // As in Redis 7.0, all KEYS of a script are tracked for a caching client once the script has read any
    // key.
    if (role === 'read' && this.#trackedKeys !== null && !this.#hasTrackedDeclaredKeys) {
      for (const declared of this.#declared) this.#trackedKeys.add(declared)
      this.#hasTrackedDeclaredKeys = true
    }
    if (this.#declared.has(key)) return
    const policy = this.#policy
    if (policy === null)
      throw new ReplyError('ERR Script attempted to access a key that is not among its KEYS')
    if (!policy.users.every((user) => hasRoleOnPrefix(user, role, key)))
      throw new ReplyError(
        "ERR The user executing the script can't access at least one of the keys mentioned in the command arguments",
      )
    const refusal = validateKey(key, KEY_BYTES_MAX)
    if (refusal !== null) throw new ReplyError(`ERR ${refusal.message}`)
    if (!policy.isOfProxy) this.#checkSlot(key, policy)
    policy.undeclared.use(key)
  }

  #checkSlot(key: Key, { undeclared }: UndeclaredKeyPolicy): void {
    this.#slots ??= new Set([...this.#declared].map(slotOfKey))
    if (this.#slots.size === 0 && !undeclared.isOnlyChain)
      throw new ReplyError('ERR a script without KEYS may use keys only in a cluster of one chain')
    if (this.#slots.size > 0 && !this.#slots.has(slotOfKey(key)))
      throw new ReplyError('ERR Script attempted to access keys that do not hash to the same slot')
  }
}
