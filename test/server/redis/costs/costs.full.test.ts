/**
 * Tests that no command's cost grows faster than Redis documents for it. The cost is the number of items and
 * bytes that the store reads and writes. Each case runs on collections of 1,000 and of 100,000 members.
 *
 * A case is the text of one request, or of several that are separated by `;`. cases.ts puts the cases into
 * groups, and gives each group a bound: constant, logarithmic or linear.
 */
import { readFileSync } from 'node:fs'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { REDIS_COMMANDS_BY_NAME } from '../../../../server/redis/registry.ts'
import { RedisWire, startRealRedis } from '../../../support/redis-wire.ts'
import { type Bound, CHANGES, contents, type Group, groupsFor } from './cases.ts'
import { type Cost, type CountedServer, startCountedServer } from './counted-server.ts'

const [SMALL, LARGE] = [1000, 100_000]
/** A case that is refused at `LARGE` must keep its bound at this size. */
const MEDIUM = 4000

/** The factor by which a cost may grow when the size grows from `SMALL` to `size`, with a margin. */
const GROWTH: Readonly<Record<Bound, (size: number) => number>> = {
  constant: () => 1.25,
  logarithmic: (size) => (1.5 * Math.log(size)) / Math.log(SMALL),
  linear: (size) => (1.5 * size) / SMALL,
}
/** A cost may also differ by this much, because a range may or may not cross the end of a chunk or node. */
const SLACK: Cost = { items: 8, bytes: 8192 }
/** Commands that draw random members need more slack, because one member costs between 2 and 17 items. */
const RANDOM_SLACK: Cost = { items: 200, bytes: 16_384 }

/** The commands that never use the store, or that are always refused. Every other command needs a case. */
const WITHOUT_STORE = `ping echo hello auth quit reset client readonly readwrite asking wait unwatch discard
  subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe publish spublish pubsub
  time lastsave role lolwut config latency slowlog module debug acl sentinel command function fcall fcall_ro
  blpop brpop blmove brpoplpush blmpop bzpopmin bzpopmax bzmpop`.split(/\s+/)

const servers = new Map<number, CountedServer>()

beforeAll(async () => {
  for (const size of [SMALL, MEDIUM, LARGE]) {
    const server = await startCountedServer()
    servers.set(size, server)
    for (const request of contents(size)) await server.load(request)
  }
}, 300_000)

afterAll(async () => {
  for (const server of servers.values()) await server.close()
})

/** Replaces the alternatives `{a|b}`, which may be nested, by each of them in turn. */
function expand(text: string): string[] {
  const open = text.indexOf('{')
  if (open < 0) return [text]
  const alternatives: string[] = []
  let [at, from] = [open + 1, open + 1]
  for (let depth = 0; depth >= 0; at++) {
    if (text[at] === '{') depth++
    else if (text[at] === '}') depth--
    const endsAlternative = depth < 0 || (depth === 0 && text[at] === '|')
    if (!endsAlternative) continue
    alternatives.push(text.slice(from, at))
    from = at + 1
  }
  return alternatives.flatMap((each) => expand(text.slice(0, open) + each + text.slice(at)))
}

const requestsIn = (text: string): string[][] => text.split(';').map((request) => request.trim().split(/ +/))

const casesOf = ({ title }: Group, size: number): string[] =>
  groupsFor(size)
    .filter((group) => group.title === title)
    .flatMap(({ cases }) => cases.flatMap(expand))

/** Puts a case into a transaction that first changes its collections. Null if the case cannot be in one. */
function inTransaction(text: string): string | null {
  const [words = [], ...others] = requestsIn(text)
  const command = REDIS_COMMANDS_BY_NAME.get(words[0]?.toLowerCase() ?? '')
  if (others.length > 0 || command?.run === undefined || command.isAllowedInTransaction !== undefined)
    return null
  const changes = [...new Set(words)].flatMap((word) => CHANGES[word] ?? [])
  // The SET makes the transaction a write even if the case uses no collection.
  return ['MULTI', 'SET changed 1', ...changes, text, 'EXEC'].join(';')
}

function measure(text: string, size: number, { leavesGarbage }: Pick<Group, 'leavesGarbage'>) {
  const server = servers.get(size)
  if (server === undefined) throw new Error(`no server has collections of ${size}`)
  return server.measure(requestsIn(text), { withBackground: leavesGarbage !== true })
}

/**
 * Measures the cases of a group at `SMALL` and at `size`. @returns for each case how it fails its bound, or
 * null. An error fails every bound, because a refusal is cheap only by not doing the work.
 * @param wrap - rewrites each case before it is measured, or returns null to skip it.
 */
async function verdictsOf(group: Group, size: number, wrap = (text: string): string | null => text) {
  const verdicts = new Map<string, string | null>()
  const slack = group.isRandom ? RANDOM_SLACK : SLACK
  const smallCases = casesOf(group, SMALL).map(wrap)
  for (const [i, text] of casesOf(group, size).map(wrap).entries()) {
    if (text === null) continue
    const small = await measure(smallCases[i] ?? '', SMALL, group)
    expect(small.error, text).toBeNull()
    expect(small.items, `${text} must reach the counted store`).toBeGreaterThan(0)
    const large = await measure(text, size, group)
    const excess = (['items', 'bytes'] as const)
      .filter((unit) => large[unit] > GROWTH[group.bound](size) * small[unit] + slack[unit])
      .map((unit) => `${small[unit]} -> ${large[unit]} ${unit}`)
    verdicts.set(text, large.error ?? (excess.length > 0 ? excess.join(', ') : null))
  }
  return [...verdicts]
}

