/**
 * Adapts the Redis listener's store to the interface that the client library's scan and change feed expect.
 */
import type { ScanMap } from '../../client/scan.ts'
import { type ChainConfig, lastMoveOf } from '../../protocol/chain-config.ts'
import type { Failure } from '../../protocol/commands.ts'
import { StoreError } from '../../protocol/errors.ts'
import type { ChainId } from '../../protocol/ids.ts'
import { joinRanges, type SlotRange } from '../../protocol/slots.ts'
import type { RedisStore } from './redis-store.ts'

/** Calls the store once, and returns the result as a promise. @throws {StoreError} the call failed. */
export function ask<Result extends { readonly type: string }>(
  store: RedisStore,
  call: (done: (result: Result | Failure) => void) => void,
): Promise<Result> {
  store.updateTime()
  return new Promise((resolve, reject) =>
    call((result) =>
      isFailure(result) ? reject(new StoreError(result.code, result.message)) : resolve(result),
    ),
  )
}

const isFailure = (result: { readonly type: string }): result is Failure => result.type === 'failure'

export const configOf = (store: RedisStore, chain: ChainId): ChainConfig | undefined =>
  store.chains.find((config) => config.chain === chain)

/** Creates a cluster map that always reflects the store's newest configurations. */
export const mapOf = (store: RedisStore, chains: () => readonly ChainId[]): ScanMap => ({
  get chains() {
    return chains()
  },
  lastMoveOf: (chain) => {
    const config = configOf(store, chain)
    return config === undefined ? 0 : lastMoveOf(config)
  },
  endOf: (chain) => {
    const config = configOf(store, chain)
    return config?.removed ? (config.givenUpTo ?? 0) : null
  },
})

export const slotsOf = (configs: readonly ChainConfig[]): SlotRange[] =>
  joinRanges(configs.flatMap(({ slots }) => slots))
