/** Splits a text into words. A number stays together with its unit. */
export const wordsOf = (text: string): string[] => text.split(/\s+(?!(?:[mµ]?s|%|[kM]?B)(?![a-z]))/)

/** Breaks a text into lines of at most `columns` characters. A longer word gets a line of its own. */
export function wrapText(text: string, columns: number): string[] {
  const lines: string[] = []
  for (const word of wordsOf(text)) {
    const last = lines.at(-1)
    if (last !== undefined && last.length + 1 + word.length <= columns)
      lines[lines.length - 1] = `${last} ${word}`
    else lines.push(word)
  }
  return lines
}
