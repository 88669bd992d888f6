/**
 * Generated commands and scripts get the same replies here and from redis-server, and leave the same keys.
 * `ROUNDS=20000 SEED=1000 npx vitest run test/server/redis/generated` makes a long run.
 */

import { afterAll, beforeAll, expect, test } from 'vitest'
import { REDIS_COMMANDS_BY_NAME } from '../../../../server/redis/registry.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'
import {
  elementsOf,
  encodeRequest,
  type RealRedis,
  RedisWire,
  startRealRedis,
} from '../../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../../support/solo-server.ts'
import { type Answered, DIFFERENCES, NOT_GENERATED } from './differences.ts'
import { firstRequests, GENERATED, KEYS, randomRequest } from './forms.ts'
import { findEarlyInvalidations, findLateInvalidations, TrackingClient } from './invalidation-order.ts'
import { largeSortedSetRequests } from './large-sorted-sets.ts'
import { asScript, randomScript } from './scripts.ts'
import { SideEffectObserver } from './side-effects.ts'

const ROUNDS = Number(process.env['ROUNDS'] ?? 100)
const FIRST_SEED = Number(process.env['SEED'] ?? 1)
const STEPS_PER_ROUND = 40
/** A round that uses only the writes among its steps draws more of them. */
const STEPS_PER_WRITE_ROUND = 4 * STEPS_PER_ROUND
const TIMEOUT_MS = 60_000 + 1000 * ROUNDS
/** A known difference (see differences.ts) hides the rest of its round, so most rounds must have none. */
const KNOWN_DIFFERENCES_MAX = 5 + ROUNDS / 3

/** Returns the seeds of this many rounds. Each round has one seed. */
const seeds = (count: number) => Array.from({ length: Math.ceil(count) }, (_, i) => FIRST_SEED + i)

let real: RealRedis
let solo: SoloServer

beforeAll(async () => {
  real = await startRealRedis({ cluster: false })
  solo = await startSoloServer({ proxies: true })
})

