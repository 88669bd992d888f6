/** The rules with which commands name their keyspace events as Redis 7 does. */

import type { Key } from '../../../protocol/ids.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import type { ChangedKey } from './key-changes.ts'

/**
 * Returns the events of a command that has succeeded, in their order.
 *
 * @param changed - the keys that the command has changed, in the order of the changes. There is at least one.
 */
export type EventRule = (
  changed: readonly ChangedKey[],
  args: RespRequestArguments,
) => readonly (readonly [key: Key, names: readonly string[]])[]

/** Creates the rule of a command that treats all its keys alike. */
export const eventsPerKey =
  (namesOf: (changed: ChangedKey, args: RespRequestArguments) => readonly string[]): EventRule =>
  (changed, args) =>
    changed.map((each) => [each.key, namesOf(each, args)])

/** Creates a rule that gives the event `name`, followed by `del` if a collection has become empty. */
export function changeEvent(name: string): EventRule {
  const kept = [name]
  const emptied = [name, 'del']
  return eventsPerKey(({ exists }) => (exists ? kept : emptied))
}

/** Creates a rule that gives the event `name` if the key exists afterwards, and `del` if it was deleted. */
export const eventOrDel = (name: string): EventRule =>
  eventsPerKey(({ existed, exists }) => {
    if (exists) return [name]
    return existed ? ['del'] : []
  })

/** The rule of a command that changes no key by itself. The commands of a script have their own events. */
export const NO_KEY_EVENTS: EventRule = () => []

/** Returns `del` if a command has deleted this key by removing its last member. */
export const deletionOf = (key: Key, changed: readonly ChangedKey[]): string[] =>
  changed.some((each) => each.key === key && !each.exists) ? ['del'] : []
