/** Inline commands are requests as people type them: one line, with the quoting rules of `redis-cli`. */

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' }
const isBlank = (c: string | undefined) =>
  c === ' ' || c === '\n' || c === '\r' || c === '\t' || c === '\v' || c === '\f' || c === '\0'

/**
 * Splits an inline command into arguments. `"a b\x00\n"` and `'a b'` are one argument each. Returns null if
 * a quote is not closed, or if anything but a blank follows a closing quote.
 */
export function splitInlineCommand(line: string): string[] | null {
  const words: string[] = []
  let at = 0
  for (;;) {
    while (at < line.length && isBlank(line[at])) at++
    if (at >= line.length) return words
    let word = ''
    while (at < line.length && !isBlank(line[at])) {
      const c = line[at]
      if (c !== '"' && c !== "'") {
        word += c
        at++
        continue
      }
      const quoted = c === '"' ? doubleQuoted(line, at + 1) : singleQuoted(line, at + 1)
      if (quoted === null || (quoted.end < line.length && !isBlank(line[quoted.end]))) return null
      word += quoted.text
      at = quoted.end
      break
    }
    words.push(word)
  }
}

interface QuotedArgument {
  readonly text: string
  /** Index after the closing quote. */
  readonly end: number
}

function doubleQuoted(line: string, start: number): QuotedArgument | null {
  let text = ''
  for (let at = start; at < line.length; at++) {
    const c = line[at] ?? ''
    if (c === '"') return { text, end: at + 1 }
    if (c !== '\\' || at + 1 >= line.length) {
      text += c
      continue
    }
    const hex = /^x([0-9a-f]{2})/i.exec(line.slice(at + 1, at + 4))
    if (hex?.[1] !== undefined) {
      text += String.fromCharCode(Number.parseInt(hex[1], 16))
      at += 3
      continue
    }
    at++
    text += ESCAPES[line[at] ?? ''] ?? line[at] ?? ''
  }
  return null
}

function singleQuoted(line: string, start: number): QuotedArgument | null {
  let text = ''
  for (let at = start; at < line.length; at++) {
    if (line[at] === "'") return { text, end: at + 1 }
    if (line[at] === '\\' && line[at + 1] === "'") at++
    text += line[at]
  }
  return null
}
