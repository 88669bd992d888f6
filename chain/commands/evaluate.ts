import { decodeCollectionRoot, isCollectionRoot } from '../../protocol/collections.ts'
import type {
  Expiry,
  Mutation,
  ProgramCall,
  VersionedValue,
  WriteCommand,
  WriteCondition,
  WriteResult,
} from '../../protocol/commands.ts'
import type { KeyWrite } from '../../protocol/entry.ts'
import {
  asMillis,
  type Key,
  type Millis,
  NEVER_EXPIRES,
  NO_VERSION,
  type Version,
} from '../../protocol/ids.ts'
import { unreachable } from '../../protocol/invariants.ts'
import type { KeyEvent } from '../../protocol/key-events.ts'
import { MILLIS_MAX, overLimitMessage } from '../../protocol/limits.ts'
import type { ChainLimits } from '../limits.ts'
import type { ItemReadMode } from '../store/clean-store.ts'
import { validateMutationLimits } from './validation.ts'

/** The result of evaluating a command: the entry's writes, and its answer once the entry has committed. */
export interface CommandOutcome {
  readonly writes: readonly KeyWrite[]
  readonly result: WriteResult
  /** The keyspace events of a program. */
  readonly events?: readonly KeyEvent[] | undefined
}

/** The state that evaluation may read. */
export interface EvaluationContext {
  /** Returns the newest version of a key, dirty or not, or null if the key is absent, deleted or expired. */
  newest(key: Key, mode?: ItemReadMode): VersionedValue | null
  /** The version that the written keys will get. */
  readonly version: Version
  /** The head's wall clock. */
  readonly wallMs: Millis
  readonly limits: ChainLimits
  /** Whether the entry will store the result, so that a retry can get it. */
  readonly keepsResult: boolean
  /** Runs a program, such as a batch of Redis commands, on this state. Returns its writes and its reply. */
  call(
    call: ProgramCall,
  ): Pick<CommandOutcome, 'events'> & { readonly writes: readonly Mutation[]; readonly reply: Uint8Array }
}

/**
 * Runs one command at the head against the newest versions (CRAQ §4.1).
 *
 * Departs: a condition may see a dirty version, where the paper rejects the write. That is safe, because this
 * entry commits after that version.
 */
export function evaluateWriteCommand(command: WriteCommand, context: EvaluationContext): CommandOutcome {
  switch (command.type) {
    case 'open-session':
      return { writes: [], result: written(context.version) } // `openSession` completes the result
    case 'settle':
      // A `settle` is evaluated only if the write that it asks about has no stored result. The code
      // `WRONG_CHAIN` tells the client that it may send that write to the key's current chain.
      return refused('WRONG_CHAIN', 'this request never took effect here, and never will')
    case 'put':
    case 'delete':
      return evaluateMutation(command, command.condition, context)
    case 'append':
    case 'prepend':
      return refuseIfCollection(command, context) ?? evaluateConcatenation(command, context)
    case 'increment':
      return refuseIfCollection(command, context) ?? evaluateIncrement(command.key, command.by, context)
    case 'get-and-set': {
      const refusal = refuseIfCollection(command, context)
      if (refusal !== null) return refusal
      const old = context.newest(command.key)
      return {
        writes: [valueToWrite(command, command.expiry, old, context)],
        result: { type: 'read-back', applied: true, version: context.version, reads: [old] },
      }
    }
    case 'expire':
    case 'expire-in': {
      const old = context.newest(command.key)
      if (old === null) return { writes: [], result: { type: 'unmatched', current: null } }
      const expiry: Expiry =
        command.type === 'expire'
          ? { type: 'set', atWallMs: command.atWallMs }
          : { type: 'span', ms: command.ms }
      const write = valueToWrite({ key: command.key, value: old.value }, expiry, old, context)
      return { writes: [write], result: written(context.version) }
    }
    case 'transaction':
      return evaluateTransaction(command, context)
    case 'call':
      return evaluateProgram(command, context)
    default:
      return unreachable(command)
  }
}

const refused = (code: (WriteResult & { type: 'refused' })['code'], message: string): CommandOutcome => ({
  writes: [],
  result: { type: 'refused', code, message },
})

/** Refuses a command if its key holds a collection. It is called for commands that need a plain value. */
function refuseIfCollection(
  { type, key }: { type: string; key: Key },
  context: EvaluationContext,
): CommandOutcome | null {
  const value = context.newest(key)?.value
  const root = value === undefined ? null : decodeCollectionRoot(value)
  return root === null ? null : refused('WRONG_TYPE', `${type}: the key holds a ${root.type}`)
}

