/** Encodes commands and their results, which both the client's messages and the chain's entries contain. */
import type {
  Consistency,
  Expiry,
  KeyCondition,
  Mutation,
  ProgramCall,
  VersionedValue,
  WriteCommand,
  WriteCondition,
  WriteResult,
} from '../commands.ts'
import { asEpoch, asSeq, asVersion, type Key, type LogPosition, NEVER_EXPIRES } from '../ids.ts'
import { unreachable } from '../invariants.ts'
import { type FieldReader, throwUnknownKind } from './field-reader.ts'
import type { FieldWriter } from './field-writer.ts'

export const NO_EXPIRY: Expiry = { type: 'set', atWallMs: NEVER_EXPIRES }
const KEEP_EXPIRY: Expiry = { type: 'keep' }

// The byte for each variant. A refusal is written as its index. Other releases read these numbers, so they
// must never change.
const CONDITION = { none: 0, absent: 1, present: 2, version: 3, value: 4 } as const
const CONSISTENCY = { strong: 0, eventual: 1, 'bounded-age': 2, 'bounded-versions': 3 } as const
const RESULT = { written: 0, unmatched: 1, 'read-back': 2, refused: 3 } as const
const REFUSALS = ['NOT_A_NUMBER', 'TOO_LARGE', 'WRONG_TYPE', 'WRONG_CHAIN', 'DISK_FULL'] as const
const MUTATION = { put: 0, delete: 1 } as const
const COMMAND = {
  put: 0,
  delete: 1,
  append: 2,
  prepend: 3,
  increment: 4,
  'get-and-set': 5,
  expire: 6,
  transaction: 7,
  'open-session': 8,
  'expire-in': 9,
  call: 10,
  settle: 11,
} as const
const EXPIRY = { set: 0, keep: 1, span: 2 } as const

export function writeVersionedValue(to: FieldWriter, versioned: VersionedValue | null): void {
  if (versioned === null) return to.bytesOrNull(null)
  to.bytesOrNull(versioned.value)
  to.count(versioned.version)
  to.millis(versioned.expiresAtWallMs)
}

export function readVersionedValue(reader: FieldReader): VersionedValue | null {
  const value = reader.bytesOrNull()
  if (value === null) return null
  return { value, version: asVersion(reader.count()), expiresAtWallMs: reader.millis() }
}

/** Writes a value that cannot be null. The bytes differ from those of `writeVersionedValue`. */
export function writeNonNullVersionedValue(
  to: FieldWriter,
  { value, version, expiresAtWallMs }: VersionedValue,
): void {
  to.bytes(value)
  to.count(version)
  to.millis(expiresAtWallMs)
}

export const readNonNullVersionedValue = (reader: FieldReader): VersionedValue => ({
  value: reader.bytes(),
  version: asVersion(reader.count()),
  expiresAtWallMs: reader.millis(),
})

export const writeKeyField = (to: FieldWriter, key: Key): void => to.key(key)

export const readKeyField = (reader: FieldReader): Key => reader.key()

function writeExpiry(to: FieldWriter, expiry: Expiry): void {
  to.byte(EXPIRY[expiry.type])
  if (expiry.type === 'set') to.millis(expiry.atWallMs)
  if (expiry.type === 'span') to.millis(expiry.ms)
}

function readExpiry(reader: FieldReader): Expiry {
  const kind = reader.byte()
  if (kind === EXPIRY.keep) return KEEP_EXPIRY
  if (kind === EXPIRY.span) return { type: 'span', ms: reader.millis() }
  if (kind !== EXPIRY.set) return throwUnknownKind('expiry', kind)
  const atWallMs = reader.millis()
  return atWallMs === NEVER_EXPIRES ? NO_EXPIRY : { type: 'set', atWallMs }
}

function writeCondition(to: FieldWriter, condition: WriteCondition | null): void {
  to.byte(condition === null ? CONDITION.none : CONDITION[condition.type])
  if (condition === null) return
  if (condition.type === 'version') to.count(condition.version)
  if (condition.type === 'value') to.bytes(condition.value)
}

