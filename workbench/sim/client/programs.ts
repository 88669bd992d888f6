/**
 * Programs (batches of commands that a replica runs atomically) for the simulated servers. Each only wraps an
 * ordinary read or write, so the checker knows its effect.
 */
import { evaluateWriteCommand } from '../../../chain/commands/evaluate.ts'
import { CHAIN_LIMITS } from '../../../chain/extensions/limits.ts'
import {
  noOpProgramRunner,
  type ProgramOutcome,
  type ProgramStoreView,
} from '../../../chain/extensions/programs/programs.ts'
import type { OperationResult } from '../../../client/core/events.ts'
import {
  readWriteCommand,
  readWriteResult,
  writeWriteCommand,
  writeWriteResult,
} from '../../../protocol/codec/command-fields.ts'
import { FieldReader } from '../../../protocol/codec/field-reader.ts'
import { beginPayload } from '../../../protocol/codec/field-writer.ts'
import {
  type CollectionRoot,
  changefeedHintKey,
  collectionPartKeyPrefix,
  decodeCollectionRoot,
  encodeCollectionRoot,
  MEMBER_KEY_TYPE_TAGS,
  trimRecordKey,
} from '../../../protocol/collections.ts'
import { keysOfCommand } from '../../../protocol/command-keys.ts'
import type {
  Mutation,
  ProgramCall,
  ReadCommand,
  VersionedValue,
  WriteCommand,
} from '../../../protocol/commands.ts'
import type { KeyWrite } from '../../../protocol/entry.ts'
import { asKey, asMillis, type Key, type Version } from '../../../protocol/ids.ts'
import type { DrawnKvOperation } from './kv-operations.ts'

/**
 * Converts a random operation into a program with the same effect and answer. With `inHashes`, the program
 * stores each value inside a hash.
 */
export function operationToProgram<D extends DrawnKvOperation>(drawn: D, inHashes: boolean): D {
  const keys = keysOfCommand(drawn.command)
  // A read is encoded as a transaction that only reads, so that one codec serves both.
  const command: WriteCommand | ReadCommand =
    drawn.type === 'write' ? drawn.command : { type: 'transaction', compares: [], reads: keys, writes: [] }
  const writer = beginPayload()
  writer.flag(inHashes)
  writeWriteCommand(writer, command as WriteCommand)
  // A program normally declares all its keys. A read declares only the first, to imitate a Redis script that
  // uses undeclared keys.
  const declared = drawn.type === 'write' ? keys : keys.slice(0, 1)
  return { ...drawn, command: { type: 'call', keys: declared, payload: writer.end() } satisfies ProgramCall }
}

/** Runs a program from `operationToProgram` on a replica. */
export function runKvOperationProgram(
  { keys, payload }: ProgramCall,
  state: ProgramStoreView,
): ProgramOutcome {
  // A call with a trim budget comes from the head's cleanup, and not from a client.
  if (state.trimBudget !== undefined)
    return { writes: keys.flatMap((key) => new ValuesInHashes(state).cleanupOf(key)), reply: payload }
  const reader = new FieldReader(payload)
  const hashes = reader.flag() ? new ValuesInHashes(state) : null
  const command = readWriteCommand(reader)
  for (const key of keysOfCommand(command)) if (!keys.includes(key)) state.undeclared?.use(key)
  const { version, wallMs } = state
  const newest: ProgramStoreView['newest'] = (key) => (hashes ?? state).newest(key)
  const context = {
    newest,
    version,
    wallMs,
    limits: CHAIN_LIMITS,
    keepsResult: true,
    call: noOpProgramRunner,
  }
  const { writes, result } = evaluateWriteCommand(command, context)
  const writer = beginPayload()
  writeWriteResult(writer, result)
  const changes = writes.flatMap((write) => hashes?.changesOf(write) ?? [toMutation(write)])
  return { writes: changes, reply: writer.end() }
}

const toMutation = ({ key, value, expiresAtWallMs }: KeyWrite): Mutation =>
  value === null
    ? { type: 'delete', key }
    : { type: 'put', key, value, expiry: { type: 'set', atWallMs: expiresAtWallMs } }

/**
 * Stores the value of each key as the only field of a hash (Redis's map type). The field has one of two
 * names, and the root says which. Some hashes begin packed, with the value in their root.
 */
class ValuesInHashes {
  readonly #state: ProgramStoreView

  constructor(state: ProgramStoreView) {
    this.#state = state
  }

