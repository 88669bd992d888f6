/** Makes a prefix equal to a set of rows, for `view.replace`, `loadFlags` and `catenary import --replace`. */
import { StoreError } from '../protocol/errors.ts'
import type { Key } from '../protocol/ids.ts'
import { VALUE_BYTES_MAX, whyKeysExceedCommandLimit } from '../protocol/limits.ts'
import { type Bytes, badArgumentError, parseKeyArgument, parseValueArgument } from './arguments.ts'
import { COMMON_CALL_OPTION_FIELDS, checkOptionFields } from './option-fields.ts'
import type { CallOptions, TransactionCompare, TransactionWrite } from './options.ts'
import { type OptionsSchema, whyGuardIsUndefined } from './options-schema.ts'
import {
  byKey,
  checkReplacedPrefix,
  compareAgain,
  type PlannedChange,
  planReplacement,
  type ReplacementPlan,
  type WantedRow,
} from './replace-plan.ts'
import {
  type BulkStore,
  checkRows,
  errorAfterChanges,
  type Rows,
  toPair,
  writeInBatches,
} from './write-batches.ts'

/** The options of `view.replace`. `timeoutMs` limits each request, and not the whole call. */
export interface ReplaceOptions extends CallOptions {
  /** Whether to refuse a difference that does not fit into one transaction. Default: false. */
  readonly atomic?: boolean
  /** How many keys it may delete, or `Infinity`. Default: a tenth of the keys, but at least ten. */
  readonly deleteMax?: number
  /**
   * Conditions that every transaction of the replacement must meet, such as `lock.condition`. Their keys must
   * be in the same chain as the rows.
   */
  readonly compare?: readonly TransactionCompare[]
}

/** What `view.replace` has done. */
export interface ReplaceResult {
  /** How many keys were new or different. */
  readonly written: number
  /** How many keys were deleted. */
  readonly deleted: number
  /** How many rows were stored already. */
  readonly unchanged: number
  /** True if all changed in one step. Otherwise readers may have seen old and new rows together. */
  readonly atomic: boolean
}

const OPTION_FIELDS: OptionsSchema<ReplaceOptions> = {
  ...COMMON_CALL_OPTION_FIELDS,
  atomic: ['boolean'],
  deleteMax: ['number'],
  compare: ['array'],
}

/** @param encode - turns a row into the whole key and the value to store. */
export async function replaceRows<Value>(
  store: BulkStore,
  { prefix, rows: given }: { prefix: string; rows: Rows<string, Value> },
  options: ReplaceOptions,
  encode: (key: string, value: Value) => readonly [string, Bytes],
): Promise<ReplaceResult> {
  checkReplacedPrefix(prefix)
  checkRows('replace', given)
  checkOptionFields('replace', options, OPTION_FIELDS)
  const lost = whyGuardIsUndefined(options, ['compare'])
  if (lost !== null) throw badArgumentError(`replace: ${lost}`)
  const { atomic = false, deleteMax, ...common } = options
  if (deleteMax !== undefined && !(deleteMax >= 0))
    throw badArgumentError(`replace: deleteMax ${deleteMax}: use a number from 0 on, or Infinity`)

  const rows: WantedRow[] = []
  const names = new Set<Key>()
  for await (const row of given) {
    const [key, value] = encode(...toPair('replace', row))
    const name = parseKeyArgument(key)
    if (names.has(name)) throw badArgumentError(`replace: two rows have the key ${JSON.stringify(key)}`)
    names.add(name)
    rows.push({ name, value: parseValueArgument(value), expiresAt: null })
  }
  const plan = await planReplacement(store, { prefix, rows }, common)
  checkDeletions(plan, { deleteMax, optionName: 'deleteMax' })
  return summarize(plan, await applyReplacement(store, plan, { ...common, atomic }))
}

/** @throws {StoreError} `TOO_LARGE` if a plan deletes so many keys that its rows may have been cut off. */
export function checkDeletions(
  { deletions, storedCount }: ReplacementPlan,
  { deleteMax, optionName }: { deleteMax: number | undefined; optionName: string },
): void {
  const limit = deleteMax ?? Math.max(10, Math.floor(storedCount / 10))
  if (deletions.length <= limit) return
  throw new StoreError(
    'TOO_LARGE',
    `replace: it would delete ${deletions.length} of ${storedCount} keys, and the limit is ${limit}, so nothing ` +
      `was changed. If no rows are missing, allow that with ${optionName}`,
  )
}

/**
 * Returns the error that says why a plan does not fit into one transaction, or null if it does.
 * @throws {StoreError} `CROSS_CHAIN` if the conditions cannot guard all of its changes.
 */