function readConditionOrNull(reader: FieldReader): WriteCondition | null {
  const kind = reader.byte()
  switch (kind) {
    case CONDITION.none:
      return null
    case CONDITION.absent:
      return { type: 'absent' }
    case CONDITION.present:
      return { type: 'present' }
    case CONDITION.version:
      return { type: 'version', version: asVersion(reader.count()) }
    case CONDITION.value:
      return { type: 'value', value: reader.bytes() }
    default:
      return throwUnknownKind('condition', kind)
  }
}

function writeCompare(to: FieldWriter, compare: KeyCondition): void {
  to.key(compare.key)
  writeCondition(to, compare.condition)
}

function readCompare(reader: FieldReader): KeyCondition {
  const key = reader.key()
  // Unlike a put or a delete, a compare must have a condition.
  return { key, condition: readConditionOrNull(reader) ?? throwUnknownKind('condition', CONDITION.none) }
}

function writeMutation(to: FieldWriter, mutation: Mutation): void {
  to.byte(MUTATION[mutation.type])
  to.key(mutation.key)
  if (mutation.type === 'delete') return
  to.bytes(mutation.value)
  writeExpiry(to, mutation.expiry)
}

function readMutation(reader: FieldReader): Mutation {
  const kind = reader.byte()
  const key = reader.key()
  if (kind === MUTATION.delete) return { type: 'delete', key }
  if (kind !== MUTATION.put) return throwUnknownKind('mutation', kind)
  return { type: 'put', key, value: reader.bytes(), expiry: readExpiry(reader) }
}

export function writeConsistency(to: FieldWriter, consistency: Consistency): void {
  to.byte(CONSISTENCY[consistency.type])
  if (consistency.type === 'bounded-age') to.millis(consistency.maxAgeMs)
  if (consistency.type === 'bounded-versions') to.count(consistency.maxVersions)
}

export function readConsistency(reader: FieldReader): Consistency {
  const kind = reader.byte()
  switch (kind) {
    case CONSISTENCY.strong:
      return { type: 'strong' }
    case CONSISTENCY.eventual:
      return { type: 'eventual' }
    case CONSISTENCY['bounded-age']:
      return { type: 'bounded-age', maxAgeMs: reader.millis() }
    case CONSISTENCY['bounded-versions']:
      return { type: 'bounded-versions', maxVersions: reader.count() }
    default:
      return throwUnknownKind('consistency', kind)
  }
}

export function writeProgramCall(to: FieldWriter, { keys, payload }: ProgramCall): void {
  to.list(keys, writeKeyField)
  to.bytes(payload)
}

export const readProgramCall = (reader: FieldReader): ProgramCall => ({
  type: 'call',
  keys: reader.list(readKeyField),
  payload: reader.bytes(),
})

export function writeWriteCommand(to: FieldWriter, command: WriteCommand): void {
  to.byte(COMMAND[command.type])
  if (command.type === 'open-session' || command.type === 'settle') return
  if (command.type === 'call') return writeProgramCall(to, command)
  if (command.type !== 'transaction') to.key(command.key)
  switch (command.type) {
    case 'put':
      to.bytes(command.value)
      writeExpiry(to, command.expiry)
      writeCondition(to, command.condition)
      break
    case 'delete':
      writeCondition(to, command.condition)
      break
    case 'append':
    case 'prepend':
      to.bytes(command.value)
      break
    case 'increment':
      to.integer(command.by)
      break
    case 'get-and-set':
      to.bytesOrNull(command.value)
      writeExpiry(to, command.expiry)
      break
    case 'expire':
      to.millis(command.atWallMs)
      break
    case 'expire-in':
      to.millis(command.ms)
      break
    case 'transaction':
      to.list(command.compares, writeCompare)
      to.list(command.reads, writeKeyField)
      to.list(command.writes, writeMutation)
      break
    default:
      unreachable(command)
  }
}

