import { expect, test } from 'vitest'
import { BroadcastChain } from '../../chain/extensions/broadcast.ts'
import type { BroadcastMessage } from '../../protocol/broadcast-messages.ts'
import { asIncarnation, asServerId } from '../../protocol/ids.ts'

test('MessageOrder: a server never replaces a batch that it has delivered', () => {
  const [head, tail, incarnation] = [asServerId('a'), asServerId('b'), asIncarnation(1)]
  const members = [head, tail].map((server) => ({ server, incarnation }))
  const delivered: string[] = []
  const server = new BroadcastChain(tail, incarnation, {
    send: () => {},
    deliver: ({ id }) => void delivered.push(id),
    gap: () => {},
  })
  const receive = (epoch: number, message: BroadcastMessage) =>
    server.onMessage(head, { route: { chain: 0, epoch, members }, message })
  const start = { epoch: 1, seq: 0 }
  const appendFirst = (epoch: number, id: string) => {
    const entry = { epoch, seq: 1, id, messages: [] }
    receive(epoch, { type: 'append', previous: start, entry, lastSeq: 1, committedSeq: 0 })
  }
  // A new server has no log position (`asked: null`). The head's `gap` tells it to begin at `start`.
  receive(1, { type: 'gap', asked: null, at: start })
  appendFirst(1, 'x') // the tail commits and delivers it at once

  expect(() => appendFirst(2, 'y')).toThrow(/MessageOrder/)
  expect(delivered).toEqual(['x'])
})
