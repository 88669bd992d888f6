/**
 * A copy of the cluster's users, kept up to date from the coordinators. While no coordinator answers, the
 * last known state is used.
 */
import type { CoordinatorClient, Stop } from '../../client/coordinator/api.ts'
import type { AccessGrant, Principal } from '../../protocol/access.ts'
import type { UserDirectory, UserPassword, UserPasswords } from '../../protocol/scram.ts'
import { CLUSTER_ZNODE_PATHS, userZnodePath } from '../cluster-znodes.ts'
import type { Logger } from '../logger.ts'
import { type StoredPassword, USERS_MAX, userFromJson, whyInvalidUserName } from './user-znode.ts'

/**
 * The number of users that a server reads, each with a watch of its own. It is far above `USERS_MAX`, because
 * concurrent commands, a restore or `znode create` can exceed that limit, and must lock nobody out.
 */
export const FOLLOWED_USERS_MAX = 5 * USERS_MAX

/**
 * A user who has logged in with one of its passwords. The connections keep a reference to this object, so a
 * change of the user's znode changes their grants immediately. When the user is removed or this password
 * stops being valid, the object loses all grants.
 */
class UserPrincipal implements Principal {
  readonly name: string
  readonly member = false
  readonly record: StoredPassword
  /** The salt as text. A new password gets a new salt, unless the old password is kept. */
  readonly generation: string
  readonly passwordId: string | undefined
  grants: readonly AccessGrant[] = []
  usesOldPassword = false

  constructor(name: string, record: StoredPassword) {
    this.name = name
    this.record = record
    this.generation = Buffer.from(record.salt).toString('base64url')
    this.passwordId = record.id
  }

  get password(): UserPassword {
    return { principal: this, ...this.record }
  }

  hasPassword(record: StoredPassword): boolean {
    return (
      Buffer.compare(record.storedKey, this.record.storedKey) === 0 &&
      Buffer.compare(record.salt, this.record.salt) === 0 &&
      record.iterations === this.record.iterations &&
      record.id === this.record.id
    )
  }
}

/**
 * A change that affects a user's connections.
 * - `grants`: the user's znode was read again, so the grants may have changed.
 * - `gone`: the user was removed, or the password is no longer valid. The connections must log in again.
 */
type UserChange = 'grants' | 'gone'

export class ClusterUserCache implements UserDirectory {
  readonly #logger: Logger
  /** Each user has one principal for the current password, and a second one while an old password is kept. */
  readonly #users = new Map<string, readonly UserPrincipal[]>()
  readonly #stopWatchByName = new Map<string, Stop>()
  /** Names of the users whose znodes have not been read yet. */
  readonly #unreadNames = new Set<string>()
  /** Whether the list of user names has been read in the current session. */
  #hasNames = false
  #hasLoaded = false
  readonly #changeCallbacks = new Set<(principal: Principal, change: UserChange) => void>()
  #stopNamesWatch: Stop = () => {}

  constructor(logger: Logger) {
    this.#logger = logger
  }

  /** Finds the records that check a user's passwords, and the grants of that user. */
  find(name: string): UserPasswords | null {
    const [current, old] = this.#users.get(name) ?? []
    return current === undefined ? null : { old: old?.password, ...current.password }
  }

  /** Whether all users have been read from the coordinators. */
  isComplete(): boolean {
    return this.#hasNames && this.#unreadNames.size === 0
  }

  /** Whether `isComplete` has been true at least once. A new session or a new user does not reset it. */
  hasLoaded(): boolean {
    return this.#hasLoaded
  }

  /** Returns all users, sorted by name. */
  list(): readonly Principal[] {
    return [...this.#users.values()]
      .flatMap(([current]) => current ?? [])
      .sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  /** Calls back when the grants of a user may have changed, and when a user has lost access. */
  onChange(callback: (principal: Principal, change: UserChange) => void): Stop {
    this.#changeCallbacks.add(callback)
    return () => this.#changeCallbacks.delete(callback)
  }

  /**
   * Starts to watch the users' znodes through this session with the coordinators, instead of the previous
   * session. The users that are already known stay valid meanwhile.
   */
  follow(client: CoordinatorClient): void {
    this.#stopNamesWatch()
    for (const stop of this.#stopWatchByName.values()) stop()
    this.#stopWatchByName.clear()
    this.#unreadNames.clear()
    this.#hasNames = false
    this.#stopNamesWatch = client.watchChildren(CLUSTER_ZNODE_PATHS.users, (names) =>
      this.#onNames(client, names ?? []),
    )
  }

  #onNames(client: CoordinatorClient, names: readonly string[]): void {
    if (names.length > FOLLOWED_USERS_MAX)
      this.#logger.error(
        { users: names.length },
        `more than ${FOLLOWED_USERS_MAX} users: the last ones cannot log in`,
      )
    const listed = new Set(names.slice(0, FOLLOWED_USERS_MAX))
    this.#hasNames = true
    for (const [name, stop] of this.#stopWatchByName) {
      if (listed.has(name)) continue
      stop()
      this.#stopWatchByName.delete(name)
      this.#unreadNames.delete(name)
    }
    for (const name of this.#users.keys()) if (!listed.has(name)) this.#forget(name)
    for (const name of listed) {
      if (this.#stopWatchByName.has(name)) continue
      this.#unreadNames.add(name)
      const stop = client.watchData(userZnodePath(name), (znode) => {
        this.#unreadNames.delete(name)
        if (znode === null) this.#forget(name)
        else this.learn(name, new TextDecoder().decode(znode.data))
        this.#hasLoaded ||= this.isComplete()
      })
      this.#stopWatchByName.set(name, stop)
    }
    this.#hasLoaded ||= this.isComplete()
  }

  /**
   * Updates a user from the content of its znode. Invalid content locks the user out. That is the safe
   * choice, because the operator may have meant to remove access.
   */
  learn(name: string, json: string): void {
    const znode = whyInvalidUserName(name) === null ? userFromJson(json) : null
    if (znode === null) {
      this.#logger.error(
        { znode: userZnodePath(name) },
        `${userZnodePath(name)} is not a valid user record, so this user cannot log in: run \`catenary user remove\`, and add the user again`,
      )
      return this.#forget(name)
    }
    const known = this.#users.get(name) ?? []
    const records = znode.oldRecord === undefined ? [znode.record] : [znode.record, znode.oldRecord]
    const principals = records.map((record) => {
      const principal = known.find((one) => one.hasPassword(record)) ?? new UserPrincipal(name, record)
      principal.grants = znode.grants
      principal.usesOldPassword = record === znode.oldRecord
      return principal
    })
    this.#users.set(name, principals)
    for (const principal of known) {
      if (principals.includes(principal)) this.#notifyChange(principal, 'grants')
      else this.#revoke(principal)
    }
  }

  #forget(name: string): void {
    const known = this.#users.get(name) ?? []
    this.#users.delete(name)
    for (const principal of known) this.#revoke(principal)
  }

  #revoke(principal: UserPrincipal): void {
    principal.grants = []
    principal.usesOldPassword = false
    this.#notifyChange(principal, 'gone')
  }

  #notifyChange(principal: UserPrincipal, change: UserChange): void {
    for (const callback of [...this.#changeCallbacks]) callback(principal, change)
  }
}
