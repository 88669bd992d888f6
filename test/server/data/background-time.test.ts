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

const [n1, incarnation] = [asServerId('n1'), asIncarnation(1)]
const unexpected = (error: unknown) => {
  throw error
}

const STEP_MS = 20
const EXPIRED_KEYS = ['a', 'b'].map(asKey)

/** Starts a server whose stores begin with `EXPIRED_KEYS`. Deleting one takes `STEP_MS` on a fake clock. */
function startServerWithSlowExpiry() {
  const environment = environmentWithoutDisk(unexpected)
  let nowMs = 1000
  /** The chains that did a step of background work, in each iteration of the event loop. */
  const steps: string[][] = [[]]
  const server = new DataServer(
    {
      id: n1,
      incarnation,
      clusterId: 'c',
      fsync: 'never',
      limits: { backgroundItemsMax: 1 },
      protocol: CRAQ,
      onReport: () => {},
      onStorageFailed: unexpected,
    },
    {
      ...environment,
      clock: { nowMs: () => nowMs, wallMs: 1000, wokeAtMs: Number.NEGATIVE_INFINITY },
      atIterationEnd: (end) =>
        setImmediate(() => {
          steps.push([])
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
          // Do not count a call that only checks whether there is work, or that finds none.
          if (limit === 1 || due.length === 0) return due
          nowMs += STEP_MS
          steps.at(-1)?.push(chain)
          return due
        }
        return store
      },
    },
  )
  const sender = { toServer: () => {}, toClient: () => true, flush: () => {}, setAddress: () => {} }
  server.listen({ ...sender, close: () => Promise.resolve() }, null)
  return { server, steps }
}

test('only one slow background step runs in each iteration, and the chains take turns', async () => {
  const { server, steps } = startServerWithSlowExpiry()
  const members = [{ server: n1, incarnation, serving: true, leaving: false }]
  const chains = ['c0', 'c1', 'c2'].map(asChainId)
  await Promise.all(
    chains.map((chain, i) =>
      server.learnConfig({ chain, epoch: asEpoch(1), members, joining: null, slots: [[i, i]] }),
    ),
  )

  await expect.poll(() => steps.flat().length).toBe(chains.length * EXPIRED_KEYS.length)
  await server.stop()
  expect(steps.filter((made) => made.length > 0)).toEqual([...chains, ...chains].map((chain) => [chain]))
})
