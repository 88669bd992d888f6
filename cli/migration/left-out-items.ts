/** Reports the items, such as znodes, that could not be copied from another store. */
import { escapeLine } from '../../protocol/escape-text.ts'

/** Maximum number of items that are listed at the end of a copy. */
const LISTED_MAX = 100

/** Formats the items that were left out, one line for each. */
function formatItemLines(leftOut: readonly string[]): string {
  const lines = leftOut.slice(0, LISTED_MAX)
  if (leftOut.length > LISTED_MAX) lines.push(`and ${leftOut.length - LISTED_MAX} more`)
  return lines.map((line) => `  ${escapeLine(line)}`).join('\n')
}

/**
 * Fails a finished copy that has left items out, with an error that lists them.
 * @throws if any item was left out.
 */
export function throwIfItemsLeftOut(leftOut: readonly string[]): void {
  if (leftOut.length > 0)
    throw new Error(`everything else is stored, but this cannot be stored here:\n${formatItemLines(leftOut)}`)
}
