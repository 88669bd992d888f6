/**
 * Schemas for the operations and answers of each model. They define the types, and validate history files.
 * As in Jepsen, the field `f` names the function that an operation calls.
 */
import * as v from 'valibot'
import { countSchema, type Schema, type SchemaOutput } from '../../../protocol/json.ts'
import { booleanSchema, stringOrNumberSchema, stringSchema, wholeNumberSchema } from '../field-schemas.ts'

// The operations on a single register.

export const registerInputSchema = v.variant('f', [
  v.object({ f: v.literal('read') }),
  v.object({ f: v.literal('write'), value: stringOrNumberSchema }),
  v.object({ f: v.literal('cas'), expect: stringOrNumberSchema, value: stringOrNumberSchema }),
])
export type RegisterInput = SchemaOutput<typeof registerInputSchema>

export interface RegisterOutput {
  /** The answer to a read. */
  readonly value?: number | string | null
  /** The answer to a compare-and-set: whether the register had the expected value. */
  readonly matched?: boolean
}

export const REGISTER_OUTPUT_SCHEMAS: Readonly<Record<RegisterInput['f'], Schema<RegisterOutput>>> = {
  read: v.object({ value: v.nullable(stringOrNumberSchema) }),
  write: v.object({}),
  cas: v.object({ matched: booleanSchema }),
}

// Operations and answers of the key-value model.

/**
 * A value and its version (the position of its write in the chain's log). Some histories record no versions;
 * `version` is then absent everywhere.
 */
const versioned = v.object({ value: stringSchema, version: v.exactOptional(countSchema) })
export type KvVersionedValue = SchemaOutput<typeof versioned>
const found = v.nullable(versioned)

/** The condition of a conditional write. `value: null` means that the key must be absent. */
export type KvWriteCondition = { readonly version: number } | { readonly value: string | null }
const byVersion = v.object({ version: countSchema })
const byValue = v.object({ value: v.nullable(stringSchema) })
const expect: Schema<KvWriteCondition> = v.lazy((data) =>
  v.is(v.object({ version: v.unknown() }), data) ? byVersion : byValue,
)

export const kvInputSchema = v.variant('f', [
  v.object({ f: v.literal('get'), key: stringSchema }),
  v.object({ f: v.literal('put'), key: stringSchema, value: stringSchema }),
  v.object({ f: v.literal('append'), key: stringSchema, value: stringSchema }),
  v.object({ f: v.literal('delete'), key: stringSchema }),
  v.object({ f: v.literal('increment'), key: stringSchema, by: wholeNumberSchema }),
  v.object({ f: v.literal('cas'), key: stringSchema, expect, value: stringSchema }),
  // An atomic snapshot of several keys of one chain.
  v.object({ f: v.literal('multi-get'), keys: v.array(stringSchema) }),
  // A transaction. Its reads happen before its writes. A write with `value: null` deletes the key.
  v.object({
    f: v.literal('txn'),
    compares: v.array(v.object({ key: stringSchema, expect })),
    reads: v.array(stringSchema),
    writes: v.array(v.object({ key: stringSchema, value: v.nullable(stringSchema) })),
  }),
])
export type KvInput = SchemaOutput<typeof kvInputSchema>

/** An answer. Each kind of operation uses its own fields, and any write may report its version. */
export interface KvOutput {
  /** The value that a get has found. */
  readonly found?: KvVersionedValue | null
  /** The values that a multi-get has found. */
  readonly values?: readonly (KvVersionedValue | null)[]
  /** The version of a write. For a delete, 0 means that the key did not exist. */
  readonly version?: number
  /** The result of an increment. */
  readonly number?: number
  /** Whether the condition of a compare-and-set held and, if it did not, the key's current value. */
  readonly matched?: boolean
  readonly current?: KvVersionedValue | null
  /** Whether the conditions of a transaction held, and the values that it has read. */
  readonly applied?: boolean
  readonly reads?: readonly (KvVersionedValue | null)[]
}

const written = v.object({ version: v.exactOptional(countSchema) })
export const KV_OUTPUT_SCHEMAS: Readonly<Record<KvInput['f'], Schema<KvOutput>>> = {
  get: v.object({ found }),
  put: written,
  append: written,
  delete: written,
  increment: v.object({ version: v.exactOptional(countSchema), number: v.exactOptional(wholeNumberSchema) }),
  cas: v.object({
    matched: booleanSchema,
    version: v.exactOptional(countSchema),
    current: v.exactOptional(found),
  }),
  'multi-get': v.object({ values: v.array(found) }),
  txn: v.object({ applied: booleanSchema, version: v.exactOptional(countSchema), reads: v.array(found) }),
}

// Operations and answers of the znode model (ZooKeeper's tree). Here a version is a znode's `dataVersion`.

const path = v.message(v.pipe(stringSchema, v.startsWith('/')), 'a path: it begins with /')

export const znodeInputSchema = v.variant('f', [
  v.object({ f: v.literal('create'), path, data: stringSchema, sequential: v.exactOptional(booleanSchema) }),
  // A set with `version: -1` is unconditional: it matches any version of the znode.
  v.object({ f: v.literal('set'), path, data: stringSchema, version: wholeNumberSchema }),
  v.object({ f: v.literal('remove'), path, version: wholeNumberSchema }),
  v.object({ f: v.literal('read'), path }),
  v.object({ f: v.literal('children'), path }),
  v.object({ f: v.literal('sync') }),
])
export type ZnodeInput = SchemaOutput<typeof znodeInputSchema>

export interface ZnodeOutput {
  /**
   * The zxid (ZooKeeper's transaction id) in the reply. It tells which state of the tree the operation saw or
   * produced.
   */
  readonly zxid: number
  /** `NO_NODE`, `NODE_EXISTS`, `BAD_VERSION` or `NOT_EMPTY`; null where the operation succeeded. */
  readonly error: string | null
  /** The path that a `create` has created. */
  readonly path?: string
  /** The znode's version: the new one after a set, or the current one after a read. */
  readonly version?: number
  readonly data?: string
  readonly children?: readonly string[]
}

const reply = v.object({ zxid: countSchema, error: v.nullable(stringSchema) })
const succeeded = v.object({ error: v.null() })

/** Builds the schema of an answer. It has the operation's own fields only if the operation succeeded. */
function answer(fields: v.ObjectEntries): Schema<ZnodeOutput> {
  const success = v.intersect([reply, v.object(fields)])
  return v.lazy((data) => (v.is(succeeded, data) ? success : reply))
}

export const ZNODE_OUTPUT_SCHEMAS: Readonly<Record<ZnodeInput['f'], Schema<ZnodeOutput>>> = {
  create: answer({ path }),
  set: answer({ version: v.exactOptional(countSchema) }),
  remove: answer({}),
  read: answer({ data: stringSchema, version: v.exactOptional(countSchema) }),
  children: answer({ children: v.array(stringSchema) }),
  sync: answer({}),
}
