/**
 * Draws the operations of a workload, each in two forms: as input for the checker and as a client command.
 */
import type { OperationResult } from '../../../client/core/events.ts'
import type {
  Consistency,
  Expiry,
  ReadCommand,
  VersionedValue,
  WriteCommand,
  WriteCondition,
} from '../../../protocol/commands.ts'
import { asMillis, asVersion, type Key } from '../../../protocol/ids.ts'
import { type ReplicationProtocolTraits, supportsFeature } from '../../../protocol/replication.ts'
import type { KvInput, KvOutput, KvVersionedValue, KvWriteCondition } from '../checker/operations.ts'
import type { Rng } from '../kernel/rng.ts'
import type { WorkloadKeyGroup } from './key-groups.ts'

interface DrawnWrite {
  readonly type: 'write'
  readonly input: KvInput
  readonly command: WriteCommand
}

interface DrawnRead {
  readonly type: 'read'
  readonly input: Extract<KvInput, { f: 'get' | 'multi-get' }>
  readonly command: ReadCommand
}

export type DrawnKvOperation = DrawnWrite | DrawnRead

/** How often each kind of operation is drawn, relative to the others. */
const WEIGHTS = {
  get: 8,
  'multi-get': 1,
  put: 4,
  append: 1,
  delete: 1,
  increment: 2,
  cas: 2,
  'get-and-set': 1,
  txn: 1,
} as const

export type KvOperationKind = keyof typeof WEIGHTS
const KINDS = (Object.keys(WEIGHTS) as KvOperationKind[]).flatMap((kind) =>
  new Array<KvOperationKind>(WEIGHTS[kind]).fill(kind),
)

/** The feature that a protocol must support for a kind, where the two names differ. */
const FEATURE_BY_KIND = { cas: 'conditions', txn: 'transaction' } as const

/** Returns the kinds of operations that a protocol supports, each as often as its weight says. */
export const supportedKindsRepeatedByWeight = (
  protocol: ReplicationProtocolTraits,
): readonly KvOperationKind[] =>
  KINDS.filter((kind) =>
    supportsFeature(protocol, kind === 'cas' || kind === 'txn' ? FEATURE_BY_KIND[kind] : kind),
  )

const encoder = new TextEncoder()
const decoder = new TextDecoder()
const KEEP_EXPIRY: Expiry = { type: 'keep' }
const NO_EXPIRY: Expiry = { type: 'set', atWallMs: asMillis(0) }

/**
 * Draws a random operation on the keys of `group`.
 *
 * @param value - a unique value, which no earlier write has used.
 */
export function drawKvOperation(
  rng: Rng,
  group: WorkloadKeyGroup,
  value: string,
  kinds: readonly KvOperationKind[] = KINDS,
): DrawnKvOperation {
  const key = rng.pick(group.registers)
  switch (rng.pick(kinds)) {
    case 'get':
      return drawGet(rng, group)
    case 'multi-get':
      return buildGetOperation(rng.shuffled(group.registers).slice(0, 2))
    case 'put':
      return write(
        { f: 'put', key, value },
        { type: 'put', key, value: encoder.encode(value), expiry: NO_EXPIRY, condition: null },
      )
    case 'append':
      return write({ f: 'append', key, value }, { type: 'append', key, value: encoder.encode(value) })
    case 'delete':
      return write({ f: 'delete', key }, { type: 'delete', key, condition: null })
    case 'increment': {
      const by = rng.between(1, 9)
      return write({ f: 'increment', key: group.counter, by }, { type: 'increment', key: group.counter, by })
    }
    case 'cas': {
      const expect = drawCondition(rng, group, key)
      return write(
        { f: 'cas', key, expect, value },
        {
          type: 'put',
          key,
          value: encoder.encode(value),
          expiry: KEEP_EXPIRY,
          condition: toCommandCondition(expect),
        },
      )
    }
    case 'get-and-set':
      return write(
        { f: 'txn', compares: [], reads: [key], writes: [{ key, value }] },
        { type: 'get-and-set', key, value: encoder.encode(value), expiry: NO_EXPIRY },
      )
    case 'txn':
      return drawTransaction(rng, group, value)
  }
}

/** Draws a read of one key of the group, which may be its counter key. */
export const drawGet = (rng: Rng, group: WorkloadKeyGroup): DrawnRead =>
  buildGetOperation([rng.chance(0.2) ? group.counter : rng.pick(group.registers)])

