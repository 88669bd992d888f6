/** Collects the figures of the steps, and whether each requirement holds. */

import { formatDecimalBytes, formatLatencyUs, formatRatePerSecond } from '../../../runtime/number-text.ts'
import { formatMarkdownTable } from '../../../workbench/compare/report/markdown-table.ts'
import type { Figures } from './measure.ts'

const COLUMNS = [
  '',
  'Time',
  'Missed',
  'Moved',
  'Read from disk',
  'CPU time',
  'Memory',
  'Clients',
  'Longest stall',
]

export const formatSeconds = (seconds: number): string => formatLatencyUs(1e6 * seconds)
export const formatPercent = (share: number): string => `${(100 * share).toFixed(1)} %`
export const formatByteRate = (bytesPerSecond: number): string => `${formatDecimalBytes(bytesPerSecond)}/s`

/** Tells the progress on standard error, so that standard output has only the result. */
export const tell = (text: string): void => console.error(`${new Date().toISOString().slice(11, 19)} ${text}`)

interface Requirement {
  readonly text: string
  readonly holds: boolean
  readonly measured: string
  /** Says why this run cannot show a failure, or is false if it can. */
  readonly unless?: string | false
}

export class Report {
  hasFailed = false
  readonly #rows: string[][] = []
  readonly #verdicts: string[][] = []
  readonly #notes: string[] = []

  /** @param missedBytes - the keys and values that a member lacked. */
  add(title: string, figures: Figures, missedBytes: number | null = null): void {
    const { seconds, sentBytes, readBytes, cpuMs, peakAnonymousBytes, clients, nodes } = figures
    const row = [
      title,
      formatSeconds(seconds),
      ...[missedBytes, sentBytes, readBytes].map(formatDecimalBytes),
      formatSeconds(cpuMs / 1000),
      formatDecimalBytes(peakAnonymousBytes),
      clients === null ? '' : formatRatePerSecond(clients.rate),
      clients === null ? '' : formatSeconds(clients.stallMs / 1000),
    ]
    this.#rows.push(row)
    const cells = row.flatMap((cell, i) =>
      i === 0 || cell === '' ? [] : `${COLUMNS[i]?.toLowerCase()} ${cell}`,
    )
    const each = nodes.map(
      (node) => `${formatSeconds(node.cpuMs / 1000)}, ${formatDecimalBytes(node.readBytes)}`,
    )
    tell(`${title}: ${cells.join(', ')}. CPU time and reads of each node: ${each.join('; ')}`)
  }

  require({ text, holds, measured, unless = false }: Requirement): void {
    const verdict = holds ? 'holds' : unless === false ? 'FAILS' : `not checked: ${unless}`
    this.hasFailed ||= verdict === 'FAILS'
    this.#verdicts.push([text, measured, verdict])
    tell(`${text}: ${measured}: ${verdict}`)
  }

  note(text: string): void {
    this.#notes.push(`- ${text}`)
    tell(text)
  }

  toString(): string {
    const verdicts = formatMarkdownTable(['Requirement', 'Measured', ''], this.#verdicts)
    return [formatMarkdownTable(COLUMNS, this.#rows), this.#notes.join('\n'), verdicts].join('\n\n')
  }
}
