/**
 * Turns a write request into phrases for the audit log. Operators act by writing znodes, so their writes are
 * described even if this file does not know the znode. Writes of the cluster's own processes are described
 * only if they change users. A phrase never contains a password record or an application's data.
 */
import * as v from 'valibot'
import { grantToText } from '../../protocol/access.ts'
import { parseJsonWithSchema } from '../../protocol/json.ts'
import { isWriteRequest } from '../../protocol/zookeeper/ops.ts'
import {
  CLUSTER_ROOT_PATH,
  isClusterOwnedZnodePath,
  CLUSTER_ZNODE_PATHS as PATHS,
} from '../../runtime/cluster-znodes.ts'
import { type StoredPassword, userFromJson, userToJson } from '../../runtime/security/user-znode.ts'
import type { DescribeChanges } from '../zookeeper/zookeeper-listener.ts'

interface Change {
  readonly kind: 'create' | 'set' | 'delete' | 'set-acl'
  readonly path: string
  /** The new content as text. It is empty if the change has none. */
  readonly data: string
}

const VERBS: Record<Change['kind'], string> = {
  create: 'create',
  set: 'set',
  delete: 'delete',
  'set-acl': 'change the access list of',
}

/** A phrase shows at most this many characters of a path or a value. */
const SHOWN_LENGTH_MAX = 300

/** The phrases for writing and for deleting the znodes that match. The pattern's group replaces `%`. */
const PHRASES: readonly { readonly pattern: RegExp; readonly written: string; readonly deleted: string }[] = [
  {
    pattern: new RegExp(`^${PATHS.tokens}/(.+)`),
    written: 'make the token %',
    deleted: 'revoke the token %',
  },
  {
    pattern: new RegExp(`^${PATHS.drain}/(.+)`),
    written: 'drain the server %',
    deleted: 'end the drain of the server %',
  },
  {
    pattern: new RegExp(`^${PATHS.chains}/([^/]+)/reset$`),
    written: 'reset the chain %',
    deleted: 'cancel the reset of the chain %',
  },
  {
    pattern: new RegExp(`^${PATHS.slotOrders}/(.+)`),
    written: 'move slots by the order %',
    deleted: 'cancel the move of slots %',
  },
  {
    pattern: new RegExp(`^${PATHS.compactionOrders}/([^:]+:[^:]+)`),
    written: 'compact the store %',
    deleted: 'end the compaction of %',
  },
  { pattern: new RegExp(`^${PATHS.scrubOrder}$`), written: 'scrub the data', deleted: 'end the scrub' },
]

/** Each phrase begins with a verb in its base form, as in "drain the server ...". */
export const describeChanges: DescribeChanges = (request, { stored, isOperator }) => {
  if (!isWriteRequest(request)) return []
  if (request.type === 'reconfig') {
    const { joining, leaving, newMembers } = request
    const parts = Object.entries({ add: joining, remove: leaving, 'keep only': newMembers })
    const clauses = parts.flatMap(([verb, members]) => (members ? `${verb} ${formatValue(members)}` : []))
    return isOperator ? [`change the coordinators: ${clauses.join(', ')}`] : []
  }
  const changes = (request.type === 'multi' ? request.ops : [request]).flatMap((op): Change[] => {
    if (!('path' in op) || op.type === 'check' || !(isOperator || isUserPath(op.path))) return []
    const { path } = op
    if (op.type === 'setACL') return [{ kind: 'set-acl', path, data: '' }]
    if (!('data' in op)) return [{ kind: 'delete', path, data: '' }]
    return [{ kind: op.type === 'setData' ? 'set' : 'create', path, data: decodeText(op.data) }]
  })
  return describeZnodeChanges(changes, stored)
}

function describeZnodeChanges(
  changes: readonly Change[],
  stored: (path: string) => Uint8Array | null,
): string[] {
  const clusterChanges = changes.filter(
    (change) => isClusterOwnedZnodePath(change.path) && !createsFolder(change),
  )
  const phrases = clusterChanges.map((change) =>
    describeClusterChange(change, decodeText(stored(change.path))),
  )
  // A restore or a copy writes the znodes of applications in large batches. Each batch gets one phrase.
  const [first, ...more] = changes.filter(({ path }) => !isClusterOwnedZnodePath(path))
  if (first === undefined) return phrases
  const rest = more.length === 0 ? '' : `, and to make ${more.length} more changes of znodes`
  return [...phrases, `${VERBS[first.kind]} ${formatValue(first.path)}${rest}`]
}

