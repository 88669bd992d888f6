import { expect, test } from 'vitest'
import { OrderedKeys } from '../../chain/store/ordered-keys.ts'
import { asKey, type Key } from '../../protocol/ids.ts'
import { SortedList, takeFirstMatching } from '../../protocol/sorted-list.ts'
import { Rng } from '../../workbench/sim/kernel/rng.ts'

const keyAt = (number: number): Key => asKey(String(number).padStart(5, '0'))

test('keys stay sorted and unique while they are added and deleted', () => {
  const rng = new Rng(1)
  const keys = new OrderedKeys()
  const live = new Set<Key>()
  for (let round = 0; round < 300; round++) {
    const changeCount = rng.below(rng.pick([3, 100]))
    for (let i = 0; i < changeCount; i++) {
      const key = keyAt(rng.below(500))
      if (rng.chance(0.6)) {
        if (!live.has(key)) keys.add(key)
        live.add(key)
      } else {
        live.delete(key)
        keys.delete(key)
      }
    }

    const start = keyAt(rng.below(500))
    const expected = [...live].filter((key) => key >= start).sort()
    expect([...keys.from(start)]).toEqual(expected)
  }
})

test('a change of a sorted list compares few items, however many there are', () => {
  let compared = 0
  const list = new SortedList<number>((a, b) => {
    compared++
    return a < b
  })
  // 7919 is a prime, so this adds each number below 20,000 once, in a scattered order.
  for (let i = 0; i < 20_000; i++) list.add((i * 7919) % 20_000)

  compared = 0
  list.delete(7000)
  list.add(7000.5)
  expect(takeFirstMatching(list.from(6999), 3)).toEqual([6999, 7000.5, 7001])
  // Each of the three binary searches needs about 15 comparisons.
  expect(compared).toBeLessThan(60)

  // The list is still right after almost all of its whole numbers are deleted.
  for (let i = 0; i < 19_998; i++) list.delete(i)
  expect([...list.from(0)]).toEqual([7000.5, 19_998, 19_999])
})