afterAll(async () => {
  await real?.stop()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

/**
 * One step of a round. `sent` has the requests as they are sent, such as MULTI, some commands and EXEC.
 * `commands` has the commands whose results are in the last reply.
 */
interface Step {
  readonly sent: readonly (readonly string[])[]
  readonly commands: readonly (readonly string[])[]
}

/** Returns the step that sends one request outside a transaction. */
const plain = (request: readonly string[]): Step => ({ sent: [request], commands: [request] })

function randomStep(rng: Rng): Step {
  // Of 10 steps, 5 are commands, 3 are scripts, 1 is a command inside a script, and 1 is a transaction.
  const kind = rng.below(10)
  if (kind < 5) return plain(randomRequest(rng, { isNested: false }))
  if (kind < 8) return plain(randomScript(rng))
  if (kind < 9) {
    const command = randomRequest(rng, { isNested: true })
    return { sent: [asScript(rng, command)], commands: [command] }
  }
  const commands = Array.from({ length: rng.between(2, 5) }, () => randomRequest(rng, { isNested: true }))
  return { sent: [['UNWATCH'], ['MULTI'], ...commands, ['EXEC']], commands }
}

/** Requests that read all stored data. A command that does not match the key's type gets an error. */
const FINAL_STATE = [
  ['KEYS', '*'],
  ...KEYS.flatMap((key) => [
    ...['GET', 'HGETALL', 'SMEMBERS', 'PEXPIRETIME'].map((name) => [name, key]),
    ['LRANGE', key, '0', '-1'],
    ['ZRANGE', key, '0', '-1', 'WITHSCORES'],
  ]),
].map(plain)

/** Sends all steps as one pipeline. @returns one reply for each of their commands. */
async function repliesOf(wire: RedisWire, steps: readonly Step[]): Promise<string[]> {
  wire.send(Buffer.concat(steps.flatMap(({ sent }) => sent.map(encodeRequest))))
  const replies: string[] = []
  for (const { sent, commands } of steps) {
    let reply = ''
    for (const _ of sent) reply = await wire.reply()
    // If a transaction is refused as a whole, its error counts as the reply to each of its commands.
    const isExecArray = sent.length > 1 && reply.startsWith('*')
    replies.push(...(isExecArray ? elementsOf(reply) : commands.map(() => reply)))
  }
  return replies
}

/** These commands return members in no defined order. */
const UNORDERED = /^(KEYS|HGETALL|HKEYS|HVALS|.?SCAN|SMEMBERS|SPOP|.RAND.*|SINTER|SUNION|SDIFF)$/
/** These commands return times, which depend on when each server got the request. */
const TIMED = /^P?(TTL|EXPIRETIME)$/
/** Two such times count as equal if they differ by at most this much. */
const SLACK_MS = 100_000

function areSame({ request: [name = ''], ours, theirs }: Answered): boolean {
  const sorted = (reply: string) => reply.split('\r\n').sort().join()
  if (UNORDERED.test(name)) return sorted(ours) === sorted(theirs)
  const [our = 0, their = 0] = [ours, theirs].map((reply) => Number(reply.slice(1)))
  if (TIMED.test(name) && our > 0 && their > 0)
    return Math.abs(our - their) <= (name.startsWith('P') ? SLACK_MS : SLACK_MS / 1000)
  return ours === theirs
}

/**
 * Sends the requests of one seed to both servers, and returns the first pair of replies that differ. Later
 * differences are ignored, because the servers' data may differ from then on.
 *
 * @param wires - a connection to our server, and one to Redis.
 */
async function firstDifference(wires: readonly RedisWire[], seed: number): Promise<Answered | null> {
  const rng = new Rng(seed)
  const respVersion = seed % 2 === 0 ? '2' : '3'
  await Promise.all(wires.map((wire) => wire.ask('HELLO', respVersion)))
  const steps = [
    ...[['FLUSHALL'], ['CLIENT', 'SETNAME', ''], ...firstRequests(rng)].map(plain),
    ...Array.from({ length: STEPS_PER_ROUND }, () => randomStep(rng)),
    ...FINAL_STATE,
  ]
  const [ours = [], theirs = []] = await Promise.all(wires.map((wire) => repliesOf(wire, steps)))
  const all = steps
    .flatMap(({ commands }) => commands)
    .map((request, i) => ({ request, ours: ours[i] ?? '', theirs: theirs[i] ?? '' }))
  return all.find((answered) => !areSame(answered)) ?? null
}

test(`${ROUNDS} rounds of generated requests get the same replies as from Redis`, {
  timeout: TIMEOUT_MS,
}, async () => {
  const wires = await Promise.all([solo.listener.port, real.port].map((port) => RedisWire.open(port)))
  const unexplained: string[] = []
  let knownCount = 0
  for (const seed of seeds(ROUNDS)) {
    if (wires.some(({ closed }) => closed)) {
      unexplained.push(`a server has closed its connection before seed ${seed}`)
      break
    }
    const found = await firstDifference(wires, seed)
    if (found === null) continue
    // Show a script from its last return statement on.
    const request = found.request.map((word) => word.replace(/^.*\nreturn/s, 'return'))
    if (Object.values(DIFFERENCES).some((explains) => explains(found))) knownCount++
    else unexplained.push(`seed ${seed}: ${JSON.stringify({ ...found, request: request.join(' ') })}`)
  }
  for (const wire of wires) wire.close()
  expect(unexplained.join('\n')).toBe('')
  expect(knownCount).toBeLessThanOrEqual(KNOWN_DIFFERENCES_MAX)
})

/** A BITFIELD with OVERFLOW FAIL may fail and still lengthen its string. Only we report that change. */
const hasOverflowFail = ({ request: [name, , , overflowMode] }: Answered): boolean =>
  name === 'BITFIELD' && overflowMode === 'FAIL'

const isWrite = ([name = '']: readonly string[]): boolean =>
  REDIS_COMMANDS_BY_NAME.get(name.toLowerCase())?.flags.includes('write') === true

/** Shortens requests for a failure message. */
const abbreviate = (requests: Step['sent']): string =>
  JSON.stringify(requests.map((words) => words.slice(0, 12).map((word) => word.slice(-40))))

interface ObservedServer {
  readonly wire: RedisWire
  readonly observer: SideEffectObserver
}

/** Runs steps at each server. @returns their replies, and their side effects on these keys. */
function runObserved(servers: readonly ObservedServer[], steps: readonly Step[], keys: readonly string[]) {
  return Promise.all(
    servers.map(async ({ wire, observer }) => {
      const replies: string[] = []
      const effects = await observer.observe(keys, async () =>
        replies.push(...(await repliesOf(wire, steps))),
      )
      return { replies, effects: JSON.stringify(effects) }
    }),
  )
}

/**
 * Runs the writes of one seed at both servers. @returns the side effects that differ, and how many were
 * compared.
 */
async function compareSideEffects(servers: readonly ObservedServer[], seed: number) {
  const rng = new Rng(seed)
  await runObserved(servers, [['DEL', ...KEYS], ...firstRequests(rng)].map(plain), [])

  const differences: string[] = []
  let comparedCount = 0
  for (let i = 0; i < STEPS_PER_WRITE_ROUND; i++) {
    const step = randomStep(rng)
    if (!step.commands.some(isWrite)) continue
    const usedKeys = KEYS.filter((key) => step.commands.flat().includes(key))
    const [ours, theirs] = await runObserved(servers, [step], usedKeys)
    const answered = step.commands.map((request, at) => ({
      request,
      ours: ours?.replies[at] ?? '',
      theirs: theirs?.replies[at] ?? '',
    }))
    // The first test checks the replies. The data of the servers may differ from here on.
    if (!answered.every(areSame)) break
    if (answered.some(hasOverflowFail)) continue
    comparedCount++
    if (ours?.effects !== theirs?.effects)
      differences.push(`seed ${seed}: ${abbreviate(step.sent)}\n  ${ours?.effects}\n  ${theirs?.effects}`)
  }
  return { differences, comparedCount }
}

test('generated requests cause the same events, aborts and invalidations as in Redis', {
  timeout: TIMEOUT_MS,
}, async () => {
  const servers = await Promise.all(
    [solo.listener.port, real.port].map(async (port) => ({
      wire: await RedisWire.open(port),
      observer: await SideEffectObserver.open(port),
    })),
  )

  const rounds = []
  for (const seed of seeds(ROUNDS / 10)) rounds.push(await compareSideEffects(servers, seed))

  for (const { wire, observer } of servers) {
    wire.close()
    observer.close()
  }
  expect(rounds.flatMap(({ differences }) => differences).join('\n')).toBe('')
  expect(rounds.some(({ comparedCount }) => comparedCount > 0)).toBe(true)
})

/**
 * Runs the writes of one seed at both servers.
 * @param mode - the options of CLIENT TRACKING ON.
 * @returns our misplaced invalidations, and how many invalidations Redis has sent.
 */
async function compareInvalidations(mode: string, seed: number) {
  const ports = [solo.listener.port, real.port]
  const rng = new Rng(seed)
  const first = [['FLUSHALL'], ...firstRequests(rng)]
  const clients = await Promise.all(ports.map((port) => TrackingClient.open(port, mode, first)))
  const steps = Array.from({ length: STEPS_PER_WRITE_ROUND }, () => randomStep(rng))
  const writes = steps.filter(({ commands }) => commands.some(isWrite))

  const misplaced: string[] = []
  let invalidationCount = 0
  for (const step of [...writes, plain([rng.pick(['FLUSHALL', 'FLUSHDB'])])]) {
    // A transaction first reads all keys, so that its reply carries their older values.
    const sent = step.sent.flatMap((words) => (words[0] === 'MULTI' ? [words, ['EXISTS', ...KEYS]] : [words]))
    // With OPTIN, the client caches nothing from that read, because no CLIENT CACHING YES precedes it.
    const isTransaction = sent.length > 1
    const readKeys = isTransaction && mode !== 'OPTIN' ? KEYS : []
    // Sometimes the client first watches a key that another client deletes, before or after the WATCH.
    const watch = rng.chance(0.2) ? { key: rng.pick(KEYS), isChangedFirst: rng.chance(0.5) } : null
    const [ours, theirs] = await Promise.all(clients.map((client) => client.run(sent, watch)))
    // The first test checks the replies. If they differ, the request may have changed other keys.
    if (ours === undefined || ours.lastReply !== theirs?.lastReply) continue
    invalidationCount += theirs.invalidations.length
    const problems = [
      ...findLateInvalidations(ours, theirs),
      ...findEarlyInvalidations(ours, theirs, readKeys),
    ]
    misplaced.push(...problems.map((problem) => `seed ${seed}: ${problem}: ${abbreviate(sent)}`))
  }

  for (const client of clients) client.close()
  return { misplaced, invalidationCount }
}

test.each(['', 'OPTIN', 'OPTOUT', 'BCAST', 'NOLOOP', 'BCAST NOLOOP'])(
  'generated requests get no invalidation too early or too late, compared with Redis: CLIENT TRACKING ON %s',
  { timeout: TIMEOUT_MS },
  async (mode) => {
    const rounds = []
    for (const seed of seeds(ROUNDS / 20)) rounds.push(await compareInvalidations(mode, seed))

    expect(rounds.flatMap(({ misplaced }) => misplaced).join('\n')).toBe('')
    expect(rounds.some(({ invalidationCount }) => invalidationCount > 0)).toBe(true)
  },
)

test('generated requests on large sorted sets get the same replies as from Redis', {
  timeout: TIMEOUT_MS,
}, async () => {
  const wires = await Promise.all([solo.listener.port, real.port].map((port) => RedisWire.open(port)))
  for (const seed of seeds(ROUNDS / 25))
    for (const request of [['FLUSHALL'], ...largeSortedSetRequests(new Rng(seed))]) {
      const [ours = '', theirs = ''] = await Promise.all(wires.map((wire) => wire.ask(...request)))
      const shown = [request.join(' '), ours, theirs].map((text) => JSON.stringify(text.slice(0, 200)))
      expect(areSame({ request, ours, theirs }), `seed ${seed}: ${shown}`).toBe(true)
    }
  for (const wire of wires) wire.close()
})

test('each command is either generated, or listed with the reason why it is not', () => {
  const others = Object.values(NOT_GENERATED).flatMap((names) => names.split(/\s+/))
  expect([...GENERATED, ...others].sort()).toEqual([...REDIS_COMMANDS_BY_NAME.keys()].sort())
})