/**
 * Returns the result of a successful write. `version` is `NO_VERSION` for the deletion of an absent key. `number`
 * is the sum of an increment, or the new length of a value after an append or prepend.
 */
const written = (version: Version, number: number | null = null): WriteResult => ({
  type: 'written',
  version,
  number,
})

function evaluateMutation(
  command: Mutation,
  condition: WriteCondition | null,
  context: EvaluationContext,
): CommandOutcome {
  if (condition !== null) {
    const current = context.newest(command.key)
    if (!conditionHolds(condition, current)) return { writes: [], result: { type: 'unmatched', current } }
  }
  // Deleting an absent key gives an entry without writes. The client still waits for that entry to commit,
  // which confirms that the key was really absent.
  if (command.type === 'delete' && context.newest(command.key, 'without-value') === null)
    return { writes: [], result: written(NO_VERSION) }
  return { writes: [mutationToWrite(command, context)], result: written(context.version) }
}

function mutationToWrite(mutation: Mutation, context: EvaluationContext): KeyWrite {
  if (mutation.type === 'delete') return { key: mutation.key, value: null, expiresAtWallMs: NEVER_EXPIRES }
  const old = mutation.expiry.type === 'keep' ? context.newest(mutation.key, 'without-value') : null
  return valueToWrite(mutation, mutation.expiry, old, context)
}

/**
 * Returns the write that stores a value. It is a deletion if the value is null or has already expired, so
 * that no replica returns it.
 */
function valueToWrite(
  { key, value }: Pick<KeyWrite, 'key' | 'value'>,
  expiry: Expiry,
  old: VersionedValue | null,
  { wallMs }: EvaluationContext,
): KeyWrite {
  const expiresAtWallMs = resolveExpiryTime(expiry, old, wallMs)
  const isPast = expiresAtWallMs !== NEVER_EXPIRES && expiresAtWallMs <= wallMs
  return value === null || isPast
    ? { key, value: null, expiresAtWallMs: NEVER_EXPIRES }
    : { key, value, expiresAtWallMs }
}

/** Returns the wall-clock time at which a written key expires. The type `keep` takes it from `old`. */
function resolveExpiryTime(expiry: Expiry, old: VersionedValue | null, wallMs: Millis): Millis {
  if (expiry.type === 'span') return asMillis(Math.min(Math.ceil(wallMs + expiry.ms), MILLIS_MAX))
  return expiry.type === 'set' ? expiry.atWallMs : (old?.expiresAtWallMs ?? NEVER_EXPIRES)
}

/** Whether a condition holds for the newest version. */
export function conditionHolds(condition: WriteCondition, current: VersionedValue | null): boolean {
  switch (condition.type) {
    case 'absent':
      return current === null
    case 'present':
      return current !== null
    case 'version':
      return current?.version === condition.version
    case 'value':
      return current !== null && sameBytes(current.value, condition.value)
    default:
      return unreachable(condition)
  }
}

export function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a === b) return true
  if (a.length !== b.length) return false
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false
  return true
}

function evaluateConcatenation(
  command: { type: 'append' | 'prepend'; key: Key; value: Uint8Array },
  context: EvaluationContext,
): CommandOutcome {
  const old = context.newest(command.key)
  const before = old?.value ?? new Uint8Array(0)
  const length = before.length + command.value.length
  if (length > context.limits.valueBytesMax) {
    const excess = `${command.type}: the value would have ${length} bytes`
    return refused('TOO_LARGE', overLimitMessage(excess, context.limits.valueBytesMax))
  }
  const value = new Uint8Array(length)
  const [first, second] = command.type === 'append' ? [before, command.value] : [command.value, before]
  value.set(first)
  value.set(second, first.length)
  if (isCollectionRoot(value))
    return refused('WRONG_TYPE', `${command.type}: the value would look like a collection`)
  const write = { key: command.key, value, expiresAtWallMs: old?.expiresAtWallMs ?? NEVER_EXPIRES }
  return { writes: [write], result: written(context.version, length) }
}

const INTEGER_LENGTH_MAX = String(Number.MIN_SAFE_INTEGER).length

