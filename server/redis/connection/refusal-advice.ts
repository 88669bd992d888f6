/**
 * Tells a client what to do about a request that was too large. The advice depends on the command. Its
 * numbers come from the table of limits in docs/using/REDIS-COMMANDS.md, and must change with it.
 */

import type { ProgramLimit } from '../../../protocol/programs.ts'
import { POINTER_KEY_ADVICE } from '../collections/copy-key.ts'
import { isWriteCommand, type RedisCommand, type RedisRequest } from '../command.ts'

/** The advice for a refused read, by command group: how much one request may read, and how to page. */
const READ_ADVICE: Readonly<Record<string, string>> = {
  hash: 'One request may read about 103,000 short fields; use HSCAN',
  set: 'One request may read about 103,000 short members; use SSCAN',
  'sorted-set':
    'One request may read about 110,000 short members with their scores; use ZSCAN, or smaller ranges',
  list: 'One request may read about 1,600,000 short items; read smaller ranges',
}
/** The advice for a refused write, by command group: how much one request may add. */
const WRITE_ADVICE: Readonly<Record<string, string>> = {
  hash: 'One request may add about 19,000 short fields',
  set: 'One request may add about 13,000 short members',
  'sorted-set': 'One request may add about 17,000 short members, and fewer to a large set',
  list: 'One request may add about 32,000 short items',
}

/** Appends advice to an error that says that these requests were too large. */
export function withAdvice(error: string, limit: ProgramLimit, requests: readonly RedisRequest[]): string {
  const [first] = requests
  if (first === undefined) return error
  if (limit === 'lua')
    return `${error}. Let each call calculate less, or raise \`catenary settings --script-work\``
  return `${error}. ${requests.length > 1 ? 'Split the transaction into smaller ones' : adviceFor(first.command)}`
}

function adviceFor(command: RedisCommand): string {
  const { name, group } = command
  if (group === 'scripting')
    return 'Let each call of the script handle fewer keys or members, or raise `catenary settings --script-work`'
  if (/^(rename|copy)/.test(name)) return POINTER_KEY_ADVICE
  if (/^(dump|restore)/.test(name)) return 'Copy the members in parts, or use catenary export and import'
  if (/^(linsert|lrem)$/.test(name)) return 'Change a long list only near its ends, or use a sorted set'
  if (/^[sz](inter|union|diff)|^zrangestore$/.test(name))
    return 'Read the sets in parts with SSCAN or ZSCAN, and combine them in the client'
  if (/^(bit|lcs)/.test(name)) return 'Use fewer or shorter strings'
  if (!isWriteCommand(command)) return READ_ADVICE[group] ?? 'Read fewer keys with each command'
  return `${WRITE_ADVICE[group] ?? 'One request may write about 23,000 short keys'}; split it into several commands`
}
