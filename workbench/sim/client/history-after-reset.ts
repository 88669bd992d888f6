/** A reset loses acknowledged writes, so the histories before and after it are checked separately. */
import { dirtyVersionToValue } from '../../../chain/log.ts'
import type { Replica } from '../../../chain/state.ts'
import type { Key } from '../../../protocol/ids.ts'
import { rangesContainSlot, slotOfKey } from '../../../protocol/slots.ts'
import { extractOperationFacts, toKeyValueOperation } from '../checker/explain/facts.ts'
import type { HistoryEvent, HistoryOperation, KvVersionedValue } from '../checker/operations.ts'
import type { ClusterInvariantObserver } from '../observer/observer.ts'
import { eventsToOperations, type HistoryRecorder } from './history-recorder.ts'
import type { WorkloadKeyGroupPool } from './key-groups.ts'
import { toCheckerValue } from './kv-operations.ts'

/** The moment at which a chain has lost committed entries. */
export interface ResetInHistory {
  /** The number of events that the history had. */
  readonly eventCount: number
  /** The highest version that any chain had given out. */
  readonly highestVersion: number
  /** The committed keys that were left. */
  readonly kept: ReadonlyMap<Key, KvVersionedValue>
  /** The values that the survivor is writing again, to give them new versions. */
  readonly rewritten: ReadonlyMap<Key, KvVersionedValue>
}

const UNANSWERED = { output: null, return: Number.POSITIVE_INFINITY }

/** Describes the moment at which a chain has just been reset. */
export function describeReset(
  { events }: HistoryRecorder,
  { all }: WorkloadKeyGroupPool,
  { tree, chains }: ClusterInvariantObserver,
  { log }: Replica,
): ResetInHistory {
  const kept = new Map<Key, KvVersionedValue>()
  const rewritten = new Map<Key, KvVersionedValue>()
  const logs = [...tree.chains].map((chain) => chains.committed(chain))
  const logOf = (key: Key) =>
    logs.find(({ chain }) => rangesContainSlot(tree.config(chain)?.slots ?? [], slotOfKey(key)))
  for (const { registers, counter } of all)
    for (const key of [...registers, counter]) {
      const found = toCheckerValue(logOf(key)?.get(key) ?? null)
      if (found !== null) kept.set(key, found)
      const dirty = log.newestDirtyVersion(key)
      const again = toCheckerValue(dirty && dirtyVersionToValue(dirty))
      if (again !== null) rewritten.set(key, again)
    }
  const highestVersion = Math.max(...logs.map((one) => one.highestVersion))
  return { eventCount: events.length, highestVersion, kept, rewritten }
}

/** Splits a history at its resets. Each part must be linearizable. */
export function splitHistoryAtResets(
  events: readonly HistoryEvent[],
  resets: readonly ResetInHistory[],
): HistoryOperation[][] {
  return [null, ...resets].map((reset, i) => {
    const operations = eventsToOperations(events.slice(0, resets[i]?.eventCount))
    return reset === null ? operations : operationsAfter(reset, events, operations)
  })
}

/** The part begins with a put of each value that was kept. Operations that had ended by then are left out. */
function operationsAfter(
  { eventCount, highestVersion, kept, rewritten }: ResetInHistory,
  events: readonly HistoryEvent[],
  operations: readonly HistoryOperation[],
): HistoryOperation[] {
  const resetTime = events[eventCount - 1]?.time ?? 0
  const puts = [...kept, ...rewritten].map(([key, { value, version }], i) => ({
    id: -1 - i,
    process: `reset/${i}`,
    input: { f: 'put', key, value },
    ...(i < kept.size ? { call: -1, output: { version }, return: 0 } : { call: resetTime, ...UNANSWERED }),
  }))
  const later = operations.flatMap((operation) => {
    if (operation.call > resetTime) return [operation]
    const { isRead, writes } = extractOperationFacts(toKeyValueOperation(operation))
    if (operation.return <= resetTime || isRead) return []
    // The answer to a write that was under way may be from before the reset, unless its version is new.
    const isNew = (writes[0]?.version ?? 0) > highestVersion
    return [isNew ? operation : { ...operation, ...UNANSWERED }]
  })
  return [...puts, ...later]
}
