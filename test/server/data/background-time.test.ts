/** The background work of all chains of a server shares the time of one iteration of the event loop. */

import { expect, test } from 'vitest'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asKey,
  asMillis,
  asServerId,
  NO_SEQ,
} from '../../../protocol/ids.ts'
import { DataServer } from '../../../server/data/data-server.ts'
import { CRAQ } from '../../support/protocols.ts'
import { environmentWithoutDisk } from '../../support/solo-server.ts'

const n1 = asServerId('n1')
const incarnation = asIncarnation(1)
const rethrow = (error: unknown) => {
  throw error
}

/** One step takes longer than the background work may use in one iteration. */
const STEP_MS = 20
const EXPIRED_KEYS = ['a', 'b'].map(asKey)

/**
 * Starts a server whose stores begin with `EXPIRED_KEYS`. Each step of background work finds the expired keys
 * of one chain, which takes `STEP_MS` on a fake clock, and deletes one of them.
 */
function startServerWithSlowExpiry() {
  const environment = environmentWithoutDisk(rethrow)
  let nowMs = 1000
  /** Lists, for each iteration of the event loop, the chains that did a step of background work. */
  const chainsByIteration: string[][] = [[]]
  const server = new DataServer(
    {
      id: n1,
      incarnation,
      clusterId: 'c',
      fsync: 'never',
      limits: { backgroundItemsMax: 1 },
      protocol: CRAQ,
      onReport: () => {},
      onStorageFailed: rethrow,
    },
    {
      ...environment,
      clock: { nowMs: () => nowMs, wallMs: 1000, wokeAtMs: Number.NEGATIVE_INFINITY },
      atIterationEnd: (end) =>
        setImmediate(() => {
          chainsByIteration.push([])
          end()
        }),
      openStore: (chain, events) => {
        const store = environment.openStore(chain, events)
        for (const key of EXPIRED_KEYS)
          store.putSnapshotItem({
            key,
            value: new Uint8Array(1),
            version: NO_SEQ,
            expiresAtWallMs: asMillis(1),
          })

        const expired = store.expired.bind(store)
        store.expired = (wallMs, limit, from) => {
          const due = expired(wallMs, limit, from)
          // Do not count a call that only checks whether there is work (limit 1), or that finds none.
          if (limit === 1 || due.length === 0) return due
          nowMs += STEP_MS
          chainsByIteration.at(-1)?.push(chain)
          return due
        }
        return store
      },
    },
  )
  const sender = { toServer: () => {}, toClient: () => true, flush: () => {}, setAddress: () => {} }
  server.listen({ ...sender, close: () => Promise.resolve() }, null)
  return { server, chainsByIteration }
}

test('only one slow background step runs in each iteration, and the chains take turns', async () => {
  const { server, chainsByIteration } = startServerWithSlowExpiry()
  const members = [{ server: n1, incarnation, serving: true, leaving: false }]
  const chains = ['c0', 'c1', 'c2'].map(asChainId)
  await Promise.all(
    chains.map((chain, i) =>
      server.learnConfig({ chain, epoch: asEpoch(1), members, joining: null, slots: [[i, i]] }),
    ),
  )

  await expect.poll(() => chainsByIteration.flat().length).toBe(chains.length * EXPIRED_KEYS.length)
  await server.stop()
  const busyIterations = chainsByIteration.filter((iteration) => iteration.length > 0)
  expect(busyIterations).toEqual([['c0'], ['c1'], ['c2'], ['c0'], ['c1'], ['c2']])
})
