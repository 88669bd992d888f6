import { describe, expect, it } from 'vitest'
import { RULES, type Rule, walk } from './lease-model.ts'
import { RECALL_RULES, type RecallRule, walkRecalls } from './recall-model.ts'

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

describe('the model of recalls', () => {
  it('keeps its guarantees in 2,000 walks, which hold writes often', () => {
    const outcomes = seeds(2000).map((seed) => walkRecalls(seed))
    expect(outcomes.filter((outcome) => typeof outcome === 'string')).toEqual([])
    expect(outcomes.filter((held) => Number(held) > 10).length).toBeGreaterThan(1000)
  })

  it.each(Object.keys(RECALL_RULES) as RecallRule[])('breaks one without the rule "%s"', (rule) => {
    expect(seeds(2000).some((seed) => typeof walkRecalls(seed, rule) === 'string')).toBe(true)
  })
})
