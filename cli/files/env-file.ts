/** Reads a `.env` file. Node.js parses each value, but it would pass over a wrong line, or cut a value short. */
import { parseEnv } from 'node:util'
import { countLineFeeds } from './csv-rows.ts'

/** A variable, or what is wrong with its line. A problem never quotes the line, which may hold a password. */
export type EnvVariable = { readonly line: number } & (
  | { readonly name: string; readonly value: string }
  | { readonly problem: string }
)

/** An assignment, whose value may span lines if it is in quotes, or else any line. */
const STATEMENT =
  /[ \t]*(?:export[ \t]+)?(?<name>[^\s=#]+)[ \t]*=(?<value>[ \t]*(?:"[^"]*"|'[^']*'|`[^`]*`))?(?<rest>[^\n]*)\n|[^\n]*\n/gy
const BLANK_OR_COMMENT = /^\s*(#|$)/

/** @param text - with LF as its line end. */
export function* parseEnvFile(text: string): Generator<EnvVariable, void, void> {
  let next = 1
  for (const { 0: statement, groups: { name, value, rest = '' } = {} } of `${text}\n`.matchAll(STATEMENT)) {
    const line = next
    next += countLineFeeds(statement)
    if (BLANK_OR_COMMENT.test(statement)) continue
    if (name === undefined) yield { line, problem: 'expected NAME=value' }
    else if (value === undefined ? /^\s*["'`]/.test(rest) : !BLANK_OR_COMMENT.test(rest))
      yield { line, problem: `a quote is not closed, or text follows it. Put a value with " into '...'` }
    else if (value === undefined && /^([^#]*[^\s#])?#/.test(rest))
      yield { line, problem: '# may begin a comment, or be part of the value. Put the value in quotes' }
    else yield { line, name, value: parseEnv(`NAME=${(value ?? rest).trim()}`)['NAME'] ?? '' }
  }
}
