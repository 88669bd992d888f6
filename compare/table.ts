/** Formats the final results of a comparison as tables for a terminal. */

import Table from 'cli-table3'
import { bytesText, latencyText, microsText, rateText, timesText } from '../runtime/number-text.ts'
import type { Results } from './results.ts'
import { spreadText } from './statistics.ts'
import { advantage, type Contest, contests, contestTitle, memoryOf, oursIn } from './summary.ts'

/**
 * Formats the basic experiment (`headline`): one table for each load and durability setting, with the best
 * system first.
 */
export function headlineTables(results: Results): string {
  const found = contests(results)
  if (found.length === 0) return 'Nothing of the headline was measured.'
  const parts = found.map(
    (contest) => `${contestTitle(contest)}\n${textTable(contestHead(contest), contestRows(contest), 2)}`,
  )
  return parts.join('\n\n')
}

/** @param left - the number of left-aligned text columns. The other columns hold right-aligned numbers. */
export function textTable(head: readonly string[], rows: readonly (readonly string[])[], left = 1): string {
  const colAligns = head.map((_, i): 'left' | 'right' => (i < left ? 'left' : 'right'))
  const style = { head: [], border: [] }
  const table = new Table({ style, head: [...head], colAligns })
  table.push(...rows.map((row) => [...row]))
  return table.toString()
}

export const contestHead = ({ measure }: Contest): string[] => [
  '',
  'reads are',
  measure === 'rate' ? 'rate (min … max)' : 'median (min … max)',
  'server CPU / op',
  'server memory',
  'Catenary is',
]

/**
 * Returns a table row for each system that was measured under one load, best first. The terminal output and
 * COMPARISON.md both use these rows.
 */
export function contestRows(contest: Contest): string[][] {
  const ours = oursIn(contest)
  const text = contest.measure === 'rate' ? rateText : latencyText
  return contest.entries.map((entry) => [
    entry.name,
    contest.workload === 'writes' ? '' : entry.level,
    spreadText(entry.value, text),
    entry.cpuUs === null ? '' : microsText(entry.cpuUs.median),
    bytesText(memoryOf(entry.point)?.median ?? null),
    ours === null || entry === ours ? '' : comparedText(advantage(contest, ours, entry)),
  ])
}

/** Formats a ratio between two systems as a factor above 1, with a word that says which system is better. */
function comparedText(ratio: number): string {
  if (ratio > 0.97 && ratio < 1.03) return 'the same'
  return ratio > 1 ? `${timesText(ratio)} better` : `${timesText(1 / ratio)} worse`
}

export const problemLines = (results: Results): string =>
  results.problems.map(({ system, what }) => `  ${system}: ${what}`).join('\n')
