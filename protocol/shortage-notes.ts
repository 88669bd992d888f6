/**
 * Writes and recognises the manager's notes that a chain lacks members. A note is only text in its znode and
 * in the log, and a manager of 0.5.0 may have written it, so these words must not change.
 */
import type { ChainId } from './ids.ts'

const WAITS_FOR = 'waits for'
const TO_REGISTER = 'to register'
const SHORT_OF = 'short of'
const MEMBERS = 'members; '
export const NO_SPARE_SERVER = 'there is no spare server'

const SHORTAGE = `is \\d+ ${SHORT_OF} \\d+ ${MEMBERS}`
const SHORTAGE_NOTE = new RegExp(`^\\S+ ${SHORTAGE}`)
const TOO_FEW_SERVERS_NOTE = new RegExp(
  `^c\\d+ (${WAITS_FOR} \\d+ servers ${TO_REGISTER}|${SHORTAGE}${NO_SPARE_SERVER})`,
)

/** Returns a note such as "c0 is 1 short of 3 members; there is no spare server". */
export const shortageNote = (
  chain: ChainId,
  { missing, wanted, why }: { readonly missing: number; readonly wanted: number; readonly why: string },
): string => `${chain} is ${missing} ${SHORT_OF} ${wanted} ${MEMBERS}${why}`

/** @param servers - describes the servers that a new chain needs, such as "3 servers". */
export const awaitedServersNote = (chain: ChainId, servers: string): string =>
  `${chain} ${WAITS_FOR} ${servers} ${TO_REGISTER}`

export const isShortageNote = (note: string): boolean => SHORTAGE_NOTE.test(note)

/** Whether a note says that a chain lacks members only because the cluster has too few servers. */
export const isTooFewServersNote = (note: string): boolean => TOO_FEW_SERVERS_NOTE.test(note)
