/**
 * Permissions at the Redis listener. Users have roles on key prefixes, and refusals use the error messages
 * of Redis's ACLs. This file also decides which commands are written to the audit log.
 */

import { hasRoleOnPrefix, isAdmin, type Principal, type Role } from '../../../protocol/access.ts'
import { asKey, type Key } from '../../../protocol/ids.ts'
import { extractCommandKeys, fullCommandName, type RedisCommand } from '../command.ts'
import {
  type RedisClientState,
  SUBSCRIPTION_KIND_BY_COMMAND,
  SUBSCRIPTION_KINDS,
  type SubscriptionKind,
} from '../connection/client-state.ts'
import { DATABASE_COUNT, databaseKeyPrefix } from '../keys/databases.ts'
import { globLiteralPrefix } from '../keys/glob.ts'
import { isSentinelSubscription } from '../peers/sentinel-channels.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'

/** The reason why a command is not allowed. */
interface Refusal {
  /** The error for the client. */
  readonly text: string
  /** The reply of ACL DRYRUN. */
  readonly dryRun: string
}

const ALL_KEYS_PREFIX = asKey('')
/** The prefix of the per-key event channels, for each database number. */
const KEYSPACE_CHANNEL_PREFIXES = Array.from(
  { length: DATABASE_COUNT },
  (_, database) => `__keyspace@${database}__:`,
)
/** The channel that carries the invalidations of client-side caching in RESP2. */
export const CACHE_INVALIDATION_CHANNEL = '__redis__:invalidate'
/** The prefix of all channels of keyspace events. */
const EVENT_CHANNEL_PREFIX = '__key'

/** Commands that show other users or change the server. */
const ADMIN_COMMANDS = new Set([
  'acl|deluser',
  'acl|dryrun',
  'acl|getuser',
  'acl|list',
  'acl|load',
  'acl|log',
  'acl|save',
  'acl|setuser',
  'acl|users',
  'client|kill',
  'client|list',
  'client|unblock',
  'client|unpause',
  'config|resetstat',
  'config|rewrite',
  'config|set',
  'debug',
  'module|load',
  'module|unload',
  'script|flush',
  'slowlog|reset',
])
/** The commands that are written to the audit log, because they change the server or delete all keys. */
const AUDITED_COMMANDS = new Set([
  'client|kill',
  'config|resetstat',
  'config|set',
  'flushall',
  'flushdb',
  'script|flush',
  'slowlog|reset',
])
const AUDITED_BASE_NAMES = new Set([...AUDITED_COMMANDS].map((name) => name.split('|')[0]))
/**
 * Commands that need the right to read every key. KEYS and SCAN do not, because they omit unreadable keys.
 */
const WHOLE_KEYSPACE_READS = new Set([
  'dbsize',
  'randomkey',
  'cluster|countkeysinslot',
  'cluster|getkeysinslot',
])

/**
 * Checks whether a user may run a command.
 * @returns the refusal, or null if the command is allowed.
 */
export function findPermissionRefusal(
  principal: Principal,
  command: RedisCommand,
  args: RespRequestArguments,
): Refusal | null {
  if (isAdmin(principal)) return null
  const name = fullCommandName(command, args)
  if (ADMIN_COMMANDS.has(name)) return refusedCommand(name)
  if (WHOLE_KEYSPACE_READS.has(name))
    return hasRoleOnPrefix(principal, 'read', ALL_KEYS_PREFIX) ? null : refusedCommand(name)
  if (name === 'flushall' || name === 'flushdb') {
    const flushedPrefix = name === 'flushdb' ? asKey(args.databasePrefix) : ALL_KEYS_PREFIX
    return hasRoleOnPrefix(principal, 'write', flushedPrefix) ? null : refusedCommand(name)
  }
  if (command.flags.includes('pubsub')) return findChannelRefusal(principal, command, args)
  const role: Role = command.flags.includes('write') ? 'write' : 'read'
  if (hasRoleOnPrefix(principal, role, ALL_KEYS_PREFIX)) return null
  const key = extractCommandKeys(command, args).find((each) => !hasRoleOnPrefix(principal, role, each))
  if (key === undefined) return null
  // If the user has this role on no key at all, the error names the command instead of the key.
  return hasRoleOnAnyKey(principal, role) ? refusedKey(key) : refusedCommand(name)
}

/**
 * Returns the name of a command that belongs in the audit log, such as `CONFIG SET`, or null. Its arguments
 * are left out, because they may hold a password.
 */
export function auditedCommandName(command: RedisCommand, args: RespRequestArguments): string | null {
  if (!AUDITED_BASE_NAMES.has(command.name)) return null
  const name = fullCommandName(command, args)
  return AUDITED_COMMANDS.has(name) ? name.replace('|', ' ').toUpperCase() : null
}

const hasRoleOnAnyKey = (principal: Principal, role: Role): boolean =>
  principal.grants.some(({ prefix }) => hasRoleOnPrefix(principal, role, prefix))

