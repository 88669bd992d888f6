/**
 * Decides which keys a Lua script may use besides those that it declares in KEYS. This file checks the user's
 * permissions and the key's slot, at each command of the script. After the script has run, the replica checks
 * that it has these keys and may use them now (`chain/extensions/programs/undeclared-keys.ts`).
 */

import { validateKey } from '../../../chain/commands/validation.ts'
import type { UndeclaredKeyAccess } from '../../../chain/extensions/programs/programs.ts'
import { hasRoleOnPrefix, type Principal } from '../../../protocol/access.ts'
import type { Key } from '../../../protocol/ids.ts'
import { KEY_BYTES_MAX } from '../../../protocol/limits.ts'
import { slotOfKey } from '../../../protocol/slots.ts'
import { ReplyError } from '../resp/reply-error.ts'

/** The rules for an *undeclared* key: a key that a Lua script uses but does not list in KEYS. */
export interface UndeclaredKeyPolicy {
  /** Tells the replica which undeclared keys the script has used, so that it can check them afterwards. */
  readonly undeclared: UndeclaredKeyAccess
  /**
   * The users who must all have permission for an undeclared key: the Redis client's user, and the user who
   * sent the program to the replica.
   */
  readonly users: readonly Principal[]
  /**
   * True if the program comes from a Redis listener in proxy mode. A script may then use any key of the
   * chain. Otherwise it may use only keys in the slots of its KEYS. A script without KEYS has no such slots,
   * and may use keys only if the cluster has a single chain.
   */
  readonly isFromProxy: boolean
}

/**
 * Checks each key that one run of a Lua script uses. If the client caches what it reads (`CLIENT TRACKING`),
 * the guard also records the script's KEYS as read.
 */
export class ScriptKeyGuard {
  readonly #declared: ReadonlySet<Key>
  readonly #policy: UndeclaredKeyPolicy | null
  readonly #trackedKeys: Set<Key> | null
  #hasTrackedDeclaredKeys = false
  /** The slots of the declared keys, or null until they are first needed. */
  #declaredSlots: ReadonlySet<number> | null = null

  /**
   * @param declared - the script's KEYS.
   * @param program.undeclaredKeyPolicy - null if the script may use only its KEYS.
   * @param program.trackedKeys - collects the keys that a caching client has read, or is null without one.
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
   * Checks that the script may use a key, and records the use for the replica and for a caching client. Call
   * this before a command of the script reads or writes the key.
   * @throws {ReplyError} the script may not use the key.
   */
  admit(key: Key, role: 'read' | 'write'): void {
    if (role === 'read') this.#trackDeclaredKeys()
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
    if (!policy.isFromProxy) this.#checkSlot(key, policy)
    policy.undeclared.use(key)
  }

  /** Tracks all KEYS, whichever key the script has read. Redis 7.0 does the same. */
  #trackDeclaredKeys(): void {
    if (this.#trackedKeys === null || this.#hasTrackedDeclaredKeys) return
    for (const key of this.#declared) this.#trackedKeys.add(key)
    this.#hasTrackedDeclaredKeys = true
  }

  #checkSlot(key: Key, { undeclared }: UndeclaredKeyPolicy): void {
    this.#declaredSlots ??= new Set([...this.#declared].map(slotOfKey))
    if (this.#declaredSlots.size === 0 && !undeclared.isOnlyChain)
      throw new ReplyError('ERR a script without KEYS may use keys only in a cluster of one chain')
    if (this.#declaredSlots.size > 0 && !this.#declaredSlots.has(slotOfKey(key)))
      throw new ReplyError('ERR Script attempted to access keys that do not hash to the same slot')
  }
}
