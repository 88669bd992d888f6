import { expect, test } from 'vitest'
import type { ReplicaOutbox } from '../../chain/events.ts'
import { readsOfQueries } from '../../chain/read-path.ts'
import { step } from '../../chain/step.ts'
import { STRONG_READ_OPTIONS } from '../../protocol/commands.ts'
import { asKey, asMillis, asRequestId } from '../../protocol/ids.ts'
import { ChainWorld } from '../support/chain-world.ts'
import { announceConfig } from './settle-world.ts'

/** The test sends the requests 1, 2 and 3. Only the client of this one still waits for its answer. */
const WANTED_REQUEST = 2

function headOfThreeMembers() {
  const world = new ChainWorld({ seed: 1, servers: 3, members: 3 })
  announceConfig(world)
  const head = world.servers[0]?.replica
  if (!head) throw new Error('the world has no head')
  return head
}

test('reads whose clients have given up no longer wait for a silent tail', () => {
  const head = headOfThreeMembers()
  const ignore = () => {}
  const out: ReplicaOutbox = {
    persist: ignore,
    send: ignore,
    reply: ignore,
    report: ignore,
    flushStore: ignore,
    note: ignore,
    isWanted: (request) => request === WANTED_REQUEST,
  }
  const waiting = () => [...readsOfQueries(head.queries), ...head.waitingReads].map(({ request }) => request)
  const command = { type: 'get', keys: [asKey('k')] } as const

  // Without a lease, the head must ask the tail. The outbox drops that query.
  step(head, { type: 'lease', untilMs: asMillis(0) }, out)
  for (const request of [1, 2, 3].map(asRequestId)) {
    step(head, { type: 'read', request, command, options: STRONG_READ_OPTIONS }, out)
    step(head, { type: 'flush' }, out)
  }
  expect(waiting()).toEqual([1, 2, 3])

  // When the time for a retry has come, the head drops the reads that are not wanted.
  step(head, { type: 'clock', nowMs: asMillis(head.nowMs + head.limits.retryMs), wallMs: asMillis(1) }, out)
  step(head, { type: 'tick' }, out)
  expect(waiting()).toEqual([WANTED_REQUEST])
})
