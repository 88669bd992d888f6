/**
 * Ownership of slots (ARCHITECTURE §3.4). The configuration decides who has a slot. There is one exception:
 * between the entry by which a chain gives slots up and the configuration that says who has them then, nobody
 * serves them. Requests wait for that configuration here.
 */
import { hasMoves, lastMoveOf } from '../protocol/chain-config.ts'
import { keysOfCommand } from '../protocol/command-keys.ts'
import type { Failure, ReadCommand, WriteCommand } from '../protocol/commands.ts'
import type { Key, RequestId } from '../protocol/ids.ts'
import { rangesHave, rangesWithout, slotOf } from '../protocol/slots.ts'
import type { Outbox } from './events.ts'
import { park } from './parked.ts'
import { failure } from './refusals.ts'
import { GIVEN_KEY, type GivenUp, recordOf, slotOfStored } from './slot-records.ts'
import type { Replica } from './state.ts'

/** The record by which this chain gives up slots, if it counts still. */
function givenUp({ config, chain }: Replica, record: { readonly value: Uint8Array } | null) {
  if (record === null || config?.moving?.from !== chain) return null
  const given = recordOf<GivenUp>(record.value)
  return given.move > lastMoveOf(config) ? given : null
}

export const cleanGiven = (replica: Replica): GivenUp | null =>
  replica.config?.moving?.from === replica.chain ? givenUp(replica, replica.store.get(GIVEN_KEY)) : null

/** Returns the record by which this chain gives up slots, also if its entry has not committed. */
export function newestGiven(replica: Replica): GivenUp | null {
  if (replica.config?.moving?.from !== replica.chain) return null
  const dirty = replica.log.newestDirtyVersion(GIVEN_KEY)
  if (dirty === null) return cleanGiven(replica)
  return dirty.write.value === null ? null : givenUp(replica, { value: dirty.write.value })
}

type Command = ReadCommand | WriteCommand
const isOf = (given: GivenUp, { type }: Command, keys: readonly Key[]): boolean =>
  type === 'scan' || keys.some((key) => rangesHave(given.slots, slotOf(key)))

/**
 * Whether a read depends on an entry that gives up its slots and has not committed here. That entry is like a
 * write of every key in the slots.
 */
export function touchesGiven(replica: Replica, command: ReadCommand): boolean {
  if (!replica.log.isDirty(GIVEN_KEY)) return false
  const given = newestGiven(replica)
  return given !== null && isOf(given, command, keysOfCommand(command))
}

/**
 * Answers a request if this chain does not own all of its slots.
 *
 * @param seen - `clean`: by what has committed. `newest`: also by what has not.
 * @returns whether the request was taken: it was refused, or waits for the next configuration.
 */
export function refusedForSlots(
  replica: Replica,
  { request, command }: { readonly request: RequestId; readonly command: Command },
  seen: 'clean' | 'newest',
  out: Outbox,
): boolean {
  const { config } = replica
  if (config === null || !hasMoves(config)) return false
  const keys = keysOfCommand(command)
  const isWrong =
    command.type === 'scan'
      ? command.lastMove !== undefined && command.lastMove !== lastMoveOf(config)
      : !keys.every((key) => rangesHave(config.slots, slotOf(key)))
  if (isWrong) {
    if (areToCome(replica, keys)) park(replica, request, notHere(replica))
    else out.reply(request, notHere(replica))
    return true
  }
  const given = seen === 'clean' ? cleanGiven(replica) : newestGiven(replica)
  if (given === null || !isOf(given, command, keys)) return false
  park(replica, request, notHere(replica))
  return true
}

/**
 * Whether this chain holds all of these slots, and only waits to be told that they are its own. The client
 * may have heard of it before. If it were sent back, it would be sent here again.
 */
function areToCome({ config, chain, slots }: Replica, keys: readonly Key[]): boolean {
  const move = config?.moving
  if (config === null || move?.to !== chain || slots.kept === null || keys.length === 0) return false
  return keys.every((key) => rangesHave([...config.slots, ...move.slots], slotOf(key)))
}

const notHere = ({ chain }: Replica): Failure =>
  failure('WRONG_CHAIN', `${chain} does not have all of these slots; ask for a newer map`)

/**
 * Returns a function that tells the stored keys of this chain from copies for a move and leftovers of one.
 * Null: all are its own.
 */
export function ownKeys(replica: Replica): ((key: Key) => boolean) | null {
  const { config } = replica
  if (config === null || !hasMoves(config)) return null
  const slots = rangesWithout(config.slots, newestGiven(replica)?.slots ?? [])
  return (key) => {
    const slot = slotOfStored(key)
    return slot === null || rangesHave(slots, slot)
  }
}
