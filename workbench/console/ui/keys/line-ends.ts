/** A browser's editor turns CRLF and CR into LF. These pure functions put the line ends of a value back. */

const LINE_END = /\r\n|\r|\n/g

export const withLineFeeds = (text: string): string => text.replace(LINE_END, '\n')

/**
 * Gives each line of an edited text the line end that it had in the stored text. A new line gets the most
 * common line end.
 */
export function restoreLineEnds(edited: string, stored: string): string {
  const storedEnds: readonly string[] = stored.match(LINE_END) ?? []
  const countOf = (end: string) => storedEnds.filter((each) => each === end).length
  const [usualEnd = '\n'] = ['\n', '\r\n', '\r'].sort((a, b) => countOf(b) - countOf(a))
  const lines = edited.split(LINE_END)
  const origins = findOrigins(lines, stored.split(LINE_END))
  let text = ''
  let previousEnd = ''
  for (const [i, line] of lines.slice(0, -1).entries()) {
    const end = storedEnds[origins[i] ?? -1] ?? usualEnd
    // CR and a following LF would become one line end, and the empty line between them would be lost.
    previousEnd = previousEnd === '\r' && line === '' && end === '\n' ? '\r' : end
    text += line + previousEnd
  }
  return text + lines.at(-1)
}

/** Returns for each line its index among the stored lines, or undefined if it is new. */
function findOrigins(lines: readonly string[], stored: readonly string[]): (number | undefined)[] {
  const shift = stored.length - lines.length
  const firstChanged = lines.findIndex((line, i) => line !== stored[i])
  if (shift === 0 || firstChanged === -1) return lines.map((_, i) => i)
  const lastChanged = lines.findLastIndex((line, i) => line !== stored[i + shift])

  // Between the first and the last change, a line is recognised by its text.
  const indexesByText = new Map<string | undefined, number[]>()
  for (let i = lastChanged + shift; i >= firstChanged; i--) {
    const indexes = indexesByText.get(stored[i]) ?? []
    indexes.push(i)
    indexesByText.set(stored[i], indexes)
  }
  return lines.map((line, i) => {
    if (i < firstChanged) return i
    return i > lastChanged ? i + shift : indexesByText.get(line)?.pop()
  })
}