const isUserPath = (path: string) => `${path}/`.startsWith(`${PATHS.users}/`)

/** Whether a change only creates an empty parent znode. Commands do that routinely, so it is not logged. */
const createsFolder = ({ kind, path, data }: Change) =>
  kind === 'create' && data === '' && FOLDERS.includes(path)

const FOLDERS: readonly string[] = [
  CLUSTER_ROOT_PATH,
  PATHS.users,
  PATHS.tokens,
  PATHS.drain,
  PATHS.orders,
  PATHS.slotOrders,
  PATHS.compactionOrders,
]

function describeClusterChange(change: Change, before: string): string {
  const { kind, path, data } = change
  if (kind === 'set-acl') return `${VERBS[kind]} ${formatValue(path)}`
  if (path.startsWith(`${PATHS.users}/`)) return describeUserChange(change, before)
  const difference = kind === 'set' ? describeNewContent(change, before) : null
  if (difference !== null) return difference
  const content = data === '' ? '' : `: ${truncate(data)}`
  for (const { pattern, written, deleted } of PHRASES) {
    const match = pattern.exec(path)
    if (match === null) continue
    const phrase = kind === 'delete' ? deleted : written
    return phrase.replace('%', () => formatValue(match[1])) + content
  }
  return `${VERBS[kind]} ${formatValue(path)}${content}`
}

const settingsSchema = v.record(v.string(), v.unknown())
const nodeListSchema = v.array(v.object({ number: v.number(), isRemoved: v.optional(v.boolean()) }))

/** Describes what has changed in the settings or the list of nodes, which are too long to show whole. */
function describeNewContent({ path, data }: Change, before: string): string | null {
  if (path === PATHS.cluster) return describeSettingsChange(before, data)
  if (path === PATHS.nodes) return describeNodeRemoval(before, data)
  return null
}

function describeSettingsChange(before: string, after: string): string | null {
  const [old, next] = [before, after].map((json) => parseJsonWithSchema(settingsSchema, json))
  if (!old || !next) return null
  const names = Object.keys({ ...old, ...next }).filter(
    (name) => JSON.stringify(old[name]) !== JSON.stringify(next[name]),
  )
  const differences = names.map(
    (name) => `${truncate(name)} from ${formatValue(old[name])} to ${formatValue(next[name])}`,
  )
  return `change the settings: ${differences.join(', ') || 'all stay as they are'}`
}

function describeNodeRemoval(before: string, after: string): string | null {
  const removedIn = (json: string) =>
    (parseJsonWithSchema(nodeListSchema, json) ?? []).flatMap((node) =>
      node.isRemoved ? `n${node.number}` : [],
    )
  const old = removedIn(before)
  const removed = removedIn(after).filter((name) => !old.includes(name))
  return removed.length === 0 ? null : `remove the node ${removed.map(formatValue).join(', ')}`
}

/** Says which of a user's grants and passwords a write sets, without showing a password record. */
function describeUserChange({ kind, path, data }: Change, storedJson: string): string {
  const user = `the user ${formatValue(path.slice(PATHS.users.length + 1))}`
  if (kind === 'delete') return `remove ${user}`
  const before = userFromJson(storedJson)
  const after = userFromJson(data)
  if (after === null) return `store an invalid record for ${user}`
  const grants = `the grants ${JSON.stringify(after.grants.map(grantToText))}`
  if (kind === 'create') return `add ${user}, with ${grants}`
  const keepsPassword = passwordRecordText(before?.record) === passwordRecordText(after.record)
  const keepsOldPassword = passwordRecordText(before?.oldRecord) === passwordRecordText(after.oldRecord)
  if (keepsPassword && keepsOldPassword) return `give ${user} ${grants}`
  if (after.oldRecord !== undefined) return `give ${user} a new password beside the old one, and ${grants}`
  if (keepsPassword) return `drop the old password of ${user}, with ${grants}`
  return `give ${user} a new password, and ${grants}`
}

/** Serialises a password record, only so that two records can be compared. */
const passwordRecordText = (record?: StoredPassword) => record && userToJson({ grants: [], record })
const decodeText = (data: Uint8Array | null) => new TextDecoder().decode(data ?? undefined)
const truncate = (text: string) =>
  text.length > SHOWN_LENGTH_MAX ? `${text.slice(0, SHOWN_LENGTH_MAX)}...` : text
const formatValue = (value: unknown): string =>
  value === undefined ? 'unset' : truncate(JSON.stringify(value))
