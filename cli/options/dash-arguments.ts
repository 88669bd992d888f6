/**
 * Lets keys and values begin with a dash, or be the word `help`. yargs does not pass on what follows `--`,
 * reads a single `-` as an option, and shows the help instead of running a command that ends in `help`. This
 * module therefore marks such arguments before yargs sees them, and removes the mark afterwards.
 */
import type { Arguments } from 'yargs'

/** The mark: a character that no command-line argument can contain. */
const MARK = '\0'

/** Returns the words before `--`. Only they can be options. */
export const wordsBeforeDashes = (words: readonly string[]): readonly string[] =>
  words.includes('--') ? words.slice(0, words.indexOf('--')) : words

export function escapeDashArguments(words: readonly string[]): string[] {
  const before = wordsBeforeDashes(words)
  const after = words.slice(before.length + 1)
  const withMark = (word: string) => `${MARK}${word}`
  return [
    ...before.map((word) => (word === '-' || word === 'help' ? withMark(word) : word)),
    ...after.map((word) => (word.startsWith('-') || word === 'help' ? withMark(word) : word)),
  ]
}

/** Removes the marks. It runs before yargs validates the arguments. */
export function unescapeDashArguments(argv: Arguments): void {
  for (const [name, value] of Object.entries(argv)) {
    if (typeof value === 'string') argv[name] = withoutMark(value)
    else if (Array.isArray(value))
      argv[name] = value.map((item) => (typeof item === 'string' ? withoutMark(item) : item))
  }
}

const withoutMark = (text: string) => (text.startsWith(MARK) ? text.slice(MARK.length) : text)
