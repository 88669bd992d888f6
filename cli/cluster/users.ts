/** Reads and writes users. They are stored in znodes that only the cluster and its admins can access. */

import { randomUUID } from 'node:crypto'
import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import { type AccessGrant, grantFromText, grantToText } from '../../protocol/access.ts'
import { escapeLine } from '../../protocol/escape-text.ts'
import { nullIfNoNode } from '../../runtime/cluster-session.ts'
import { CLUSTER_ZNODE_PATHS, userZnodePath } from '../../runtime/cluster-znodes.ts'
import { hashPassword, isSamePassword } from '../../runtime/security/passwords.ts'
import {
  GRANTS_PER_USER_MAX,
  USERS_MAX,
  type UserZnode,
  userFromJson,
  userToJson,
  whyInvalidUserName,
} from '../../runtime/security/user-znode.ts'
import {
  type CoordinatorConnectionArguments,
  chooseCoordinatorLoginAndAcl,
  hasClusterLogin,
  withCoordinatorSession,
} from '../connection/connect-coordinators.ts'
import { discoverCluster } from '../connection/discover-cluster.ts'
import { resolveClusterTarget } from '../connection/target.ts'
import { requiredStringListOption, requiredStringOption } from '../options/option-kinds.ts'
import { UsageError } from '../options/parse-values.ts'

export const userPositional = {
  user: requiredStringOption('Name of the user, such as ann'),
} as const

export const grantsPositional = {
  grants: requiredStringListOption(
    'role:prefix, such as write:users/ or read+cache:flag:; an empty prefix means all keys',
  ),
} as const

export const GRANTS_HELP = [
  'Roles: read; write, which includes read; admin, which includes both. A user with the grant "admin:" may also take backups, see and close the connections of others, and delete everything.',
  'With read+cache, a reader may also cache and mirror keys, which makes their writers wait for it.',
  'A grant applies to the keys that begin with its prefix.',
].join(' ')

/**
 * Opens a coordinator session that may read the znodes of the users.
 * @throws if we have neither the cluster's secret, the certificate of a cluster process, nor an admin's
 * login.
 */
export async function withUserAdminSession<Result>(
  args: CoordinatorConnectionArguments,
  work: (client: CoordinatorClient) => Promise<Result>,
): Promise<Result> {
  // In these commands, `user` and `password-file` describe the user who is changed, and not our own login.
  const target = await discoverCluster(
    resolveClusterTarget({ ...args, user: undefined, 'password-file': undefined }),
  )
  if (hasClusterLogin(chooseCoordinatorLoginAndAcl(target))) return withCoordinatorSession(target, args, work)
  if (target.whyNoServerAnswered !== null) throw new Error(target.whyNoServerAnswered)
  if (target.user !== null)
    throw new Error(`the user ${target.user.user} may not see or change users: that needs the grant admin:`)
  throw new UsageError(
    'users need a cluster with a secret. Log in as an admin, or give --secret-file with the file that the servers were started with (`catenary secret` makes one). If the servers use --tls-mutual instead, give a member’s --tls-cert',
  )
}

export function parseUserName(text: string): string {
  const problem = whyInvalidUserName(text)
  if (problem === null) return text
  throw new UsageError(`user ${JSON.stringify(text)}: ${problem}`)
}

export const parseGrants = (texts: readonly string[]): AccessGrant[] =>
  texts.map((text) => {
    const grant = grantFromText(text)
    if (grant !== null) return grant
    throw new UsageError(
      `grant ${JSON.stringify(text)}: use read, read+cache, write or admin, a colon, and a prefix of keys, such as write:users/ or read:`,
    )
  })

const matchesGrant = (one: AccessGrant) => (other: AccessGrant) => grantToText(one) === grantToText(other)

/** Returns a user's grants with `added` appended, without duplicates. */
export const withGrants = (current: readonly AccessGrant[], added: readonly AccessGrant[]): AccessGrant[] => [
  ...current,
  ...added.filter(
    (grant, i) => !current.some(matchesGrant(grant)) && added.findIndex(matchesGrant(grant)) === i,
  ),
]

/**
 * Removes grants.
 * @throws {UsageError} the user did not have one of them.
 */
export function withoutGrants(
  current: readonly AccessGrant[],
  removed: readonly AccessGrant[],
): AccessGrant[] {
  const unknown = removed.find((grant) => !current.some(matchesGrant(grant)))
  if (unknown !== undefined)
    throw new UsageError(
      `there is no grant ${grantToText(unknown)}: there ${current.length === 0 ? 'is none' : `are ${formatGrants(current)}`}`,
    )
  return current.filter((grant) => !removed.some(matchesGrant(grant)))
}

