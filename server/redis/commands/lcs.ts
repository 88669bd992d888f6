/** The longest common subsequence of two values. */
import { isCollectionRoot } from '../../../protocol/collections.ts'
import {
  KEY_SPEC_FIRST_TWO_ARGUMENTS,
  type KeyspaceCommandHandler,
  type RedisCommand,
  readKeyArgument,
} from '../command.ts'
import { parseIntegerArgument } from '../resp/numbers.ts'
import { ReplyError, throwSyntaxError } from '../resp/reply-error.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'

/**
 * The maximum number of cells in the table that LCS computes, which is the product of the lengths of the two
 * values. With this limit, other clients wait at most about 10 ms.
 */
const CELLS_MAX = 4 * 1024 * 1024
/** The number of table cells that count as one unit of work. */
const CELLS_PER_UNIT = 50
const EMPTY = new Uint8Array(0)

interface Match {
  /** The first and last index of the match in the first value (`a`) and in the second value (`b`). */
  readonly a: [number, number]
  readonly b: [number, number]
}

function parseOptions(args: RespRequestArguments) {
  let wantsLength = false
  let wantsIndexes = false
  let withMatchLength = false
  let matchLengthMin = 0
  for (let i = 3; i < args.count; i++) {
    const option = args.upper(i)
    if (option === 'LEN') wantsLength = true
    else if (option === 'IDX') wantsIndexes = true
    else if (option === 'WITHMATCHLEN') withMatchLength = true
    else if (option === 'MINMATCHLEN' && i + 1 < args.count) {
      i++
      matchLengthMin = Math.max(0, parseIntegerArgument(args, i))
    } else throwSyntaxError()
  }
  if (wantsLength && wantsIndexes)
    throw new ReplyError('ERR If you want both the length and indexes, please just use IDX.')
  return { wantsLength, wantsIndexes, withMatchLength, matchLengthMin }
}

/** Cell (i, j) is the length of the LCS of the first i bytes of `a` and the first j bytes of `b`. */
function buildLengthTable(a: Uint8Array, b: Uint8Array): Uint32Array {
  const width = b.length + 1
  if ((a.length + 1) * width > CELLS_MAX)
    throw new ReplyError('ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len')
  const cells = new Uint32Array((a.length + 1) * width)
  for (let i = 1; i <= a.length; i++) {
    const row = i * width
    const above = (i - 1) * width
    for (let j = 1; j <= b.length; j++) {
      const same = a[i - 1] === b[j - 1]
      cells[row + j] = same
        ? (cells[above + j - 1] as number) + 1
        : Math.max(cells[above + j] as number, cells[row + j - 1] as number)
    }
  }
  return cells
}

/**
 * Walks backwards through the table `cells`, and returns the longest common subsequence and its matching
 * ranges.
 */
function trace(a: Uint8Array, b: Uint8Array, cells: Uint32Array) {
  const width = b.length + 1
  let i = a.length
  let j = b.length
  let at = cells[a.length * width + b.length] as number
  const subsequence = new Uint8Array(at)
  const matches: Match[] = []
  let currentMatch: Match | null = null
  while (i > 0 && j > 0) {
    if (a[i - 1] === b[j - 1]) {
      subsequence[--at] = a[i - 1] as number
      if (currentMatch !== null && currentMatch.a[0] === i && currentMatch.b[0] === j) {
        currentMatch.a[0]--
        currentMatch.b[0]--
      } else {
        currentMatch = { a: [i - 1, i - 1], b: [j - 1, j - 1] }
        matches.push(currentMatch)
      }
      i--
      j--
    } else if ((cells[(i - 1) * width + j] as number) > (cells[i * width + j - 1] as number)) i--
    else j--
  }
  return { subsequence, matches }
}

const run: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const [a = EMPTY, b = EMPTY] = [1, 2].map((i) => keyspace.item(readKeyArgument(args, i))?.value ?? EMPTY)
  if (isCollectionRoot(a) || isCollectionRoot(b))
    throw new ReplyError('ERR The specified keys must contain string values')
  const options = parseOptions(args)
  const cells = buildLengthTable(a, b)
  keyspace.spend((a.length * b.length) / CELLS_PER_UNIT)
  const length = cells[cells.length - 1] as number
  if (options.wantsLength) return reply.integer(length)
  const { subsequence, matches } = trace(a, b, cells)
  if (!options.wantsIndexes) return reply.bulk(subsequence)
  const longMatches = matches.filter(({ a: [first, last] }) => last - first + 1 >= options.matchLengthMin)
  reply.map(2)
  reply.text('matches')
  reply.array(longMatches.length)
  for (const match of longMatches) {
    reply.array(options.withMatchLength ? 3 : 2)
    for (const [first, last] of [match.a, match.b]) {
      reply.array(2)
      reply.integer(first)
      reply.integer(last)
    }
    if (options.withMatchLength) reply.integer(match.a[1] - match.a[0] + 1)
  }
  reply.pairs({ len: length })
}

export const LCS_COMMANDS: readonly RedisCommand[] = [
  {
    name: 'lcs',
    arity: -3,
    flags: ['readonly'],
    keys: KEY_SPEC_FIRST_TWO_ARGUMENTS,
    group: 'string',
    summary: 'Longest common subsequence of two values.',
    run,
  },
]
