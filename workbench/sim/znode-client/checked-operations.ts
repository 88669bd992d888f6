import type { CoordinatorClient, WatchCallback } from '../../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import { ANY_VERSION } from '../../../protocol/zookeeper/ops.ts'
import type { ZnodeInput, ZnodeOutput } from '../checker/operations.ts'
import type { HistoryRecorder } from '../client/history-recorder.ts'
import type { Rng } from '../kernel/rng.ts'
import type { WorkloadSubtree } from './subtrees.ts'
import type { ZnodeSession } from './znode-session.ts'

/**
 * Errors that the checker's tree predicts (workbench/sim/checker/znodes/tree.ts). Other refusals tell nothing
 * about the tree.
 */
const PREDICTED_ERRORS = ['NO_NODE', 'NODE_EXISTS', 'BAD_VERSION', 'NOT_EMPTY'] as const

/** The client's answer without the zxid. */
type OutputWithoutZxid = Omit<ZnodeOutput, 'zxid'>

/** One operation of a history, and the client call that performs it. */
export interface DrawnZnodeOperation {
  readonly input: ZnodeInput
  readonly call: (client: CoordinatorClient) => Promise<OutputWithoutZxid>
}

const OPERATION_PERCENTAGES = {
  create: 18,
  createSequential: 8,
  set: 24,
  checkedSet: 6,
  remove: 10,
  read: 14,
  exists: 7,
  children: 7,
  sync: 6,
}

const SUCCESS = { error: null }
const decoder = new TextDecoder()

/** Whether the operation leaves the tree unchanged. `f` is the name of an operation in a history. */
const isRead = ({ f }: ZnodeInput) => f === 'read' || f === 'children' || f === 'sync'

/**
 * Draws an operation. `watch` is the callback for reads that set a watch. `value` must be unique in the run.
 */
export function drawZnodeOperation(
  rng: Rng,
  subtree: WorkloadSubtree,
  { value, watch }: { readonly value: string; readonly watch: WatchCallback },
): DrawnZnodeOperation {
  const path = subtree.pick(rng)
  // Half of the writes are conditional. A tenth of those expect a version that no client has seen yet.
  const version = rng.chance(0.5) ? ANY_VERSION : subtree.versionOf(path) + (rng.chance(0.1) ? 1 : 0)
  const watchOption = rng.chance(0.5) ? { watch } : {}
  const operations: Record<keyof typeof OPERATION_PERCENTAGES, () => DrawnZnodeOperation> = {
    create: () => create(path, value),
    createSequential: () => createSequential(`${path}/s-`, value),
    set: () => set(path, value, version),
    checkedSet: () => checkedSet(path, value, Math.max(0, version)),
    remove: () => remove(path, version),
    read: () => read(path, watchOption),
    exists: () => exists(path, watchOption),
    children: () => children(path, watchOption),
    sync: znodeSyncOperation,
  }
  return operations[rng.pickWeighted(OPERATION_PERCENTAGES)]()
}

/** ZooKeeper's `sync`, which makes the client's coordinator catch up with the leader before the next read. */
export const znodeSyncOperation = (): DrawnZnodeOperation => ({
  input: { f: 'sync' },
  call: (client) => client.sync('/').then(() => SUCCESS),
})

export function drawZnodeRead(rng: Rng, subtree: WorkloadSubtree): DrawnZnodeOperation {
  const path = subtree.pick(rng)
  return rng.pick([read, exists, children])(path, {})
}

const create = (path: string, data: string): DrawnZnodeOperation => ({
  input: { f: 'create', path, data },
  call: (client) => client.create(path, data).then((createdPath) => ({ ...SUCCESS, path: createdPath })),
})

const createSequential = (path: string, data: string): DrawnZnodeOperation => ({
  input: { f: 'create', path, data, sequential: true },
  call: (client) =>
    client
      .create(path, data, { sequential: true })
      .then((createdPath) => ({ ...SUCCESS, path: createdPath })),
})

const set = (path: string, data: string, version: number): DrawnZnodeOperation => ({
  input: { f: 'set', path, data, version },
  call: (client) =>
    client.setData(path, data, version).then((stat) => ({ ...SUCCESS, version: stat.version })),
})

