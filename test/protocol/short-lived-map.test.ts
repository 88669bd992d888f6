import { expect, test } from 'vitest'
import { ShortLivedMap } from '../../protocol/short-lived-map.ts'
import { Rng } from '../../workbench/sim/kernel/rng.ts'

test('a short-lived map holds what a Map holds, in the same order, over many renewals', () => {
  const rng = new Rng(1)
  const map = new ShortLivedMap<number, string>()
  const model = new Map<number, string>()
  for (let i = 0; i < 50_000; i++) {
    const key = i - Math.floor(rng.next() * 300)
    if (rng.next() < 0.5) {
      map.delete(key)
      model.delete(key)
    } else {
      map.set(key, `${i}`)
      model.set(key, `${i}`)
    }
    if (i % 5000 === 0) expect([...map]).toEqual([...model])
    if (i === 30_000) {
      map.clear()
      model.clear()
    }
  }
})
