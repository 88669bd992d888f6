/** Applies random operations to the znode tree and to a simple model of ZooKeeper, and compares the two. */
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { ZnodeCommandOp } from '../../../coordinator/znodes/command.ts'
import {
  type AuthIdentities,
  parseIdentities,
  SUPERUSER,
  withIdentity,
} from '../../../coordinator/znodes/identities.ts'
import { decodeTreeSnapshot, encodeTreeSnapshot } from '../../../coordinator/znodes/snapshot.ts'
import type { ZnodeTree } from '../../../coordinator/znodes/tree.ts'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import type { MultiOp } from '../../../protocol/zookeeper/multi.ts'
import { CREATE_FLAGS } from '../../../protocol/zookeeper/ops.ts'
import { type Kind, type ModelOp, modelDigest, ZnodeModel } from '../../models/znode-model.ts'
import { LOCALHOST, OPEN, openTree, utf8 } from './tree-driver.ts'

const QUOTA = '/zookeeper/quota/app'
const LIMITS_PATH = `${QUOTA}/zookeeper_limits`

// The names are few and the limits small, so that random operations often conflict. A value that is
// listed several times is drawn more often.
const path = fc.constantFrom(
  '/app',
  '/app',
  '/app/a',
  '/app/a',
  '/app/b',
  '/app/a/x',
  '/free',
  '/free',
  '/free/a',
  '/free/a',
  '/app/..',
  'none',
  '/',
  QUOTA,
  LIMITS_PATH,
  `${QUOTA}/zookeeper_stats`,
  '/zookeeper/config/a',
)
const ANY_VERSION = -1
const version = fc.constantFrom(ANY_VERSION, ANY_VERSION, ANY_VERSION, 0, 1)
const data = fc.constantFrom('', 'x', 'four', 'eightxxx')
const kind = fc.constantFrom<Kind>('plain', 'plain', 'plain', 'ephemeral', 'ephemeral', 'container', {
  ttlMs: 5,
})
/** Returns the identity of a login, which is given as `user:password`. */
const digest = (login: string) => ({ scheme: 'digest', id: modelDigest(login) })
const WORLD = { scheme: 'world', id: 'anyone' }
const aclEntry = fc.record({
  // The permission bits are read 1, write 2, create 4, delete 8 and admin 16.
  perms: fc.constantFrom(31, 31, 1, 3, 12, 16),
  id: fc.constantFrom(
    WORLD,
    WORLD,
    digest('ann:1'),
    { scheme: 'ip', id: '127.0.0.1' },
    { scheme: 'auth', id: '' },
  ),
})
const acl = fc.oneof(
  { weight: 4, arbitrary: fc.constant(OPEN) },
  { weight: 1, arbitrary: fc.array(aclEntry, { maxLength: 3 }) },
)
// In ZooKeeper's quota format, the soft limits come first, and the hard limits follow after `=;`.
const limits = fc.constantFrom(
  'count=1,bytes=1',
  'count=1,bytes=1=;countHardLimit=3',
  'count=1,bytes=1=;byteHardLimit=9;countHardLimit=4',
)
const clientOp: fc.Arbitrary<ModelOp> = fc.oneof(
  {
    weight: 5,
    arbitrary: fc
      .record({ path, data, acl, kind, sequential: fc.boolean(), limitsText: limits })
      .map(({ limitsText, ...op }) => ({
        type: 'create' as const,
        ...op,
        data: op.path === LIMITS_PATH ? limitsText : op.data,
        // ZooKeeper has no sequential containers, and the znodes of a quota need their exact names.
        sequential: op.sequential && op.kind !== 'container' && !op.path.startsWith('/zookeeper'),
      })),
  },
  { weight: 2, arbitrary: fc.record({ type: fc.constant('delete' as const), path, version }) },
  {
    weight: 3,
    arbitrary: fc.record({
      type: fc.constant('setData' as const),
      path: path.filter((p) => !p.startsWith(QUOTA)),
      data,
      version,
    }),
  },
  { weight: 1, arbitrary: fc.record({ type: fc.constant('check' as const), path, version }) },
)
const setAcl: fc.Arbitrary<ModelOp> = fc.record({ type: fc.constant('setACL' as const), path, acl, version })
/** The leader's command that deletes a container or a TTL znode, if that has expired. */
const reap: fc.Arbitrary<ModelOp> = fc.record({ type: fc.constant('reap' as const), path })

const CALLERS: readonly AuthIdentities[] = [
  LOCALHOST,
  withIdentity(LOCALHOST, digest('ann:1')),
  withIdentity(withIdentity(LOCALHOST, digest('ann:1')), digest('bob:2')),
  withIdentity(LOCALHOST, SUPERUSER),
]
/** One request of one caller. Several operations form a multi, which cannot contain a setACL or a reap. */
const step = fc.record({
  ops: fc.oneof(
    { weight: 6, arbitrary: clientOp.map((op) => [op]) },
    { weight: 1, arbitrary: setAcl.map((op) => [op]) },
    { weight: 1, arbitrary: reap.map((op) => [op]) },
    { weight: 2, arbitrary: fc.array(clientOp, { minLength: 2, maxLength: 4 }) },
  ),
  caller: fc.constantFrom(...CALLERS),
})

