import { describe, expect, test } from 'vitest'
import { comparisonFiles } from '../../compare/report/markdown.ts'
import { spreadOf } from '../../compare/statistics.ts'
import { headlineTables } from '../../compare/table.ts'
import { fixtureResults } from './fixture.ts'

const results = fixtureResults()

describe('what the numbers come to', () => {
  test('medians, with the least and the greatest', () => {
    expect(spreadOf([5, 1, 3])).toEqual({ median: 3, min: 1, max: 5 })
    expect(spreadOf([4, 2])).toEqual({ median: 3, min: 2, max: 4 })
    expect(spreadOf([])).toBeNull()
  })

  test('the table of a terminal has ratios and spreads', () => {
    const text = headlineTables(results)
    expect(text).toMatch(/etcd, linearizable .ReadIndex..*linearizable.*k\/s \(.* … .*\).*µs.*8\.\d+× better/)
  })
})

describe('files', () => {
  const pageOf = (change: Partial<typeof results>) => comparisonFiles({ ...results, ...change })[0]?.text

  test('an interrupted run, or an empty one, still makes a report', () => {
    expect(pageOf({ ended: null })).toContain('**Interrupted:**')
    expect(pageOf({ points: [], figures: [], systems: [], problems: [] })).not.toMatch(
      /NaN|undefined|Infinity/,
    )
  })

  test('the stalls after a kill are in a table', () => {
    expect(pageOf({})).toContain('| kill the head | none | 1.90 s |')
  })

  test('what systems say of themselves cannot become markup', () => {
    const evil = '<script>alert(1)</script>'
    const systems = results.systems.map((system) => ({ ...system, title: evil, flags: [evil] }))
    for (const { text } of comparisonFiles({ ...results, systems, problems: [{ system: evil, what: evil }] }))
      expect(text).not.toContain('<script')
  })

  test('COMPARISON.md shows each picture that is written, and pictures bring their styles', () => {
    const [page, ...pictures] = comparisonFiles(results)
    expect(page?.path).toBe('COMPARISON.md')
    expect(pictures.length).toBeGreaterThan(12)
    for (const { path, text } of pictures) {
      expect(page?.text).toContain(`src="${path}"`)
      expect(text).toMatch(
        /^<svg class="chart" xmlns="http:\/\/www\.w3\.org\/2000\/svg"[^>]*><style>.*prefers-color-scheme: dark/,
      )
      expect(text).not.toMatch(/NaN|undefined|Infinity/)
    }
    expect(new Set(pictures.map(({ path }) => path)).size).toBe(pictures.length)
    expect(page?.text).not.toMatch(/NaN|undefined|Infinity/)
  })
})