  newest(key: Key): VersionedValue | null {
    const found = this.#state.newest(key)
    const root = this.#rootOf(key)
    if (found !== null && root?.body !== undefined) return { ...found, value: root.body }
    const field = root === null ? null : this.#state.newest(fieldKey(key, root.born, currentFieldIndex(root)))
    return found === null || field === null ? null : { ...found, value: field.value }
  }

  /**
   * Converts a write into changes of the key's hash. Half of the writes replace the hash, so that the servers
   * must clean up many old hashes. The others switch to the field's other name and leave the old field
   * behind, as a large trim does. So the next write may reuse a field that the head is about to delete.
   */
  changesOf({ key, value, expiresAtWallMs }: KeyWrite): readonly Mutation[] {
    if (value === null) return this.#deletionOf(key)
    const { version } = this.#state
    const startsPacked = version % 4 === 0
    if (startsPacked) {
      const packed = encodeCollectionRoot({
        type: 'hash',
        born: version,
        counts: [1, 0],
        body: value,
        isPacked: true,
      })
      const changefeedHint = toMutation({
        key: changefeedHintKey(fieldKey(key, version, 0)),
        value,
        expiresAtWallMs: NO_EXPIRY,
      })
      return [changefeedHint, toMutation({ key, value: packed, expiresAtWallMs })]
    }
    const replacesHash = version % 2 === 0
    const old = replacesHash ? null : this.#rootOf(key)
    const [born, fieldIndex] = old === null ? [version, 0] : [old.born, 1 - currentFieldIndex(old)]
    const root = encodeCollectionRoot({ type: 'hash', born, counts: [1, fieldIndex] })
    const trimRecord = { key: trimRecordKey(key, born), value: new Uint8Array(0), expiresAtWallMs: NO_EXPIRY }
    return [
      toMutation({ key: fieldKey(key, born, fieldIndex), value, expiresAtWallMs: NO_EXPIRY }),
      toMutation({ key, value: root, expiresAtWallMs }),
      ...(old === null ? [] : [toMutation(trimRecord)]),
    ]
  }

  /** Deletes a hash. If it is packed, the same entry first writes a separate field, as a transaction can. */
  #deletionOf(key: Key): readonly Mutation[] {
    const root = this.#rootOf(key)
    const deletion = { type: 'delete', key } as const
    if (root?.body === undefined) return [deletion]
    return [
      toMutation({ key: fieldKey(key, root.born, 0), value: root.body, expiresAtWallMs: NO_EXPIRY }),
      deletion,
    ]
  }

  /** Deletes the field that a write has left behind, and the trim record. */
  cleanupOf(key: Key): readonly Mutation[] {
    const root = this.#rootOf(key)
    if (root === null) return []
    const keys = [fieldKey(key, root.born, 1 - currentFieldIndex(root)), trimRecordKey(key, root.born)]
    return keys.map((each) => ({ type: 'delete', key: each }))
  }

  #rootOf(key: Key): CollectionRoot | null {
    const found = this.#state.newest(key)
    return found === null ? null : decodeCollectionRoot(found.value)
  }
}

const NO_EXPIRY = asMillis(0)

/** Returns which of the two field names is in use, 0 or 1. The root's second count stores it. */
const currentFieldIndex = (root: CollectionRoot): number => root.counts[1] ?? 0

/** In the key of a field, a four-byte digest of its name precedes the name. Any four bytes will do here. */
const FIELD_NAME_DIGEST = '1234'

/** @param born - the version of the entry that created the hash. */
const fieldKey = (key: Key, born: Version, fieldIndex: number): Key =>
  asKey(
    `${collectionPartKeyPrefix(key, born)}${MEMBER_KEY_TYPE_TAGS.hash}${FIELD_NAME_DIGEST}value${fieldIndex}`,
  )

/** Converts a program's result into the result that the plain command would have returned. */
export function programResultToOperationResult(
  drawn: DrawnKvOperation,
  result: OperationResult,
): OperationResult {
  if (drawn.command.type !== 'call') return result
  if (result.type !== 'values' && result.type !== 'read-back') return result
  const [reply] = result.type === 'values' ? result.values : result.reads
  if (reply === undefined || reply === null) return result
  const answer = readWriteResult(new FieldReader(reply.value))
  if (result.type !== 'values' || answer.type !== 'read-back') return answer
  return { ...result, values: answer.reads }
}
