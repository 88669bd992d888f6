import { expect, test } from 'vitest'
import { asKey, type Key } from '../../../protocol/ids.ts'
import { type ScanCommand, ScanQueue } from '../../../server/data/clients/scan-queue.ts'

/** Returns the request for a page of the prefix `p`. With null, it is the first page. */
const scanAfter = (after: Key | null): ScanCommand => ({
  type: 'scan',
  prefix: asKey('p'),
  after,
  limit: 1000,
})

test('a user who keeps asking for the last pages of a prefix does not starve a user who asks for its first', () => {
  // The test runs each time slice by hand. A slice is over at once, so it serves one page.
  const slices: (() => void)[] = []
  const scheduler = { queue: (work: () => void) => ({ isOver: true, wake: () => slices.push(work) }) }
  const queue = new ScanQueue(scheduler as never, () => 0)
  // Only the scans of a prefix that has had a large page must wait in the queue.
  queue.notePage(scanAfter(null), { values: [{ value: new Uint8Array(1024 * 1024) }] } as never)
  const served: string[] = []
  const ask = (user: string, after: Key | null) =>
    queue.submit({ scan: scanAfter(after), user, serve: () => void served.push(user), refuse: () => {} })

  // Bob asks once for the first page. Before each slice, Ann asks for a page near the end.
  ask('bob', null)
  for (let i = 0; i < 4; i++) {
    ask('ann', asKey('pz'))
    slices.shift()?.()
  }
  // The scan that has reached the greatest key goes first, but every fourth page goes to another user.
  expect(served).toEqual(['ann', 'ann', 'ann', 'bob'])
})
