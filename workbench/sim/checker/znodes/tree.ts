import { ANY_VERSION } from '../../../../protocol/zookeeper/ops.ts'
import type { ZnodeInput, ZnodeOutput } from '../operations.ts'

/**
 * The visible state of a znode. `createCount` counts all children ever created, and numbers sequential
 * znodes.
 */
export interface ModelZnode {
  readonly data: string
  readonly dataVersion: number
  readonly createCount: number
}

/** Znodes by path. A tree is never changed in place. */
export type ModelZnodeTree = ReadonlyMap<string, ModelZnode>

/** The tree before the first operation: the root, and the znodes that always exist. */
export const INITIAL_MODEL_ZNODE_TREE: ModelZnodeTree = new Map(
  ['/', '/zookeeper', '/zookeeper/config', '/zookeeper/quota'].map((path) => [
    path,
    { data: '', dataVersion: 0, createCount: 0 },
  ]),
)

/** The name of a sequential znode ends with a number of this many digits, as in ZooKeeper. */
const SEQUENCE_DIGITS = 10
/** Errors that this model predicts. Other errors, about permissions or arguments, are accepted as no-ops. */
const PREDICTED_ERRORS = ['NO_NODE', 'NODE_EXISTS', 'BAD_VERSION', 'NOT_EMPTY']

/** The effect of an operation on a tree: a new tree and an answer, or the errors that it may end with. */
export interface ModelZnodeOutcome {
  readonly tree: ModelZnodeTree
  /** Possible errors; empty where the operation succeeds. */
  readonly errors: readonly string[]
  readonly answer: Omit<ZnodeOutput, 'zxid' | 'error'>
}

export function applyToZnodeModel(tree: ModelZnodeTree, input: ZnodeInput): ModelZnodeOutcome {
  switch (input.f) {
    case 'sync':
      return { tree, errors: [], answer: {} }
    case 'create':
      return create(tree, input)
    case 'set': {
      const znode = tree.get(input.path)
      if (znode === undefined) return failed(tree, ['NO_NODE'])
      if (!versionMatches(input.version, znode)) return failed(tree, ['BAD_VERSION'])
      const dataVersion = znode.dataVersion + 1
      const next = new Map(tree).set(input.path, { ...znode, data: input.data, dataVersion })
      return { tree: next, errors: [], answer: { version: dataVersion } }
    }
    case 'remove':
      return remove(tree, input)
    case 'read': {
      const znode = tree.get(input.path)
      if (znode === undefined) return failed(tree, ['NO_NODE'])
      return { tree, errors: [], answer: { data: znode.data, version: znode.dataVersion } }
    }
    case 'children':
      if (!tree.has(input.path)) return failed(tree, ['NO_NODE'])
      return { tree, errors: [], answer: { children: childrenOf(tree, input.path) } }
  }
}

/** Whether the model's outcome matches the answer that the client received. */
export function modelOutcomeMatchesAnswer(outcome: ModelZnodeOutcome, reported: ZnodeOutput): boolean {
  if (reported.error !== null)
    return !PREDICTED_ERRORS.includes(reported.error) || outcome.errors.includes(reported.error)
  if (outcome.errors.length > 0) return false
  const { path, version, data, children } = outcome.answer
  if (reported.path !== undefined && path !== undefined && reported.path !== path) return false
  if (reported.version !== undefined && version !== undefined && reported.version !== version) return false
  if (reported.data !== undefined && reported.data !== data) return false
  return reported.children === undefined || comparableNames(reported.children) === comparableNames(children)
}

/** Joins the sorted names of children. It omits `zookeeper`, so that a history may list that name or not. */
const comparableNames = (names: readonly string[] = []): string =>
  names
    .filter((name) => name !== 'zookeeper')
    .sort()
    .join('/')

export function parentZnodePath(path: string): string {
  const slash = path.lastIndexOf('/')
  return slash <= 0 ? '/' : path.slice(0, slash)
}

function create(tree: ModelZnodeTree, input: Extract<ZnodeInput, { f: 'create' }>): ModelZnodeOutcome {
  const parentPath = parentZnodePath(input.path)
  const parent = tree.get(parentPath)
  if (parent === undefined) return failed(tree, ['NO_NODE'])
  const suffix = input.sequential === true ? String(parent.createCount).padStart(SEQUENCE_DIGITS, '0') : ''
  const path = `${input.path}${suffix}`
  if (tree.has(path)) return failed(tree, ['NODE_EXISTS'])
  const next = new Map(tree)
    .set(parentPath, { ...parent, createCount: parent.createCount + 1 })
    .set(path, { data: input.data, dataVersion: 0, createCount: 0 })
  return { tree: next, errors: [], answer: { path } }
}

function remove(
  tree: ModelZnodeTree,
  { path, version }: Extract<ZnodeInput, { f: 'remove' }>,
): ModelZnodeOutcome {
  const znode = tree.get(path)
  if (znode === undefined) return failed(tree, ['NO_NODE'])
  const errors = [
    ...(versionMatches(version, znode) ? [] : ['BAD_VERSION']),
    ...(childrenOf(tree, path).length === 0 ? [] : ['NOT_EMPTY']),
  ]
  if (errors.length > 0) return failed(tree, errors)
  const next = new Map(tree)
  next.delete(path)
  return { tree: next, errors: [], answer: {} }
}

/** Returns the sorted names of a znode's children, without the built-in `/zookeeper`. */
function childrenOf(tree: ModelZnodeTree, path: string): readonly string[] {
  const prefix = path === '/' ? '/' : `${path}/`
  const names = []
  for (const each of tree.keys())
    if (each.startsWith(prefix) && each.length > prefix.length && !each.includes('/', prefix.length))
      names.push(each.slice(prefix.length))
  return names.filter((name) => `${prefix}${name}` !== '/zookeeper').sort()
}

const versionMatches = (version: number, znode: ModelZnode) =>
  version === ANY_VERSION || version === znode.dataVersion
const failed = (tree: ModelZnodeTree, errors: readonly string[]): ModelZnodeOutcome => ({
  tree,
  errors,
  answer: {},
})
