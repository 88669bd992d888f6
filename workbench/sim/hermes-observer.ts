import { conditionHolds } from '../../chain/commands/evaluate.ts'
import type { ChainId, Key } from '../../protocol/ids.ts'
import type { HermesState } from '../protocols/hermes/core/state.ts'
import { HermesHost } from '../protocols/hermes/host.ts'
import { registerToVersionedValue, type TaggedRegister } from '../protocols/leaderless/register.ts'
import { isHigherTag, sameTag } from '../protocols/leaderless/tag.ts'
import { GenericGroupObserver } from './generic-group-observer.ts'
import { assertInvariant } from './rules/violation.ts'

/** Observes Hermes groups. It checks a key whenever a member has made it invalid, or valid again. */
export class HermesObserver extends GenericGroupObserver {
  /** The keys that were invalid at a member after its last event, with their registers. */
  readonly #invalidKeysByMember = new WeakMap<HermesState, ReadonlyMap<Key, TaggedRegister>>()

  override checkAfterEvent(name: string): void {
    const server = this.servers.find((one) => one.name === name)
    for (const chain of this.logs.keys()) {
      const host = server?.hosted(chain)
      if (host instanceof HermesHost) this.#checkChangedKeys(host.state)
    }
  }

  #checkChangedKeys(state: HermesState): void {
    const before = this.#invalidKeysByMember.get(state)
    if (state.keys.size === 0 && before === undefined) return
    const invalid = new Map<Key, TaggedRegister>()
    for (const { key, register, isValid } of state.keys.values()) if (!isValid) invalid.set(key, register)
    if (invalid.size === 0) this.#invalidKeysByMember.delete(state)
    else this.#invalidKeysByMember.set(state, invalid)
    for (const [key, register] of invalid)
      if (before?.get(key) !== register) this.#checkOneValuePerTag(state, key)
    for (const key of before?.keys() ?? []) if (!invalid.has(key)) this.#checkValidMeansSynced(state, key)
  }

  /** Checks all keys, also those that a member has copied or read from its disk. */
  override checkWholeState(): void {
    for (const chain of this.logs.keys())
      for (const state of this.#statesOf(chain))
        for (const { key } of state.registers.page(null, Number.POSITIVE_INFINITY).items) {
          this.#checkOneValuePerTag(state, key)
          if (state.keys.get(key)?.isValid ?? true) this.#checkValidMeansSynced(state, key)
        }
  }

  /** Checks that every serving member has synced the tag of a key that is valid here, or a higher tag. */
  #checkValidMeansSynced(state: HermesState, key: Key): void {
    const { tag } = state.registers.newest(key)
    for (const other of this.#servingInSameEpoch(state))
      assertInvariant(
        'ValidMeansSynced',
        !isHigherTag(tag, other.registers.synced(key).tag),
        state.self,
        () => `has ${key} valid with the tag ${JSON.stringify(tag)}, which ${other.self} has not synced`,
      )
  }

  /** Checks that every serving member that has the same tag for this key also has the same value. */
  #checkOneValuePerTag(state: HermesState, key: Key): void {
    const { tag, value } = state.registers.newest(key)
    for (const other of this.#servingInSameEpoch(state)) {
      const theirs = other.registers.newest(key)
      const hasSameValue = () =>
        conditionHolds(
          value === null ? { type: 'absent' } : { type: 'value', value },
          registerToVersionedValue(theirs),
        )
      assertInvariant(
        'OneValuePerTag',
        !sameTag(tag, theirs.tag) || hasSameValue(),
        state.self,
        () => `and ${other.self} have different values of ${key} with the tag ${JSON.stringify(tag)}`,
      )
    }
  }

  /** Returns all members that serve in the given member's epoch, or none if that member does not serve. */
  #servingInSameEpoch({ chain, config, phase }: HermesState): HermesState[] {
    if (phase !== 'serving') return []
    return this.#statesOf(chain).filter(
      (other) => other.phase === 'serving' && other.config?.epoch === config?.epoch,
    )
  }

  #statesOf(chain: ChainId): HermesState[] {
    return this.servers.flatMap((server) => {
      const host = server.hosted(chain)
      return host instanceof HermesHost ? [host.state] : []
    })
  }
}
