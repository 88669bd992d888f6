/**
 * Adapts the Redis listener's store to the interface that the client library's scan and change feed expect.
 */
import type { ClusterMapForScans } from '../../../client/scan.ts'
import { type ChainConfig, lastSlotMoveNumber } from '../../../protocol/chain-config.ts'
import type { Failure } from '../../../protocol/commands.ts'
import { StoreError } from '../../../protocol/errors.ts'
import type { ChainId } from '../../../protocol/ids.ts'
import { mergeRanges, type SlotRange } from '../../../protocol/slots.ts'
import type { RedisStore } from './redis-store.ts'

/**
 * Updates the store's time, calls the store once, and returns the result as a promise.
 * @throws {StoreError} the call failed.
 */
export function callStoreAsPromise<Result extends { readonly type: string }>(
  store: RedisStore,
  call: (done: (result: Result | Failure) => void) => void,
): Promise<Result> {
  store.updateTime()
  return new Promise((resolve, reject) =>
    call((result) =>
      isFailure(result)
        ? reject(new StoreError(result.code, result.message, { kind: result.kind }))
        : resolve(result),
    ),
  )
}

const isFailure = (result: { readonly type: string }): result is Failure => result.type === 'failure'

export const findChainConfig = (store: RedisStore, chain: ChainId): ChainConfig | undefined =>
  store.chains.find((config) => config.chain === chain)

/**
 * Creates a cluster map that always reflects the store's newest configurations.
 * @param chains - returns the chains that are to be read.
 */
export const createLiveClusterMapForScan = (
  store: RedisStore,
  chains: () => readonly ChainId[],
): ClusterMapForScans => ({
  get chains() {
    return chains()
  },
  lastMoveOf: (chain) => {
    const config = findChainConfig(store, chain)
    return config === undefined ? 0 : lastSlotMoveNumber(config)
  },
  endOf: (chain) => {
    const config = findChainConfig(store, chain)
    return config?.removed ? (config.givenUpTo ?? 0) : null
  },
})

export const ownedSlotRanges = (configs: readonly ChainConfig[]): SlotRange[] =>
  mergeRanges(configs.flatMap(({ slots }) => slots))
