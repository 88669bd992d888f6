/**
 * Programs for the simulated servers. Each wraps an ordinary chain command, so the checker knows its effect.
 */
import { evaluate } from '../../chain/commands/evaluate.ts'
import { CHAIN_LIMITS } from '../../chain/limits.ts'
import { noPrograms, type ProgramOutcome, type ProgramState } from '../../chain/programs/programs.ts'
import type { OperationResult } from '../../client/core/events.ts'
import {
  readWriteCommand,
  readWriteResult,
  writeWriteCommand,
  writeWriteResult,
} from '../../protocol/codec/command-fields.ts'
import { beginPayload } from '../../protocol/codec/field-writer.ts'
import { FieldReader } from '../../protocol/codec/fields.ts'
import { MEMBERS, partsOf, rootOf, rootToBytes } from '../../protocol/collections.ts'
import { keysOfCommand } from '../../protocol/command-keys.ts'
import type { Call, Mutation, ReadCommand, Versioned, WriteCommand } from '../../protocol/commands.ts'
import type { Write } from '../../protocol/entry.ts'
import { asKey, asMillis, type Key, type Seq } from '../../protocol/ids.ts'
import type { Drawn } from './kv-operations.ts'

/**
 * Converts a drawn operation into a program with the same effect and answer, on plain values or on hashes.
 */
export function asProgram<D extends Drawn>(drawn: D, inHashes: boolean): D {
  const keys = keysOfCommand(drawn.command)
  const command: WriteCommand | ReadCommand =
    drawn.type === 'write' ? drawn.command : { type: 'transaction', compares: [], reads: keys, writes: [] }
  const to = beginPayload()
  to.flag(inHashes)
  writeWriteCommand(to, command as WriteCommand)
  // Like a script, a read declares only its first key.
  const declared = drawn.type === 'write' ? keys : keys.slice(0, 1)
  return { ...drawn, command: { type: 'call', keys: declared, payload: to.end() } satisfies Call }
}

/** Runs a program from `asProgram` on a replica. */
export function runSimProgram({ keys, payload }: Call, state: ProgramState): ProgramOutcome {
  const reader = new FieldReader(payload)
  const hashes = reader.flag() ? new RegistersInHashes(state) : null
  const command = readWriteCommand(reader)
  for (const key of keysOfCommand(command)) if (!keys.includes(key)) state.undeclared?.use(key)
  const { seq, wallMs } = state
  const newest: ProgramState['newest'] = (key) => (hashes ?? state).newest(key)
  const context = { newest, seq, wallMs, limits: CHAIN_LIMITS, keepsResult: true, call: noPrograms }
  const { writes, result } = evaluate(command, context)
  const to = beginPayload()
  writeWriteResult(to, result)
  const changes = writes.flatMap((write) => hashes?.changesOf(write) ?? [mutationOf(write)])
  return { writes: changes, reply: to.end() }
}

const mutationOf = ({ key, value, expiresAtWallMs }: Write): Mutation =>
  value === null
    ? { type: 'delete', key }
    : { type: 'put', key, value, expiry: { type: 'set', atWallMs: expiresAtWallMs } }

/** Stores each register as a hash, with the register's value as the only field. */
class RegistersInHashes {
  readonly #state: ProgramState

  constructor(state: ProgramState) {
    this.#state = state
  }

  newest(key: Key): Versioned | null {
    const root = this.#state.newest(key)
    const born = this.#bornOf(key)
    const field = born === null ? null : this.#state.newest(fieldOf(key, born))
    return root === null || field === null ? null : { ...root, value: field.value }
  }

  /** Some writes update the existing hash and others replace it, so that many hashes are discarded. */
  changesOf({ key, value, expiresAtWallMs }: Write): readonly Mutation[] {
    if (value === null) return [{ type: 'delete', key }]
    const { seq } = this.#state
    const born = (seq % 2 === 0 ? null : this.#bornOf(key)) ?? seq
    const root = rootToBytes({ type: 'hash', born, counts: [1] })
    return [
      mutationOf({ key: fieldOf(key, born), value, expiresAtWallMs: asMillis(0) }),
      mutationOf({ key, value: root, expiresAtWallMs }),
    ]
  }

  #bornOf(key: Key): Seq | null {
    const root = this.#state.newest(key)
    return root === null ? null : (rootOf(root.value)?.born ?? null)
  }
}

const fieldOf = (key: Key, born: Seq): Key => asKey(`${partsOf(key, born)}${MEMBERS.hash}1234value`)

/** Converts a program's result into the result that the plain command would have returned. */
export function answerOf(drawn: Drawn, result: OperationResult): OperationResult {
  if (drawn.command.type !== 'call') return result
  const values = result.type === 'values' ? result.values : result.type === 'read-back' ? result.reads : []
  const [reply] = values
  if (reply === undefined || reply === null) return result
  const answer = readWriteResult(new FieldReader(reply.value))
  if (result.type !== 'values' || answer.type !== 'read-back') return answer
  return { ...result, values: answer.reads }
}
