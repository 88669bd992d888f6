/** Patterns of commands such as KEYS: `*`, `?`, `[a-z]`, `[^a]`, and `\` before a literal character. */
import { ReplyError } from '../resp/reply-error.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'

/** The longest pattern that a client may send. */
export const GLOB_PATTERN_BYTES_MAX = 1024

/**
 * After this many steps of backtracking, matching switches to an algorithm that is usually slower, but has a
 * bounded cost. Most patterns need far fewer steps.
 */
const BACKTRACKING_STEPS_MAX = 4096

/** Whether the whole text matches. The worst case takes about text length × pattern length / 32 steps. */
export function matchesGlob(pattern: string, text: string): boolean {
  let patternAt = 0
  let textAt = 0
  // After a mismatch, backtrack to the last `*`, and let it match one more character.
  let starAt = -1
  let starMatchEnd = 0
  for (let steps = 0; steps < BACKTRACKING_STEPS_MAX;) {
    if (pattern[patternAt] === '*') {
      starAt = patternAt++
      starMatchEnd = textAt
      continue
    }
    if (textAt === text.length && patternAt >= pattern.length) return true
    const outcome = textAt < text.length ? matchOne(pattern, patternAt, text.charCodeAt(textAt)) : mismatch(0)
    // A character class costs one step for each of its characters.
    if (starAt >= 0) steps += Math.max(1, elementEnd(outcome) - patternAt)
    if (isMatch(outcome)) {
      patternAt = outcome
      textAt++
    } else if (starAt >= 0 && starMatchEnd < text.length) {
      patternAt = starAt + 1
      textAt = ++starMatchEnd
    } else return false
  }
  // The pattern matches up to the last `*` that we reached. More backtracking could take quadratic time, so
  // match the rest with the algorithm that has a bounded cost.
  return matchesWithShiftAnd(pattern.slice(starAt), text.slice(starMatchEnd))
}

const WORD_BITS = 32

/**
 * Follows all possible matches at the same time (the Shift-And algorithm of Baeza-Yates and Gonnet). The
 * pattern is a sequence of elements that match one character each. Bit `n` of `reached` is set if the text
 * so far matches the first `n` elements.
 */
function matchesWithShiftAnd(pattern: string, text: string): boolean {
  const { starts, starred } = parseElements(pattern)
  const bitsOf = (elements: readonly number[]): Uint32Array => {
    const bits = new Uint32Array(Math.floor(starts.length / WORD_BITS) + 1)
    for (const element of elements) {
      const word = Math.floor(element / WORD_BITS)
      bits[word] = (bits[word] ?? 0) | (1 << (element % WORD_BITS))
    }
    return bits
  }
  const reached = bitsOf([0])
  const stars = bitsOf(starred)
  const masksByCharacter = new Map<number, Uint32Array>()
  for (let textAt = 0; textAt < text.length; textAt++) {
    const code = text.charCodeAt(textAt)
    const characterMask =
      masksByCharacter.get(code) ??
      bitsOf([...starts.keys()].filter((element) => isMatch(matchOne(pattern, starts[element] ?? 0, code))))
    masksByCharacter.set(code, characterMask)
    let carried = 0
    for (let i = 0; i < reached.length; i++) {
      const before = reached[i] ?? 0
      const matched = before & (characterMask[i] ?? 0)
      // A match advances by one element. A position after a `*` also stays reached for any character.
      reached[i] = (matched << 1) | carried | (before & (stars[i] ?? 0))
      carried = matched >>> (WORD_BITS - 1)
    }
  }
  const last = reached[Math.floor(starts.length / WORD_BITS)] ?? 0
  return ((last >>> (starts.length % WORD_BITS)) & 1) === 1
}

/**
 * Splits a pattern into elements that each match one character, such as `a`, `?` or `[a-z]`. `starts` has the
 * index at which each element begins. `starred` has the positions in `starts` of the elements after a `*`.
 */
function parseElements(pattern: string): { readonly starts: number[]; readonly starred: number[] } {
  const starts: number[] = []
  const starred: number[] = []
  for (let at = 0; at < pattern.length;) {
    if (pattern[at] === '*') {
      starred.push(starts.length)
      at++
    } else {
      starts.push(at)
      at = elementEnd(matchOne(pattern, at, 0)) // the end is the same for any character
    }
  }
  return { starts, starred }
}

/**
 * Says whether a character matches a pattern element, and at which index that element ends. The value is that
 * index for a match, and its complement (`~`) otherwise, so that the inner loop allocates nothing.
 */
type ElementOutcome = number
const mismatch = (end: number): ElementOutcome => ~end
const isMatch = (outcome: ElementOutcome): boolean => outcome >= 0
const elementEnd = (outcome: ElementOutcome): number => (outcome < 0 ? ~outcome : outcome)

/** Matches one character against the pattern element at index `at`, which must not be `*`. */
function matchOne(pattern: string, at: number, code: number): ElementOutcome {
  const c = pattern[at]
  if (c === '?') return at + 1
  if (c === '[') return matchClass(pattern, at + 1, code)
  const literal = c === '\\' && at + 1 < pattern.length ? at + 1 : at
  return pattern.charCodeAt(literal) === code ? literal + 1 : mismatch(literal + 1)
}

/** Matches one character against a class such as `[a-z]`. `start` is the index after the `[`. */
function matchClass(pattern: string, start: number, code: number): ElementOutcome {
  let at = start
  const negated = pattern[at] === '^'
  if (negated) at++
  let found = false
  for (; at < pattern.length && pattern[at] !== ']'; at++) {
    if (pattern[at] === '\\' && at + 1 < pattern.length) {
      at++
      if (pattern.charCodeAt(at) === code) found = true
    } else if (pattern[at + 1] === '-' && at + 2 < pattern.length) {
      const a = pattern.charCodeAt(at)
      const b = pattern.charCodeAt(at + 2)
      if (code >= Math.min(a, b) && code <= Math.max(a, b)) found = true
      at += 2
    } else if (pattern.charCodeAt(at) === code) found = true
  }
  const end = Math.min(at + 1, pattern.length)
  return found === negated ? mismatch(end) : end
}

/** Matches the leading elements that allow only one fixed character each, such as `a`, `\*` and `[*]`. */
const LITERALS = /^(?:[^*?[\\]|\\.|\[[^\\^\]]\])*/s

/** Splits a pattern into the literal prefix that every match has, and the pattern for the rest of a match. */
export function splitGlob(pattern: string): { readonly prefix: string; readonly rest: string } {
  const [literals = ''] = LITERALS.exec(pattern.slice(0, GLOB_PATTERN_BYTES_MAX)) ?? []
  return { prefix: literals.replace(/\\(.)|\[(.)\]/gs, '$1$2'), rest: pattern.slice(literals.length) }
}

/** Returns the literal prefix that every match of the pattern has. */
export const globLiteralPrefix = (pattern: string): string => splitGlob(pattern).prefix

/**
 * Reads an argument that is a pattern.
 * @throws {ReplyError} the pattern is too long.
 */
export function readGlobPatternArgument(args: RespRequestArguments, index: number): string {
  if (args.length(index) <= GLOB_PATTERN_BYTES_MAX) return args.text(index)
  throw new ReplyError(`ERR the pattern has more than ${GLOB_PATTERN_BYTES_MAX} bytes`)
}
