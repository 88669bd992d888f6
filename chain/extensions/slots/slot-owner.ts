/**
 * Decides which slots this chain owns (docs/internals/shards.md). A slot is a group of keys with the same
 * hash, and can move from one chain to another.
 *
 * The configuration names the owner of each slot, with one exception. Near the end of a move, the source
 * chain appends an entry that *hands over* the slots. From then on, no chain writes them until a new
 * configuration names their owner. Writes wait here for that configuration. Reads go on (`slot-reads.ts`).
 */

import { hasPastOrCurrentSlotMove, lastSlotMoveNumber } from '../../../protocol/chain-config.ts'
import { keysOfCommand } from '../../../protocol/command-keys.ts'
import type { ReadCommand, WriteCommand } from '../../../protocol/commands.ts'
import { asVersion, type Key, type Version } from '../../../protocol/ids.ts'
import { rangesContainSlot, slotOfKey, subtractRanges } from '../../../protocol/slots.ts'
import type { CleanStoreRead, ClientRequest, ReplicaOutbox } from '../../events.ts'
import type { Replica } from '../../state.ts'
import { versionAtCommitPoint } from '../versions/versions.ts'
import { holdWrite } from '../waiting-writes/hold-and-release.ts'
import { parkRead, wrongChainFailure } from './parked-reads.ts'
import {
  decodeSlotRecord,
  decodeStoredSlotMoveState,
  SLOT_HANDOVER_KEY,
  SLOT_MOVE_STATE_KEY,
  type SlotHandover,
  slotOfStoredKey,
} from './slot-records.ts'

/** Decodes a handover record. Returns null if there is none, or if it is left from a move that has ended. */
function decodeCurrentHandover({ config, chain }: Replica, record: { readonly value: Uint8Array } | null) {
  if (record === null || config?.moving?.from !== chain) return null
  const handover = decodeSlotRecord<SlotHandover>(record.value)
  return handover.move > lastSlotMoveNumber(config) ? handover : null
}

export const committedSlotHandover = (replica: Replica): SlotHandover | null =>
  replica.config?.moving?.from === replica.chain
    ? decodeCurrentHandover(replica, replica.store.get(SLOT_HANDOVER_KEY))
    : null

/** Returns the handover record of the current move, committed or not, or null if there is none. */
export function newestSlotHandover(replica: Replica): SlotHandover | null {
  if (replica.config?.moving?.from !== replica.chain) return null
  const dirty = replica.log.newestDirtyVersion(SLOT_HANDOVER_KEY)
  if (dirty === null) return committedSlotHandover(replica)
  return dirty.write.value === null ? null : decodeCurrentHandover(replica, { value: dirty.write.value })
}

type Command = ReadCommand | WriteCommand
const isHandedOver = (handover: SlotHandover, key: Key): boolean =>
  rangesContainSlot(handover.slots, slotOfKey(key))

/** Whether a command uses a slot that this chain has handed over, even if that entry is still dirty. */
export function usesHandedOverSlots(replica: Replica, command: Command): boolean {
  const handover = newestSlotHandover(replica)
  if (handover === null) return false
  return command.type === 'scan' || keysOfCommand(command).some((key) => isHandedOver(handover, key))
}

/**
 * Returns the version to report for a read of keys that this chain is handing over to another chain. Returns
 * null if the read must wait for the next configuration.
 *
 * One log entry marks the handover, and the read counts as made just before that entry. So a client that then
 * watches for changes from the reported version sees the entry, and learns of the move.
 *
 * A scan must always wait. After the entry has committed, a read must also wait if it includes keys that stay
 * in this chain, because those keys may have changed since the entry.
 */
function versionBeforeHandover(replica: Replica, command: ReadCommand): Version | null {
  const handover = newestSlotHandover(replica)
  if (handover === null || command.type === 'scan') return null
  if (replica.log.isDirty(SLOT_HANDOVER_KEY)) return versionAtCommitPoint(replica)
  if (!keysOfCommand(command).every((key) => isHandedOver(handover, key))) return null
  return asVersion(slotHandoverVersion(replica) - 1)
}

/** Returns the version of the entry that handed the slots over. No key in them has a higher version here. */
export const slotHandoverVersion = (replica: Replica): Version =>
  replica.store.get(SLOT_HANDOVER_KEY)?.version ?? versionAtCommitPoint(replica)

/**
 * Refuses or holds a request if this chain does not own all of its slots, or is handing some of them over.
 *
 * @param command - names the keys. After a program has run, these are all keys that it has used.
 * @returns whether the request was refused or held.
 */