const plainCreate = (at: string, text: string): ModelOp => ({
  type: 'create',
  path: at,
  data: text,
  acl: OPEN,
  kind: 'plain',
  sequential: false,
})
/** Some runs begin with these operations, which set a quota on /app. */
const quotaSetup = fc.option(
  limits.map((text) => [
    plainCreate('/app', ''),
    plainCreate(QUOTA, ''),
    plainCreate(LIMITS_PATH, text),
    plainCreate(`${QUOTA}/zookeeper_stats`, ''),
  ]),
)

/** Converts an operation of the model into the request that a ZooKeeper client would send. */
function toRequest(op: Exclude<ModelOp, { type: 'setACL' | 'reap' }>): MultiOp {
  if (op.type === 'setData') return { ...op, data: utf8(op.data) }
  if (op.type !== 'create') return op
  const fields = { path: op.path, data: utf8(op.data), acl: op.acl }
  if (op.kind === 'container') return { type: 'createContainer', ...fields, flags: CREATE_FLAGS.container }
  if (typeof op.kind === 'object') {
    const flags = op.sequential ? CREATE_FLAGS.sequentialTtl : CREATE_FLAGS.ttl
    return { type: 'createTTL', ...fields, flags, ttlMs: BigInt(op.kind.ttlMs) }
  }
  const lifetime = op.kind === 'ephemeral' ? CREATE_FLAGS.ephemeral : CREATE_FLAGS.persistent
  return { type: 'create2', ...fields, flags: op.sequential ? lifetime | CREATE_FLAGS.sequential : lifetime }
}

/** Converts the operations of one step into one operation of the tree. Several of them become a multi. */
function toCommandOp(ops: readonly ModelOp[]): ZnodeCommandOp {
  const [only] = ops
  if (only?.type === 'setACL' || only?.type === 'reap') return only
  const list = ops.flatMap((op) => (op.type === 'setACL' || op.type === 'reap' ? [] : [toRequest(op)]))
  const [first] = list
  return list.length === 1 && first !== undefined ? first : { type: 'multi', ops: list }
}

/** Lists the znodes in the form that the model uses. `births` counts the children that were ever created. */
const describeZnodes = (tree: ZnodeTree) =>
  [...tree.nodes].map(([at, node]) => ({
    path: at,
    data: new TextDecoder().decode(node.data ?? undefined),
    acl: node.acl,
    version: node.dataVersion,
    aversion: node.aclVersion,
    births: node.createCount,
    children: [...node.children].map((name) => `${at === '/' ? '' : at}/${name}`),
    isEphemeral: node.ephemeralOwner !== 0n,
  }))

const sortedByPath = (nodes: readonly object[]) =>
  nodes
    .map((node) => ({ ...(node as { path: string; children: string[] }) }))
    .map((node) => ({ ...node, children: [...node.children].sort() }))
    .sort((a, b) => (a.path < b.path ? -1 : 1))

/** Returns the error code of the operation. The code of a multi is that of its first failed part. */
function applyToTree(
  { driver, owner, session }: ReturnType<typeof openTree>,
  op: ZnodeCommandOp,
  caller: AuthIdentities,
): number {
  const { err, response } =
    op.type === 'reap'
      ? driver.entry({ session: 0n, owner: null, order: 0, identities: null, op })
      : driver.write(session, owner, op, caller)
  if (response?.type !== 'multi') return err
  const failed = response.results.find((result) => result.type === 'error' && result.err !== ZK_ERRORS.Ok)
  return failed?.type === 'error' ? failed.err : err
}

/** Each znode stores the number of its descendants. The model does not, so this counts the paths. */
function expectDescendantCounts({ nodes }: ZnodeTree): void {
  for (const [path, { descendants }] of nodes) {
    const below = [...nodes.keys()].filter((other) => other !== path && other.startsWith(`${path}/`))
    expect(descendants, path).toBe(path === '/' ? nodes.size - 1 : below.length)
  }
}

test('the tree and the model agree on every error code, and on the final state', async () => {
  const seenCodes = new Set<number>()
  await fc.assert(
    fc.property(quotaSetup, fc.array(step, { maxLength: 40, size: 'max' }), (setupOps, randomSteps) => {
      const opened = openTree()
      const { driver } = opened
      const model = new ZnodeModel()
      const steps = [...(setupOps ?? []).map((op) => ({ ops: [op], caller: LOCALHOST })), ...randomSteps]
      for (const { ops, caller } of steps) {
        const code = applyToTree(opened, toCommandOp(ops), caller)
        // The model applies the same operations, and returns its own code.
        expect(code).toBe(model.do(ops, parseIdentities(caller), driver.timeWallMs))
        seenCodes.add(code)
      }

      expect(sortedByPath(describeZnodes(driver.tree))).toEqual(sortedByPath(model.shown()))
      expectDescendantCounts(driver.tree)
      expect(decodeTreeSnapshot(encodeTreeSnapshot(driver.tree))).toEqual(driver.tree)
    }),
    { numRuns: 250 },
  )

  // The random steps are useful only if they lead to each of these outcomes.
  expect(seenCodes).toEqual(
    new Set([
      ZK_ERRORS.Ok,
      ZK_ERRORS.BadArguments,
      ZK_ERRORS.NoNode,
      ZK_ERRORS.NoAuth,
      ZK_ERRORS.BadVersion,
      ZK_ERRORS.NoChildrenForEphemerals,
      ZK_ERRORS.NodeExists,
      ZK_ERRORS.NotEmpty,
      ZK_ERRORS.InvalidAcl,
      ZK_ERRORS.QuotaExceeded,
    ]),
  )
})
