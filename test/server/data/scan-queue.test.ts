import { expect, test } from 'vitest'
import { asKey, type Key } from '../../../protocol/ids.ts'
import { type ScanCommand, ScanQueue } from '../../../server/data/clients/scan-queue.ts'

const scanAfter = (after: Key | null): ScanCommand => ({
  type: 'scan',
  prefix: asKey('p'),
  after,
  limit: 1000,
})

test('a user who keeps asking for late pages leaves another user room to begin that prefix', () => {
  const slices: (() => void)[] = []
  const scheduler = { queue: (work: () => void) => ({ isOver: true, wake: () => slices.push(work) }) }
  const queue = new ScanQueue(scheduler as never, () => 0)
  queue.notePage(scanAfter(null), { values: [{ value: new Uint8Array(1024 * 1024) }] } as never)
  const served: string[] = []
  const ask = (user: string, after: Key | null) =>
    queue.submit({ scan: scanAfter(after), user, serve: () => void served.push(user), refuse: () => {} })

  ask('bob', null)
  for (let i = 0; i < 4; i++) {
    ask('ann', asKey('pz'))
    slices.shift()?.()
  }
  expect(served).toEqual(['ann', 'ann', 'ann', 'bob'])
})
