/**
 * Lets keys and values begin with a dash, or be the word `help`. yargs does not pass on what follows `--`,
 * reads a single `-` as an option, and shows the help instead of running a command that ends in `help`. This
 * module therefore escapes such arguments before yargs sees them, and unescapes them afterwards.
 */
import type { Arguments } from 'yargs'

/** An escaped argument begins with this character, which no command-line argument can contain. */
const ESCAPE = '\0'

/** Returns the words before `--`. Only they can be options. */
export const wordsBeforeDashes = (words: readonly string[]): readonly string[] =>
  words.includes('--') ? words.slice(0, words.indexOf('--')) : words

export function escapeDashArguments(words: readonly string[]): string[] {
  const before = wordsBeforeDashes(words)
  const after = words.slice(before.length + 1)
  const escapeWord = (word: string) => `${ESCAPE}${word}`
  return [
    ...before.map((word) => (word === '-' || word === 'help' ? escapeWord(word) : word)),
    ...after.map((word) => (word.startsWith('-') || word === 'help' ? escapeWord(word) : word)),
  ]
}

/** Undoes `escapeDashArguments`. It runs before yargs validates the arguments. */
export function unescapeDashArguments(argv: Arguments): void {
  for (const [name, value] of Object.entries(argv)) {
    if (typeof value === 'string') argv[name] = unescapeWord(value)
    else if (Array.isArray(value))
      argv[name] = value.map((item) => (typeof item === 'string' ? unescapeWord(item) : item))
  }
}

const unescapeWord = (word: string) => (word.startsWith(ESCAPE) ? word.slice(ESCAPE.length) : word)
