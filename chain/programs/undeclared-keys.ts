/**
 * Keys that a program uses although its call does not declare them, as scripts do (ARCHITECTURE §3.2). They
 * are only known after the run. So the replica checks them then, as it has checked the declared keys before.
 * If the request would have been refused or would have waited, the run is discarded. That is safe, because a
 * run changes nothing by itself: the head has not made an entry yet, and nobody has seen the reply.
 */
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { Call, Failure, ReadCommand } from '../../protocol/commands.ts'
import type { Key } from '../../protocol/ids.ts'
import { rangesHave, SLOT_COUNT, slotOf, slotsIn } from '../../protocol/slots.ts'
import { failure, refuseReadFields } from '../commands/refusals.ts'
import type { ChainLimits } from '../limits.ts'
import type { UndeclaredKeys } from './programs.ts'

/** A command that names all keys that a run has used. It is checked in the place of the call. */
export type AllKeys = Extract<ReadCommand, { type: 'get' }>

/** Collects the undeclared keys of one run. */
export class UsedKeys implements UndeclaredKeys {
  readonly #call: Call
  readonly #config: ChainConfig | null
  #keys: Set<Key> | null = null

  constructor(call: Call, config: ChainConfig | null) {
    this.#call = call
    this.#config = config
  }

  get isOnlyChain(): boolean {
    return slotsIn(this.#config?.slots ?? []) === SLOT_COUNT
  }

  // Rule: undeclared-keys-unchecked
  use(key: Key): void {
    this.#keys ??= new Set(this.#call.keys)
    this.#keys.add(key)
  }

  /** Null: the run has used declared keys only. */
  get all(): AllKeys | null {
    return this.#keys === null ? null : { type: 'get', keys: [...this.#keys] }
  }
}

/**
 * Refuses a run that has used a bad key, or a key of another chain. That is no `WRONG_CHAIN`: the declared
 * keys are here, so the client would come back.
 *
 * @param areToCome - whether the chain is about to be told that it has the slots of all these keys.
 */
export function refuseUsed(
  all: AllKeys,
  { config, limits }: { readonly config: ChainConfig | null; readonly limits: ChainLimits },
  areToCome = false,
): Failure | null {
  const isHere = areToCome || all.keys.every((key) => rangesHave(config?.slots ?? [], slotOf(key)))
  const message = 'the script has used a key of another chain, and was undone; give all keys one {tag}'
  return refuseReadFields(all, limits) ?? (isHere ? null : failure('CROSS_CHAIN', message))
}
