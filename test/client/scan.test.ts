import { expect, test } from 'vitest'
import { scanAllChains } from '../../client/scan.ts'
import type { ReadResult } from '../../protocol/commands.ts'
import { StoreError } from '../../protocol/errors.ts'
import { asChainId, asKey, asMillis, asSeq, type ChainId, type Key } from '../../protocol/ids.ts'
import { nodeTimers } from '../../transport/node-timers.ts'

const [C0, C1] = [asChainId('c0'), asChainId('c1')]
const KEYS_PER_PAGE = 4
const EMPTY_VALUE = { value: new Uint8Array(), version: asSeq(1), expiresAtWallMs: asMillis(0) }

test('a scan yields each key once while keys move to a chain that it has read already', async () => {
  const keys = Array.from({ length: 20 }, (_, i) => asKey(`k${String(i).padStart(2, '0')}`))
  const keysBetween = (first: string, last: string) => keys.filter((key) => first <= key && key <= last)
  const keysByChain = new Map<ChainId, readonly Key[]>([
    [C0, keysBetween('k00', 'k02')],
    [C1, keysBetween('k03', 'k19')],
  ])
  // Slot moves are numbered. A chain refuses a request that does not carry the number of its last move.
  let lastMove = 0
  let moveKnownToClient = 0
  const readPage = async (chain: ChainId, after: Key | null, moveInRequest: number): Promise<ReadResult> => {
    // The client learns of the latest slot move here, because a real refusal includes the newer cluster map.
    moveKnownToClient = lastMove
    if (moveInRequest !== lastMove) throw new StoreError('WRONG_CHAIN', 'moved')
    const rest = (keysByChain.get(chain) ?? []).filter((key) => after === null || key > after)
    const page = rest.slice(0, KEYS_PER_PAGE)
    const more = rest.length > page.length
    return {
      type: 'page',
      keys: page,
      values: page.map(() => EMPTY_VALUE),
      more,
      committed: true,
      at: asSeq(1),
    }
  }
  const map = { chains: [C0, C1], lastMoveOf: () => moveKnownToClient, endOf: () => null }
  const yielded: Key[] = []
  for await (const items of scanAllChains(map, readPage, { timers: nodeTimers, retryTimeoutMs: 1_000 })) {
    yielded.push(...items.map(({ key }) => key))
    // At k04 the scan has passed all keys of c0. Then the keys from k10 on move to c0.
    if (!items.some(({ key }) => key === 'k04')) continue
    keysByChain.set(C0, [...keysBetween('k00', 'k02'), ...keysBetween('k10', 'k19')])
    keysByChain.set(C1, keysBetween('k03', 'k09'))
    lastMove = 1
  }
  expect(yielded).toEqual(keys)
})
