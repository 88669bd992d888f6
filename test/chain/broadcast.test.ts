import { expect, test } from 'vitest'
import { BroadcastChain } from '../../chain/extensions/broadcast.ts'
import type { BroadcastMessage } from '../../protocol/broadcast-messages.ts'
import { asIncarnation, asServerId } from '../../protocol/ids.ts'

test('MessageOrder: a server never replaces a batch that it has delivered', () => {
  const [head, tail, incarnation] = [asServerId('a'), asServerId('b'), asIncarnation(1)]
  const members = [head, tail].map((server) => ({ server, incarnation }))
  const delivered: string[] = []
  const tailChain = new BroadcastChain(tail, incarnation, {
    send: () => {},
    deliver: ({ id }) => void delivered.push(id),
    gap: () => {},
  })
  const receive = (epoch: number, message: BroadcastMessage) =>
    tailChain.onMessage(head, { route: { chain: 0, epoch, members }, message })
  const start = { epoch: 1, seq: 0 }
  const appendAtSeq1 = ({ epoch, id }: { epoch: number; id: string }) => {
    const entry = { epoch, seq: 1, id, messages: [] }
    receive(epoch, { type: 'append', previous: start, entry, lastSeq: 1, committedSeq: 0 })
  }
  // A new server has no log position (`asked: null`). The head's `gap` tells it to begin at `start`.
  receive(1, { type: 'gap', asked: null, at: start })
  appendAtSeq1({ epoch: 1, id: 'x' }) // the tail commits and delivers it at once

  // A correct head never sends another batch for that seq, so the tail stops with an invariant violation.
  expect(() => appendAtSeq1({ epoch: 2, id: 'y' })).toThrow(/MessageOrder/)
  expect(delivered).toEqual(['x'])
})