const failuresIn = (verdicts: Awaited<ReturnType<typeof verdictsOf>>): string[] =>
  verdicts.flatMap(([text, failure]) => (failure === null ? [] : `${text}: ${failure}`))

const GROUPS = groupsFor(LARGE)
const BOUNDED = GROUPS.filter(({ isException, isRefused }) => !isException && !isRefused)
/** The groups that are documented to cost more than in Redis. */
const EXCEPTIONS = GROUPS.filter(({ isException }) => isException)
/** The groups whose cases are more than one request may do at `LARGE`. */
const REFUSED = GROUPS.filter(({ isRefused }) => isRefused)

// This checks the measurement itself, with and without the head's background work.
test.each([
  { background: 'counted', group: {} },
  { background: 'not counted', group: { leavesGarbage: true } as const },
])('a measured write is counted, and then undone; background work is $background', async ({ group }) => {
  expect((await measure('SETRANGE new 50000 x', SMALL, group)).bytes).toBeGreaterThan(50_000)
  // The key is missing again, so this reads none of those bytes.
  expect((await measure('GET new', SMALL, group)).bytes).toBeLessThan(100)
})

test.each(BOUNDED)('$title: the cost is $bound at most', async (group) => {
  expect(failuresIn(await verdictsOf(group, LARGE))).toEqual([])
})

test.each(BOUNDED.filter(({ bound }) => bound !== 'linear'))(
  '$title: the cost in a transaction is logarithmic at most',
  async (group) => {
    // The transaction's own change of a sorted set is logarithmic.
    expect(failuresIn(await verdictsOf({ ...group, bound: 'logarithmic' }, LARGE, inTransaction))).toEqual([])
  },
)

/** The errors of the limits that a request can reach: on its work, on sizes, and on the members it adds. */
const LIMIT_REACHED = /too much at once|more than|one request may add/

test.each(REFUSED)('$title: the cost is $bound until the request is refused', async (group) => {
  expect(failuresIn(await verdictsOf(group, MEDIUM))).toEqual([])
  const verdicts = await verdictsOf(group, LARGE)
  expect(verdicts.filter(([, failure]) => !LIMIT_REACHED.test(failure ?? ''))).toEqual([])
})

test.each(EXCEPTIONS)('$title: no case of this exception keeps its bound', async (group) => {
  expect((await verdictsOf(group, LARGE)).filter(([, failure]) => failure === null)).toEqual([])
})

/** The commands that the cases of a group are about: the last request of each case. */
const namesIn = (group: Group): string[] =>
  [...new Set(casesOf(group, LARGE).map((text) => requestsIn(text).at(-1)?.[0] ?? ''))].sort()

test('docs/using/REDIS-COMMANDS.md lists exactly the exceptions, and the commands that are refused', () => {
  const page = readFileSync(new URL('../../../../docs/using/REDIS-COMMANDS.md', import.meta.url), 'utf8')
  const section = /\n## Costs\n(.*?)\n## /s.exec(page)?.[1] ?? ''
  // A row has a group's title, its commands in backticks, and an explanation.
  const rows = [...section.matchAll(/^\| ([^|]+) \| (`[^|]*) \| [^|]+ \|$/gm)].map(
    ([, title, commands = '']) => [title, [...new Set(commands.match(/(?<=`)[A-Z_]+/g))].sort()],
  )
  expect(Object.fromEntries(rows)).toEqual(
    Object.fromEntries([...EXCEPTIONS, ...REFUSED].map((group) => [group.title, namesIn(group)])),
  )
})

/** The words of all requests in the cases, by command. */
function wordsByCommand(): Map<string, Set<string>> {
  const words = new Map<string, Set<string>>()
  for (const [name = '', ...rest] of GROUPS.flatMap((group) => casesOf(group, LARGE)).flatMap(requestsIn)) {
    const known = words.get(name.toLowerCase()) ?? new Set()
    for (const word of rest) known.add(word)
    words.set(name.toLowerCase(), known)
  }
  return words
}

test('every command that uses the store has a case', () => {
  expect([...wordsByCommand().keys(), ...WITHOUT_STORE].sort()).toEqual(
    [...REDIS_COMMANDS_BY_NAME.keys()].sort(),
  )
})

test('every option that Redis documents for a command on keys has a case', async () => {
  const redis = await startRealRedis({ cluster: false })
  onTestFinished(() => redis.stop())
  const wire = await RedisWire.open(redis.port)
  const missing: string[] = []
  const documented: string[] = []
  for (const [name, words] of wordsByCommand()) {
    if (name === 'cluster' || name === 'script') continue // not commands on keys
    const docsReply = await wire.ask('COMMAND', 'DOCS', name)
    // COMMAND DOCS gives the keyword of each option under the name `token`.
    for (const [, option = ''] of docsReply.matchAll(/\ntoken\r\n\$\d+\r\n(\w+)/g)) {
      documented.push(`${name} ${option}`)
      if (!words.has(option)) missing.push(`${name} ${option}`)
    }
  }
  wire.close()
  expect(documented).toContain('set NX') // the pattern above has found options
  expect(missing).toEqual([])
})
