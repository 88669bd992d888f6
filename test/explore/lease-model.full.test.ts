import { describe, expect, it } from 'vitest'
import { RULES, type Rule, walk } from './lease-model.ts'

const seeds = (count: number) => Array.from({ length: count }, (_, i) => i + 1)

describe('the model of leases that can be revoked', () => {
  it('keeps its guarantees in 1,000 walks, which drop the server often', () => {
    const outcomes = seeds(1000).map((seed) => walk(seed))
    expect(outcomes.filter((outcome) => typeof outcome === 'string')).toEqual([])
    expect(outcomes.filter((drops) => drops !== 0).length).toBeGreaterThan(500)
  })

  it.each(Object.keys(RULES) as Rule[])('breaks one without the rule "%s"', (rule) => {
    expect(seeds(5000).some((seed) => typeof walk(seed, rule) === 'string')).toBe(true)
  })
})
