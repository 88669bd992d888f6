import { escapeLine } from '../../../protocol/escape-text.ts'

/** Formats a table in Markdown. Its cells may have markup. */
export function formatMarkdownTable(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => `| ${cells.map(escapeCell).join(' | ')} |`
  return [line(head), `| ${head.map(() => '---').join(' | ')} |`, ...rows.map(line)].join('\n')
}

const escapeCell = (text: string) => text.replace(/\|/g, '\\|').replace(/</g, '&lt;').replace(/\n/g, ' ')

/** What is markup anywhere in a line. That includes the parts by which a bare address becomes a link. */
const INLINE_MARKUP = /[\\`*[\]~$#@{]|(?<![\p{L}\p{N}])_|_(?![\p{L}\p{N}])|:(?=\/\/)|(?<=www)\./giu

/** Returns Markdown that shows exactly this text, on one line. `formatMarkdownTable` escapes the `|` of a cell. */
export const escapeMarkdown = (text: string): string =>
  escapeLine(text.replace(/\s*\n\s*/g, ' ').trim())
    .replace(INLINE_MARKUP, '\\$&')
    .replace(/&/g, '&amp;')
    .replace(/</g, '&lt;')
    .replace(/>/g, '&gt;')

/** Like `escapeMarkdown`, for text at the start of a line, where it could also begin a list or be a rule. */
export const escapeMarkdownParagraph = (text: string): string =>
  escapeMarkdown(text).replace(/^(\d+(?=[.)](?: |$))|(?=[-+]))/, '$1\\')

/** Shows the text as code. The fence is longer than each run of backticks in it. */
export function formatMarkdownCode(text: string): string {
  const runs = text.match(/`+/g) ?? []
  const fence = '`'.repeat(Math.max(0, ...runs.map(({ length }) => length)) + 1)
  const padding = runs.length === 0 ? '' : ' '
  return `${fence}${padding}${escapeLine(text)}${padding}${fence}`
}