export function refuseOrHoldIfNotSlotOwner(
  replica: Replica,
  clientRequest: ClientRequest,
  out: ReplicaOutbox,
  command = clientRequest.command,
): boolean {
  if (refuseOrHoldIfForeign(replica, clientRequest, out, command)) return true
  // Mutant: writes-after-giving-up
  if (!usesHandedOverSlots(replica, command)) return false
  holdUntilNextConfig(replica, clientRequest, 'outgoing-slots', out)
  return true
}

function holdUntilNextConfig(
  replica: Replica,
  clientRequest: ClientRequest,
  reason: 'incoming-slots' | 'outgoing-slots',
  out: ReplicaOutbox,
): void {
  if ('options' in clientRequest) parkRead(replica, clientRequest, { type: reason })
  else holdWrite(replica, clientRequest, reason, out)
}

/**
 * Refuses a request for slots that this chain does not own, or holds it if the chain is about to own them.
 */
function refuseOrHoldIfForeign(
  replica: Replica,
  clientRequest: ClientRequest,
  out: ReplicaOutbox,
  command: Command,
): boolean {
  const { request } = clientRequest
  const { config } = replica
  if (config === null || !hasPastOrCurrentSlotMove(config)) return false
  const keys = keysOfCommand(command)
  // Mutant: takes-early, trusts-its-log
  const ownsKeys =
    command.type === 'scan' || keys.every((key) => rangesContainSlot(config.slots, slotOfKey(key)))
  // Mutant: scan-ignores-moves
  const isFromOtherMap =
    command.type === 'scan' &&
    command.lastMove !== undefined &&
    command.lastMove !== lastSlotMoveNumber(config)
  if (ownsKeys && !isFromOtherMap) return false
  if (isAboutToOwnMovedKeys(replica, keys)) holdUntilNextConfig(replica, clientRequest, 'incoming-slots', out)
  else out.reply(request, wrongChainFailure(replica))
  return true
}

/**
 * Checks that this chain may answer for the keys of a read, and returns the version to put into the reply. A
 * null result means that the read was refused or must wait. It waits if its keys are moving between chains:
 * for the end of the move, or until the target chain confirms that it has not written them yet.
 */
export function admitReadIfSlotOwner(
  replica: Replica,
  read: CleanStoreRead,
  out: ReplicaOutbox,
  command = read.command,
): Version | null {
  if (refuseOrHoldIfForeign(replica, read, out, command)) return null
  // Mutant: give-up-is-clean
  if (!usesHandedOverSlots(replica, command)) return versionAtCommitPoint(replica)
  const version = versionBeforeHandover(replica, command)
  // Mutant: reads-after-giving-up
  const { isConfirmed } = read
  if (version !== null && isConfirmed) return version
  if (version === null) parkRead(replica, read, { type: 'outgoing-slots' })
  else parkRead(replica, read, { type: 'unconfirmed', query: replica.slots.lastQuery + 1 })
  return null
}

/**
 * Whether this chain is about to own all these keys: it has finished copying the slots that move here, and
 * only the new configuration is missing. A request for such keys should wait. The client may have seen the
 * new configuration first, so a redirect would only send it here again.
 */
export function isAboutToOwnMovedKeys({ config, chain, slots }: Replica, keys: readonly Key[]): boolean {
  const move = config?.moving
  if (config === null || move?.to !== chain || slots.completeMove === null || keys.length === 0) return false
  return keys.every((key) => rangesContainSlot([...config.slots, ...move.slots], slotOfKey(key)))
}

/**
 * Returns a test for whether a stored key belongs to this chain, and is not a copy or a leftover of a slot
 * move. Returns null if all keys belong to it.
 */
export function ownedKeyFilter(replica: Replica): ((key: Key) => boolean) | null {
  const { config } = replica
  if (config === null || !hasPastOrCurrentSlotMove(config)) return null
  const slots = subtractRanges(config.slots, newestSlotHandover(replica)?.slots ?? [])
  return (key) => {
    const slot = slotOfStoredKey(key)
    return slot === null || rangesContainSlot(slots, slot)
  }
}

/**
 * Counts the committed keys that this chain owns. Returns null while the sweep after a slot move is
 * unfinished, because the store then holds an unknown number of other chains' keys.
 */
export function countOwnedKeys({ config, store }: Replica): number | null {
  if (config === null || !hasPastOrCurrentSlotMove(config)) return store.keyCount
  const { copy, swept } = decodeStoredSlotMoveState(store.get(SLOT_MOVE_STATE_KEY))
  const count = store.keyCount - (copy?.keys ?? 0)
  // A store that has lost a copied row may have fewer keys than the record of the copy says.
  return swept === lastSlotMoveNumber(config) && count >= 0 ? count : null
}