export function whyNotAtomic(
  store: BulkStore,
  { puts, deletions }: ReplacementPlan,
  compare: readonly TransactionCompare[],
): StoreError | null {
  const changes = [...puts, ...deletions]
  const guards = compare.map(({ key }) => parseKeyArgument(key))
  const chains = new Set([...changes, ...compare].map(({ key }) => store.chainOf(key)))
  if (changes.length > 0 && chains.size > 1) {
    if (compare.length === 0)
      return new StoreError('CROSS_CHAIN', 'the keys belong to several chains; put a {tag} into the prefix')
    const problem = 'the keys and the condition belong to several chains; give them one {tag}'
    throw new StoreError('CROSS_CHAIN', `replace: ${problem}. Nothing was changed`)
  }
  // The transaction names each key twice: in a condition, and in a write.
  const names = changes.map(({ name }) => name)
  if (whyKeysExceedCommandLimit([...guards, ...names, ...names]) !== null)
    return new StoreError('TOO_LARGE', `${changes.length} keys differ, which is too many for one transaction`)
  const bytes = puts.reduce((sum, { value }) => sum + (value?.length ?? 0), 0)
  if (bytes <= VALUE_BYTES_MAX) return null
  return new StoreError('TOO_LARGE', `${bytes} bytes differ, and one transaction holds ${VALUE_BYTES_MAX}`)
}

export const atomicRefusal = ({ code, message }: StoreError): StoreError =>
  new StoreError(code, `replace: it cannot be atomic, so nothing was changed: ${message}`)

/** The changes that were made. One is missing if somebody else has made it first. */
interface Applied {
  readonly changes: readonly PlannedChange[]
  readonly atomic: boolean
}

/** Carries out a plan: in one transaction if it fits, and otherwise first the puts and then the deletions. */
export async function applyReplacement(
  store: BulkStore,
  plan: ReplacementPlan,
  { atomic = false, compare = [], ...options }: Omit<ReplaceOptions, 'deleteMax'>,
): Promise<Applied> {
  const changes: PlannedChange[] = []
  const write = async (planned: readonly PlannedChange[]) => {
    for (const change of await writeIfUnchanged(store, plan, planned, { compare, options }))
      changes.push(change)
  }
  const obstacle = whyNotAtomic(store, plan, compare)
  if (obstacle === null) {
    await write([...plan.puts, ...plan.deletions].sort(byKey))
    return { changes, atomic: true }
  }
  if (atomic) throw atomicRefusal(obstacle)
  try {
    // Puts come first, so that a renamed row always exists under one of its keys.
    await writeInBatches(store, plan.puts, write)
    await writeInBatches(store, plan.deletions, write)
  } catch (error) {
    throw errorAfterChanges(error, changes.length)
  }
  return { changes, atomic: false }
}

export function summarize({ rowCount }: ReplacementPlan, { changes, atomic }: Applied): ReplaceResult {
  const written = changes.filter(({ value }) => value !== null).length
  return { written, deleted: changes.length - written, unchanged: rowCount - written, atomic }
}

/**
 * Writes changes in one transaction, and returns them. A key that somebody else has given the wanted state is
 * left out, so that several instances can load the same rows at once.
 *
 * @throws {StoreError} `CONFLICT` if a key has changed in another way, or a condition does not hold.
 */
async function writeIfUnchanged(
  store: BulkStore,
  { replacement }: ReplacementPlan,
  planned: readonly PlannedChange[],
  { compare, options }: { compare: readonly TransactionCompare[]; options: CallOptions },
): Promise<readonly PlannedChange[]> {
  const quote = (key: Bytes) => JSON.stringify(Buffer.from(key).toString())
  let changes = planned
  while (changes.length > 0) {
    const transaction = { compare: [...compare, ...changes.map(toCompare)], write: changes.map(toWrite) }
    if ((await store.transaction(transaction, options)).applied) break
    for (const condition of compare)
      if (!(await store.transaction({ compare: [condition] }, options)).applied)
        throw new StoreError(
          'CONFLICT',
          `replace: stopped, because the condition on ${quote(condition.key)} does not hold`,
        )
    const { needed, conflict } = await compareAgain(store, replacement, changes, options)
    // If no difference shows, then a new key was written and deleted again, or a condition held only later.
    if (conflict !== undefined || needed.length === changes.length) {
      const key = conflict === undefined ? 'a key' : quote(conflict.key)
      throw new StoreError('CONFLICT', `replace: stopped, because ${key} has changed since it was compared`)
    }
    changes = needed
  }
  return changes
}

const toCompare = ({ key, version }: PlannedChange): TransactionCompare =>
  version === null ? { key, ifAbsent: true } : { key, ifVersion: version }

const toWrite = ({ key, value, expiresAt }: PlannedChange): TransactionWrite =>
  expiresAt === null ? { key, value } : { key, value, expiresAt }