export function buildGetOperation(keys: readonly Key[]): DrawnRead {
  const [only] = keys
  const input: DrawnRead['input'] =
    only !== undefined && keys.length === 1 ? { f: 'get', key: only } : { f: 'multi-get', keys }
  return { type: 'read', input, command: { type: 'get', keys } }
}

const write = (input: KvInput, command: WriteCommand): DrawnWrite => ({ type: 'write', input, command })

/**
 * Draws a write's condition. It usually expects the last seen state, so some conditions hold and some fail.
 */
function drawCondition(rng: Rng, group: WorkloadKeyGroup, key: Key): KvWriteCondition {
  const lastSeen = group.lastSeen.get(key)
  if (lastSeen === undefined || rng.chance(0.1)) return { value: null }
  return rng.chance(0.5) ? { version: lastSeen.version } : { value: lastSeen.value }
}

/**
 * Builds a put with `ifVersion` from the answer of a read. The checker sees a transaction that compares the
 * value, too. So the history is not linearizable if the version has matched another value.
 */
export function buildPutIfVersion(key: Key, seen: VersionedValue, value: string): DrawnKvOperation {
  const { version } = seen
  const compares = [{ version }, { value: decoder.decode(seen.value) }].map((expect) => ({ key, expect }))
  const condition = { type: 'version', version } as const
  return write(
    { f: 'txn', compares, reads: [], writes: [{ key, value }] },
    { type: 'put', key, value: encoder.encode(value), expiry: KEEP_EXPIRY, condition },
  )
}

function toCommandCondition(expect: KvWriteCondition): WriteCondition {
  if ('version' in expect) return { type: 'version', version: asVersion(expect.version) }
  return expect.value === null ? { type: 'absent' } : { type: 'value', value: encoder.encode(expect.value) }
}

function drawTransaction(rng: Rng, group: WorkloadKeyGroup, value: string): DrawnWrite {
  const [first = group.counter, second = group.counter] = rng.shuffled(group.registers)
  const compares = rng.chance(0.5) ? [{ key: first, expect: drawCondition(rng, group, first) }] : []
  const writes = [
    { key: first, value: value as string | null },
    { key: second, value: rng.chance(0.2) ? null : `${value}b` },
  ]
  return write(
    { f: 'txn', compares, reads: [second], writes },
    {
      type: 'transaction',
      compares: compares.map(({ key, expect }) => ({ key, condition: toCommandCondition(expect) })),
      reads: [second],
      writes: writes.map(({ key, value: next }) =>
        next === null
          ? { type: 'delete', key }
          : { type: 'put', key, value: encoder.encode(next), expiry: NO_EXPIRY },
      ),
    },
  )
}

/** Converts a result for the checker. Returns null if the operation changed nothing and reveals nothing. */
export function toCheckerOutput(input: KvInput, result: OperationResult): KvOutput | null {
  switch (result.type) {
    case 'values': {
      const values = result.values.map(toCheckerValue)
      return input.f === 'get' ? { found: values[0] ?? null } : { values }
    }
    case 'written':
      if (input.f === 'cas') return { matched: true, version: result.version }
      if (input.f === 'txn') return { applied: true, version: result.version, reads: [] }
      // An append also returns a number, the new length. The checker does not model that, so keep only an
      // increment's number.
      return input.f === 'increment' && result.number !== null
        ? { version: result.version, number: result.number }
        : { version: result.version }
    case 'unmatched':
      if (input.f === 'txn') return { applied: false, reads: [] }
      return { matched: false, current: toCheckerValue(result.current) }
    case 'read-back': {
      const reads = result.reads.map(toCheckerValue)
      return result.applied ? { applied: true, version: result.version, reads } : { applied: false, reads }
    }
    default:
      return null
  }
}

export const toCheckerValue = (found: VersionedValue | null): KvVersionedValue | null =>
  found === null ? null : { value: decoder.decode(found.value), version: found.version }

/** Draws the consistency level of a weak read. The linearizability checker ignores such reads. */
export function drawWeakConsistency(rng: Rng): Consistency {
  switch (rng.below(3)) {
    case 0:
      return { type: 'eventual' }
    case 1:
      return { type: 'bounded-age', maxAgeMs: asMillis(rng.scale(1, 1_000)) }
    default:
      return { type: 'bounded-versions', maxVersions: rng.below(4) }
  }
}
