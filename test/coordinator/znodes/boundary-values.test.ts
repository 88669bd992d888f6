/**
 * No client may crash a coordinator with extreme values in a write. Each such command must be encoded,
 * decoded and applied without an exception, and the tree must still survive a snapshot afterwards.
 */
import { expect, test } from 'vitest'
import { applyCommandToTree, buildSessionId } from '../../../coordinator/znodes/apply.ts'
import {
  decodeZnodeCommand,
  encodeZnodeCommand,
  type ZnodeCommandOp,
} from '../../../coordinator/znodes/command.ts'
import { NO_IDENTITIES } from '../../../coordinator/znodes/identities.ts'
import { decodeTreeSnapshot, encodeTreeSnapshot } from '../../../coordinator/znodes/snapshot.ts'
import { newTreeWithBuiltInZnodes } from '../../../coordinator/znodes/tree.ts'
import type { FieldType, JuteScalarType, RecordLayout } from '../../../protocol/zookeeper/jute.ts'
import type { MultiOp } from '../../../protocol/zookeeper/multi.ts'
import { ACL_PERMISSION_BITS, type WriteOpName, ZK_OPERATIONS } from '../../../protocol/zookeeper/ops.ts'

const LONG_MAX = Number.MAX_SAFE_INTEGER
const ANYONE = { scheme: 'world', id: 'anyone' }
const ALL_PERMISSIONS = { perms: ACL_PERMISSION_BITS.all, id: ANYONE }
const ACL = [ALL_PERMISSIONS]

/**
 * Boundary values for each field type of Jute, ZooKeeper's encoding: the minimum, the maximum, empty values
 * and large values. `id` is a full 64-bit integer, and `ustring` is text, which is mostly a path.
 */
const BOUNDARY_VALUES: { readonly [Type in JuteScalarType]: readonly unknown[] } = {
  bool: [false, true],
  'bool?': [null, true],
  int: [0, -1, 2 ** 31 - 1, -(2 ** 31)],
  long: [0, -1, LONG_MAX, -LONG_MAX],
  id: [0n, -1n, 2n ** 63n - 1n, -(2n ** 63n)],
  buffer: [null, new Uint8Array(0), new Uint8Array(1_000_000)],
  ustring: ['', '/', '/new', '/new/', '/a/b', `/${'n'.repeat(100_000)}`, '/\0', '/\uffff'],
}

/** The values of a request's other fields, while one field has a boundary value. */
const ORDINARY: Readonly<Record<string, unknown>> = {
  path: '/a',
  data: null,
  acl: ACL,
  flags: 0,
  ttlMs: 1000n,
  version: -1,
  currentConfigId: -1,
  joining: '',
  leaving: '',
  newMembers: '',
}

const boundaryValuesOf = (type: FieldType): readonly unknown[] => {
  if (typeof type === 'string') return BOUNDARY_VALUES[type]
  if ('vectorOf' in type) return [[], ...boundaryValuesOf(type.vectorOf).map((item) => [item])]
  // A nested record is an entry of an ACL, or the identity (`Id`) in such an entry.
  if ('fields' in type) return recordsOf(type, type.name === 'Id' ? ANYONE : ALL_PERMISSIONS)
  return [] // only the op list of a multi has another type, and `opsOf` builds that
}

/** Builds one record for each boundary value of each field. The other fields have ordinary values. */
const recordsOf = ({ fields }: RecordLayout, ordinary: object): Record<string, unknown>[] =>
  fields.flatMap(([name, type]) => boundaryValuesOf(type).map((value) => ({ ...ordinary, [name]: value })))

const WRITES = (Object.keys(ZK_OPERATIONS) as (keyof typeof ZK_OPERATIONS)[]).filter(
  (name) => ZK_OPERATIONS[name].isWrite,
) as WriteOpName[]
const MULTI_OP_TYPES = [
  'create',
  'create2',
  'createContainer',
  'createTTL',
  'delete',
  'setData',
  'check',
] as const

/** Builds all requests of one type. A multi gets one request for each boundary case of each of its parts. */
function opsOf(name: WriteOpName): ZnodeCommandOp[] {
  if (name === 'closeSession') return [{ type: name }]
  const parts = name === 'multi' ? MULTI_OP_TYPES : [name]
  const ops = parts.flatMap((part) => {
    const { request } = ZK_OPERATIONS[part]
    const ordinaryFields = Object.fromEntries(request.fields.map(([field]) => [field, ORDINARY[field]]))
    return recordsOf(request, ordinaryFields).map((fields, i) => {
      // A create needs a free path. Otherwise it would fail, and its values would reach no snapshot.
      const needsFreePath = part.startsWith('create') && fields['path'] === ORDINARY['path']
      return { type: part, ...fields, ...(needsFreePath && { path: `/${part}-${i}` }) }
    })
  })
  return (
    name === 'multi' ? ops.map((op) => ({ type: name, ops: [op as MultiOp] })) : ops
  ) as ZnodeCommandOp[]
}

const sameBytes = (a: Uint8Array, b: Uint8Array) => Buffer.compare(a, b) === 0

test.each(WRITES)('%s with boundary values is encoded and applied, and breaks no snapshot', (name) => {
  const ops = opsOf(name)
  expect(ops.length).toBeGreaterThan(0)
  const tree = newTreeWithBuiltInZnodes()
  const owner = { member: 1, connection: 1 }
  let zxid = 1
  const session = buildSessionId({ member: owner.member, zxid, timeWallMs: LONG_MAX })
  const sharedFields = { timeWallMs: LONG_MAX, owner, identities: NO_IDENTITIES }
  applyCommandToTree(tree, zxid, {
    ...sharedFields,
    session: 0n,
    order: 0,
    op: { type: 'create-session', timeoutMs: 2 ** 31 - 1 },
  })

  // The first request creates /a, which is the ordinary path of the others.
  const first: ZnodeCommandOp = { type: 'create', path: '/a', data: null, acl: ACL, flags: 0 }
  for (const [i, op] of [first, ...ops].entries()) {
    const original = { ...sharedFields, session, order: i + 1, op }
    const bytes = encodeZnodeCommand(original)
    const decoded = decodeZnodeCommand(bytes)
    expect(sameBytes(encodeZnodeCommand(decoded), bytes)).toBe(true)
    // The request may fail with an error code, as a create with an invalid path does. But it must be executed.
    zxid += 1
    expect(applyCommandToTree(tree, zxid, decoded).status).toBe('applied')
    // To save time, check a snapshot only after every eighth command, and after the last.
    if (i % 8 !== 0 && i < ops.length) continue
    const snapshot = encodeTreeSnapshot(tree)
    expect(sameBytes(encodeTreeSnapshot(decodeTreeSnapshot(snapshot)), snapshot)).toBe(true)
  }
})