export const formatGrants = (grants: readonly AccessGrant[]): string =>
  grants.length === 0 ? '(nothing)' : escapeLine(grants.map(grantToText).join(', '))

/** A user in the list. `znode` is null if the znode's content is invalid. */
interface ListedUser {
  readonly name: string
  readonly znode: UserZnode | null
}

export async function listUsers(client: CoordinatorClient): Promise<readonly ListedUser[]> {
  await client.sync(CLUSTER_ZNODE_PATHS.users)
  const names = (await nullIfNoNode(client.getChildren(CLUSTER_ZNODE_PATHS.users))) ?? []
  const users = await Promise.all(
    [...names].sort().map(async (name) => {
      const found = await nullIfNoNode(client.getData(userZnodePath(name))) // null: removed since the listing
      return found && { name, znode: userFromJson(new TextDecoder().decode(found.data)) }
    }),
  )
  return users.filter((user) => user !== null)
}

export async function addUser(client: CoordinatorClient, name: string, znode: UserZnode): Promise<void> {
  await client.ensurePath(CLUSTER_ZNODE_PATHS.users)
  await client.sync(CLUSTER_ZNODE_PATHS.users)
  const userCount = (await client.exists(CLUSTER_ZNODE_PATHS.users))?.numChildren ?? 0
  if (userCount >= USERS_MAX)
    throw new Error(
      `the cluster has ${userCount} users, and the limit is ${USERS_MAX}: \`catenary user remove\` makes room`,
    )
  try {
    await client.create(userZnodePath(name), toValidatedJson(znode))
  } catch (error) {
    if (!isCoordinatorError(error, 'NODE_EXISTS')) throw error
    throw new Error(
      `user ${name} exists already: \`catenary user passwd\` changes the password, \`catenary user grant\` and \`revoke\` the grants`,
      { cause: error },
    )
  }
}

/**
 * Changes a user, and retries after a concurrent change.
 * @throws if there is no such user.
 */
export async function changeUser(
  client: CoordinatorClient,
  name: string,
  change: (znode: UserZnode) => UserZnode | Promise<UserZnode>,
): Promise<UserZnode> {
  for (;;) {
    await client.sync(CLUSTER_ZNODE_PATHS.users)
    const { data, stat } = await client.getData(userZnodePath(name)).catch((error: unknown) => {
      throw isCoordinatorError(error, 'NO_NODE') ? noSuchUser(name) : error
    })
    const znode = userFromJson(new TextDecoder().decode(data))
    if (znode === null)
      throw new Error(
        `${userZnodePath(name)} is not a valid user record: run \`catenary user remove ${name}\`, and add the user again`,
      )
    const next = await change(znode)
    try {
      await client.setData(userZnodePath(name), toValidatedJson(next), stat.version)
      return next
    } catch (error) {
      if (!isCoordinatorError(error, 'BAD_VERSION')) throw error
    }
  }
}

/**
 * Gives a user a new password, and keeps the present one as the old one. A user who has two passwords can
 * only be given one of them, which becomes the new one. So the command can be repeated, and can be undone.
 * @throws if the user would have three passwords, or the same one twice.
 */
export async function withSecondPassword(znode: UserZnode, password: string): Promise<UserZnode> {
  const { grants, record, oldRecord } = znode
  const hashed = await hashPassword(password, record)
  if (oldRecord === undefined) {
    if (isSamePassword(hashed, record)) throw new Error('the user has this password already: give a new one')
    return { grants, record: { ...hashed, id: randomUUID() }, oldRecord: record }
  }
  if (isSamePassword(hashed, record)) return znode
  if (isSamePassword(hashed, oldRecord)) return { grants, record: oldRecord, oldRecord: record }
  throw new Error(
    'the user still has an old password, and cannot have three. `catenary top` shows who uses it, and --drop-old ends it',
  )
}

export async function removeUser(client: CoordinatorClient, name: string): Promise<void> {
  try {
    await client.delete(userZnodePath(name))
  } catch (error) {
    throw isCoordinatorError(error, 'NO_NODE') ? noSuchUser(name) : error
  }
}

/** @throws {UsageError} servers would not accept this user. */
function toValidatedJson(znode: UserZnode): string {
  const json = userToJson(znode)
  if (userFromJson(json) !== null) return json
  throw new UsageError(
    `a user has at most ${GRANTS_PER_USER_MAX} grants, and no prefix may be longer than a key: use fewer grants or shorter prefixes`,
  )
}

const noSuchUser = (name: string) =>
  new Error(`there is no user ${name}: \`catenary user list\` shows the users`)