/** Parses a decimal integer in canonical form, and returns NaN for anything else. */
function parseInteger(value: Uint8Array): number {
  if (value.length > INTEGER_LENGTH_MAX) return Number.NaN
  let text = ''
  for (let i = 0; i < value.length; i++) text += String.fromCharCode(value[i] as number)
  const number = Number(text)
  return String(number) === text ? number : Number.NaN
}

function encodeInteger(integer: number): Uint8Array {
  const text = String(integer)
  const digits = new Uint8Array(text.length)
  for (let i = 0; i < digits.length; i++) digits[i] = text.charCodeAt(i)
  return digits
}

function evaluateIncrement(key: Key, by: number, context: EvaluationContext): CommandOutcome {
  const old = context.newest(key)
  const number = old === null ? 0 : parseInteger(old.value)
  const sum = number + by
  if (!Number.isSafeInteger(number) || !Number.isSafeInteger(sum)) {
    const message = `increment: the value is not an integer, or the result leaves ±${Number.MAX_SAFE_INTEGER}`
    return refused('NOT_A_NUMBER', message)
  }
  const write = { key, value: encodeInteger(sum), expiresAtWallMs: old?.expiresAtWallMs ?? NEVER_EXPIRES }
  return { writes: [write], result: written(context.version, sum) }
}

/** Compares, reads and writes as one entry, in this order (Sinfonia's mini-transaction; CRAQ §4.1). */
function evaluateTransaction(
  command: Extract<WriteCommand, { type: 'transaction' }>,
  context: EvaluationContext,
): CommandOutcome {
  const reads: (VersionedValue | null)[] = []
  let bytes = 0
  for (const key of command.reads) {
    const read = context.newest(key)
    bytes += read?.value.length ?? 0
    // The result travels down the chain inside the entry, so it must fit into one network message.
    if (bytes > context.limits.valueBytesMax) {
      const message = `transaction: the values that it reads have more than ${context.limits.valueBytesMax} bytes together; read fewer keys`
      return refused('TOO_LARGE', message)
    }
    reads.push(read)
  }
  const applied = command.compares.every(({ key, condition }) =>
    conditionHolds(condition, context.newest(key, condition.type === 'value' ? undefined : 'without-value')),
  )
  const writes = applied && command.writes.length > 0 ? mutationsToWrites(command.writes, context) : []
  return { writes, result: { type: 'read-back', applied, version: context.version, reads } }
}

/**
 * Converts mutations to writes. If several name the same key, the last one wins, because an entry has each
 * key once.
 */
function mutationsToWrites(mutations: readonly Mutation[], context: EvaluationContext): KeyWrite[] {
  if (mutations.length === 1) return mutations.map((mutation) => mutationToWrite(mutation, context))
  const byKey = new Map(mutations.map((mutation) => [mutation.key, mutationToWrite(mutation, context)]))
  return [...byKey.values()]
}

/**
 * A program's reply may exceed the largest value by this many bytes. For example, the reply of Redis's GETSET
 * holds a whole value and some protocol bytes around it.
 */
const REPLY_FRAMING_BYTES = 16 * 1024

/**
 * Runs a program and returns its changes as one outcome. The result carries the program's reply as its only
 * value in `reads`. Refuses the program if its changes do not fit into an entry, or its reply is too large.
 */
function evaluateProgram(call: ProgramCall, context: EvaluationContext): CommandOutcome {
  const { writes, reply, events } = context.call(call)
  const refusal = validateMutationLimits(writes, context.limits)
  const replyBytesMax = context.keepsResult
    ? context.limits.valueBytesMax + REPLY_FRAMING_BYTES
    : context.limits.readBytesMax
  if (refusal !== null || reply.length > replyBytesMax) {
    const message = refusal?.message ?? overLimitMessage(`the reply has ${reply.length} bytes`, replyBytesMax)
    return refused('TOO_LARGE', message)
  }
  const answer = { value: reply, version: context.version, expiresAtWallMs: NEVER_EXPIRES }
  return {
    writes: mutationsToWrites(writes, context),
    result: { type: 'read-back', applied: true, version: context.version, reads: [answer] },
    events,
  }
}

/** Whether a command replaces or deletes its key without looking at the old version. */
export function overwritesKey(
  command: WriteCommand,
): command is Extract<WriteCommand, { type: 'put' | 'delete' }> {
  const ignoresOldExpiry =
    command.type === 'delete' || (command.type === 'put' && command.expiry.type !== 'keep')
  return ignoresOldExpiry && command.condition === null
}