export function readWriteCommand(reader: FieldReader): WriteCommand {
  const kind = reader.byte()
  switch (kind) {
    case COMMAND.put: {
      const key = reader.key()
      const value = reader.bytes()
      const expiry = readExpiry(reader)
      return { type: 'put', key, value, expiry, condition: readConditionOrNull(reader) }
    }
    case COMMAND.delete:
      return { type: 'delete', key: reader.key(), condition: readConditionOrNull(reader) }
    case COMMAND.append:
      return { type: 'append', key: reader.key(), value: reader.bytes() }
    case COMMAND.prepend:
      return { type: 'prepend', key: reader.key(), value: reader.bytes() }
    case COMMAND.increment:
      return { type: 'increment', key: reader.key(), by: reader.integer() }
    case COMMAND['get-and-set']:
      return {
        type: 'get-and-set',
        key: reader.key(),
        value: reader.bytesOrNull(),
        expiry: readExpiry(reader),
      }
    case COMMAND.expire:
      return { type: 'expire', key: reader.key(), atWallMs: reader.millis() }
    case COMMAND['expire-in']:
      return { type: 'expire-in', key: reader.key(), ms: reader.millis() }
    case COMMAND.transaction: {
      const compares = reader.list(readCompare)
      const reads = reader.list(readKeyField)
      return { type: 'transaction', compares, reads, writes: reader.list(readMutation) }
    }
    case COMMAND.call:
      return readProgramCall(reader)
    case COMMAND['open-session']:
      return { type: 'open-session' }
    case COMMAND.settle:
      return { type: 'settle' }
    default:
      return throwUnknownKind('command', kind)
  }
}

export function writeWriteResult(to: FieldWriter, result: WriteResult): void {
  to.byte(RESULT[result.type])
  switch (result.type) {
    case 'written':
      to.count(result.version)
      to.flag(result.number !== null)
      if (result.number !== null) to.integer(result.number)
      break
    case 'unmatched':
      writeVersionedValue(to, result.current)
      break
    case 'read-back':
      to.flag(result.applied)
      to.count(result.version)
      to.list(result.reads, writeVersionedValue)
      break
    case 'refused':
      to.byte(REFUSALS.indexOf(result.code))
      to.text(result.message)
      break
    default:
      unreachable(result)
  }
}

export function readWriteResult(reader: FieldReader): WriteResult {
  const kind = reader.byte()
  switch (kind) {
    case RESULT.written:
      return {
        type: 'written',
        version: asVersion(reader.count()),
        number: reader.flag() ? reader.integer() : null,
      }
    case RESULT.unmatched:
      return { type: 'unmatched', current: readVersionedValue(reader) }
    case RESULT['read-back']: {
      const applied = reader.flag()
      const version = asVersion(reader.count())
      return { type: 'read-back', applied, version, reads: reader.list(readVersionedValue) }
    }
    case RESULT.refused: {
      const refusal = reader.byte()
      const code = REFUSALS[refusal] ?? throwUnknownKind('refusal', refusal)
      return { type: 'refused', code, message: reader.text() }
    }
    default:
      return throwUnknownKind('result', kind)
  }
}

export function writeLogPositions(to: FieldWriter, ...positions: LogPosition[]): void {
  for (const { epoch, seq } of positions) {
    to.count(epoch)
    to.count(seq)
  }
}

export const readLogPosition = (reader: FieldReader): LogPosition => ({
  epoch: asEpoch(reader.count()),
  seq: asSeq(reader.count()),
})

export function writeStoredItem(to: FieldWriter, item: { readonly key: Key } & VersionedValue): void {
  to.key(item.key)
  writeNonNullVersionedValue(to, item)
}

/** Reads a key and its value. The value is a view of the payload. */
export function readStoredItem(reader: FieldReader): { readonly key: Key } & VersionedValue {
  const key = reader.key()
  return {
    key,
    value: reader.bytesInPlace(),
    version: asVersion(reader.count()),
    expiresAtWallMs: reader.millis(),
  }
}