function findChannelRefusal(
  principal: Principal,
  command: RedisCommand,
  args: RespRequestArguments,
): Refusal | null {
  const { name } = command
  if (name === 'publish' || name === 'spublish')
    return mayPublish(principal, args.text(1)) ? null : refusedChannel(args.text(1))
  const kind = SUBSCRIPTION_KIND_BY_COMMAND[name]
  if (kind === undefined) return null
  const refused = args.texts(1).find((channel) => !maySubscribe(principal, kind, channel))
  return refused === undefined ? null : refusedChannel(refused)
}

/** Whether a request is a SENTINEL command, or subscribes only to the channels of a sentinel. */
export function isSentinelRequest({ name }: RedisCommand, args: RespRequestArguments): boolean {
  const kind = SUBSCRIPTION_KIND_BY_COMMAND[name]
  return kind === undefined
    ? name === 'sentinel'
    : args.texts(1).every((each) => isSentinelSubscription(kind, each))
}

/**
 * True if a user may publish to a channel. That needs the same permission as a key with the channel's name.
 * On the channels for keyspace events or invalidations a user could forge events, so these need the right to
 * write every key.
 */
export function mayPublish(principal: Principal, channel: string): boolean {
  const carriesEvents = channel.startsWith(EVENT_CHANNEL_PREFIX) || channel === CACHE_INVALIDATION_CHANNEL
  return hasRoleOnPrefix(principal, 'write', carriesEvents ? ALL_KEYS_PREFIX : asKey(channel))
}

/** True if a user may subscribe. That needs the right to read the keys that the channel is about. */
export function maySubscribe(principal: Principal, kind: SubscriptionKind, channel: string): boolean {
  // Every user may subscribe to invalidations, because a client receives them only for keys that it may read.
  if (kind === 'channels' && channel === CACHE_INVALIDATION_CHANNEL) return true
  if (isSentinelSubscription(kind, channel)) return true
  const channelPrefix = kind === 'patterns' ? globLiteralPrefix(channel) : channel
  return hasRoleOnPrefix(
    principal,
    'read',
    keyPrefixRevealedByEvents(channelPrefix, kind) ?? asKey(channelPrefix),
  )
}

/**
 * Finds out which keys a subscription could reveal through keyspace events. `channelPrefix` is the channel
 * name, or the literal beginning of a pattern.
 * @returns the common prefix of these keys, or null if the subscription gets no keyspace events.
 */
function keyPrefixRevealedByEvents(channelPrefix: string, kind: SubscriptionKind): Key | null {
  for (const [database, keyspace] of KEYSPACE_CHANNEL_PREFIXES.entries())
    if (channelPrefix.startsWith(keyspace))
      return asKey(databaseKeyPrefix(database) + channelPrefix.slice(keyspace.length))
  const mayMatchEventChannel =
    channelPrefix.startsWith(EVENT_CHANNEL_PREFIX) ||
    (kind === 'patterns' && EVENT_CHANNEL_PREFIX.startsWith(channelPrefix))
  return mayMatchEventChannel ? ALL_KEYS_PREFIX : null
}

/** Whether a user is permitted to have all subscriptions that a client has now. */
export function mayStaySubscribed(principal: Principal, { subscriptions }: RedisClientState): boolean {
  if (isAdmin(principal)) return true
  for (const kind of SUBSCRIPTION_KINDS)
    for (const channel of subscriptions[kind]) if (!maySubscribe(principal, kind, channel)) return false
  return true
}

/** Returns the prefixes under `prefix` that the user may read, in sorted order and without overlaps. */
export function permittedReadPrefixesUnder(principal: Principal | null, prefix: Key): readonly Key[] {
  if (principal === null) return []
  if (hasRoleOnPrefix(principal, 'read', prefix)) return [prefix]
  const grantedPrefixes = principal.grants
    .map((grant) => grant.prefix)
    .filter((granted) => granted.startsWith(prefix))
    .sort()
  // A prefix sorts before all the longer prefixes that it covers.
  return grantedPrefixes.filter(
    (granted, i) => !grantedPrefixes.slice(0, i).some((wider) => granted.startsWith(wider)),
  )
}

/** Whether KEYS and SCAN show this key to a user. */
export const mayListKey = (principal: Principal | null, key: Key): boolean =>
  principal !== null && hasRoleOnPrefix(principal, 'read', key)

const refusedCommand = (name: string): Refusal => ({
  text: `NOPERM this user has no permissions to run the '${name}' command`,
  dryRun: `This user has no permissions to run the '${name}' command`,
})
const refusedKey = (key: Key): Refusal => ({
  text: 'NOPERM this user has no permissions to access one of the keys used as arguments',
  dryRun: `This user has no permissions to access the '${key}' key`,
})
const refusedChannel = (channel: string): Refusal => ({
  text: 'NOPERM this user has no permissions to access one of the channels used as arguments',
  dryRun: `This user has no permissions to access the '${channel}' channel`,
})