/**
 * A ZooKeeper transaction (`multi`) that checks a znode's version and then sets its data. The checker sees it
 * as one conditional set.
 */
const checkedSet = (path: string, data: string, version: number): DrawnZnodeOperation => ({
  input: { f: 'set', path, data, version },
  call: (client) =>
    client
      .multi([
        { type: 'check', path, version },
        { type: 'setData', path, data },
      ])
      .then(([, written]) =>
        written !== null && written !== undefined && 'stat' in written
          ? { ...SUCCESS, version: written.stat.version }
          : SUCCESS,
      ),
})

const remove = (path: string, version: number): DrawnZnodeOperation => ({
  input: { f: 'remove', path, version },
  call: (client) => client.delete(path, version).then(() => SUCCESS),
})

type WatchOption = { readonly watch?: WatchCallback }

const read = (path: string, watchOption: WatchOption): DrawnZnodeOperation => ({
  input: { f: 'read', path },
  call: (client) =>
    client
      .getData(path, watchOption)
      .then(({ data, stat }) => ({ ...SUCCESS, data: decoder.decode(data), version: stat.version })),
})

const exists = (path: string, watchOption: WatchOption): DrawnZnodeOperation => ({
  input: { f: 'read', path },
  call: (client) =>
    client
      .exists(path, watchOption)
      .then((stat) => (stat === null ? { error: 'NO_NODE' } : { ...SUCCESS, version: stat.version })),
})

const children = (path: string, watchOption: WatchOption): DrawnZnodeOperation => ({
  input: { f: 'children', path },
  call: (client) => client.getChildren(path, watchOption).then((names) => ({ ...SUCCESS, children: names })),
})

/** An operation that has begun and not ended. If its client crashes, its outcome is unknown. */
export interface PendingZnodeOperation {
  /** The operation's id in the history. */
  readonly op: number
  readonly input: ZnodeInput
  readonly subtree: WorkloadSubtree
}

/**
 * Runs the operation with the client, and records the answer in the history. It also updates the subtree's
 * counts, and the znodes and versions that it knows.
 *
 * @param context.addPending - adds the operation to the pending ones.
 * @param context.removePending - removes the operation again. Returns false if the client has crashed.
 */
export async function runAndRecordZnodeOperation(
  { input, call }: DrawnZnodeOperation,
  context: {
    readonly session: ZnodeSession
    readonly subtree: WorkloadSubtree
    readonly history: HistoryRecorder
    readonly addPending: (pending: PendingZnodeOperation) => void
    readonly removePending: (pending: PendingZnodeOperation) => boolean
  },
): Promise<void> {
  const { session, subtree, history } = context
  const pending = { op: history.invoke(session.nameInHistory, input), input, subtree }
  context.addPending(pending)
  subtree.operationCount++
  const { xid, result } = session.send(call)
  let received: OutputWithoutZxid
  try {
    received = await result
  } catch (error) {
    if (!isCoordinatorError(error)) throw error
    const zxid = session.observer.takeReply(xid)?.zxid ?? null
    if (!context.removePending(pending)) return
    if (zxid !== null && isCoordinatorError(error, ...PREDICTED_ERRORS)) {
      history.ok(pending.op, { zxid, error: error.code })
      return
    }
    if (isRead(input) || error.outcome === 'definite') history.fail(pending.op, error.code)
    else recordUnknownOutcome(pending, history, error.code)
    return
  }
  const zxid = session.observer.takeReply(xid)?.zxid ?? null
  if (!context.removePending(pending)) return
  if (zxid === null) throw new Error(`${session.name}: request ${xid} has a result, and no reply came`)
  history.ok(pending.op, { ...received, zxid })
  subtree.learn(input, received)
}

/**
 * Records that a write may have happened, or may still happen (`info` in a history). A read has no effect, so
 * it just fails.
 */
export function recordUnknownOutcome(
  { op, input, subtree }: PendingZnodeOperation,
  history: HistoryRecorder,
  why: string,
): void {
  if (isRead(input)) return history.fail(op, why)
  history.info(op, why)
  subtree.unknownOutcomeCount++
}
