/**
 * A *lone member* is the only serving member of a chain that keeps every acknowledged write on two disks
 * (docs/internals/failover.md#a-lone-member). It answers reads and commits entries as usual, but it
 * acknowledges no client's write.
 *
 * Departs: in the papers, a chain takes writes as long as one member is left. A single bad disk could then
 * lose acknowledged writes.
 */
import type { ChainConfig } from '../protocol/chain-config.ts'
import { decodeCollectionPartKey } from '../protocol/collections.ts'
import type { Failure, WriteCommand } from '../protocol/commands.ts'
import type { RowId } from '../protocol/ids.ts'
import { describeLoneMember } from '../protocol/two-copies.ts'
import { overwritesKey } from './commands/evaluate.ts'
import { newFailure } from './commands/validation.ts'
import { orIfDamaged } from './recovery/damage.ts'
import type { Replica } from './state.ts'

/** Whether the newest configuration has left this replica as the lone member. */
export const hasBecomeLone = ({ config, self }: Replica, previous: ChainConfig | null): boolean =>
  config?.lone?.server === self && config.lone.since !== previous?.lone?.since

/** Returns the refusal of a write, if this head is a lone member. */
// Mutant: lone-member-takes-writes
export function validateTwoCopies(replica: Replica, command: WriteCommand): Failure | null {
  const { config } = replica
  if (config?.lone === undefined || changesNoKey(command) || replacesDamagedKey(replica, command)) return null
  return newFailure('NOT_SERVING', describeLoneMember(config.chain, config.lone.server))
}

/** A transaction that only reads goes on like any other read. Its client may first need a session. */
const changesNoKey = (command: WriteCommand): boolean =>
  command.type === 'open-session' || (command.type === 'transaction' && command.writes.length === 0)

/**
 * Whether a write replaces a key that this member refuses as `DAMAGED`. No copy can pass such a key, so
 * without this exception a second member could never join.
 */
// Mutant: lone-member-keeps-damage
function replacesDamagedKey({ damagedRows, log, store }: Replica, command: WriteCommand): boolean {
  if (!overwritesKey(command) || log.isDirty(command.key)) return false
  const { key } = command
  const isPartOfKey = (row: RowId) => typeof row !== 'number' && decodeCollectionPartKey(row)?.key === key
  const isUnreadable = orIfDamaged(() => store.get(key), 'damaged') === 'damaged'
  return isUnreadable || [...damagedRows.keys(), ...store.refused.keys()].some(isPartOfKey)
}
