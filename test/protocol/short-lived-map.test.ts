import { expect, test } from 'vitest'
import { ShortLivedMap } from '../../protocol/short-lived-map.ts'
import { Rng } from '../../workbench/sim/kernel/rng.ts'

// The map copies itself only after thousands of insertions, so the test needs many steps.
const STEP_COUNT = 50_000
const STEPS_PER_COMPARISON = 5_000
const CLEARING_STEP = 30_000
/** Each step uses one of this many recent keys, so that keys are often overwritten or deleted. */
const RECENT_KEY_COUNT = 300

test('a short-lived map holds what a Map holds, in the same order, although it copies itself', () => {
  const rng = new Rng(1)
  const map = new ShortLivedMap<number, string>()
  const model = new Map<number, string>()
  for (let step = 1; step <= STEP_COUNT; step++) {
    const key = step - rng.below(RECENT_KEY_COUNT)
    if (rng.chance(0.5)) {
      map.delete(key)
      model.delete(key)
    } else {
      map.set(key, `${step}`)
      model.set(key, `${step}`)
    }
    if (step % STEPS_PER_COMPARISON === 0) expect([...map]).toEqual([...model])
    if (step === CLEARING_STEP) {
      map.clear()
      model.clear()
    }
  }
})
