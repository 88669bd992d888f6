/**
 * Generated commands and scripts get the same replies here and from redis-server, and leave the same keys.
 * `ROUNDS=20000 SEED=1000 npx vitest run test/server/redis/generated` makes a long run.
 */

import { afterAll, beforeAll, expect, test } from 'vitest'
import { REDIS_COMMANDS_BY_NAME } from '../../../../server/redis/registry.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'
import {
  encodeRequest,
  type RealRedis,
  RedisWire,
  replyEnd,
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

const plain = (request: readonly string[]): Step => ({ sent: [request], commands: [request] })

function randomStep(rng: Rng): Step {
  const kind = rng.below(10)
  if (kind < 5) return plain(randomRequest(rng, false))
  if (kind < 8) return plain(randomScript(rng))
  const commands = Array.from({ length: kind === 8 ? 1 : rng.between(2, 5) }, () => randomRequest(rng, true))
  if (kind === 8) return { sent: commands.map((command) => asScript(rng, command)), commands }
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
    const isList = sent.length > 1 && reply.startsWith('*')
    replies.push(...(isList ? elementsOf(reply) : commands.map(() => reply)))
  }
  return replies
}

function elementsOf(reply: string): string[] {
  const elements: string[] = []
  for (let at = reply.indexOf('\r\n') + 2; at < reply.length; at = replyEnd(reply, at))
    elements.push(reply.slice(at, replyEnd(reply, at)))
  return elements
}

/** These commands return members in no defined order. */
const UNORDERED = /^(KEYS|HGETALL|HKEYS|HVALS|.?SCAN|SMEMBERS|SPOP|.RAND.*|SINTER|SUNION|SDIFF)$/
/** These commands return times, which depend on when each server got the request. */
const TIMED = /^P?(TTL|EXPIRETIME)$/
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
 */
async function firstDifference(wires: readonly RedisWire[], seed: number): Promise<Answered | null> {
  const rng = new Rng(seed)
  await Promise.all(wires.map((wire) => wire.ask('HELLO', seed % 2 === 0 ? '2' : '3')))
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
  timeout: 60_000 + 1000 * ROUNDS,
}, async () => {
  const wires = await Promise.all([solo.listener.port, real.port].map((port) => RedisWire.open(port)))
  const unknown: string[] = []
  let known = 0
  for (let seed = FIRST_SEED; seed < FIRST_SEED + ROUNDS && !wires.some(({ closed }) => closed); seed++) {
    const found = await firstDifference(wires, seed)
    if (found === null) continue
    const request = found.request.map((word) => word.replace(/^.*\nreturn/s, 'return'))
    if (Object.values(DIFFERENCES).some((explains) => explains(found))) known++
    else unknown.push(`seed ${seed}: ${JSON.stringify([request.join(' '), found.ours, found.theirs])}`)
  }
  for (const wire of wires) wire.close()
  expect(unknown.join('\n')).toBe('')
  expect(known).toBeLessThanOrEqual(5 + ROUNDS / 3)
})

test('generated requests cause the same events, aborts and invalidations', {
  timeout: 60_000 + 1000 * ROUNDS,
}, async () => {
  const ports = [solo.listener.port, real.port]
  const wires = await Promise.all(ports.map((port) => RedisWire.open(port)))
  const observers = await Promise.all(ports.map((port) => SideEffectObserver.open(port)))
  /** Runs steps at both servers. @returns their replies and their side effects. */
  const run = (steps: readonly Step[], keys: readonly string[]) =>
    Promise.all(
      observers.map(async (observer, i) => {
        const replies: string[] = []
        const effects = await observer.observe(keys, async () =>
          replies.push(...(await repliesOf(wires[i] as RedisWire, steps))),
        )
        return { replies, effects: JSON.stringify(effects) }
      }),
    )
  const differences: string[] = []
  for (let seed = FIRST_SEED; seed < FIRST_SEED + ROUNDS / 10; seed++) {
    const rng = new Rng(seed)
    await run([['DEL', ...KEYS], ...firstRequests(rng)].map(plain), [])
    for (let i = 0; i < 4 * STEPS_PER_ROUND; i++) {
      const step = randomStep(rng)
      if (!step.commands.some(isWrite)) continue
      const [ours, theirs] = await run(
        [step],
        KEYS.filter((key) => step.commands.flat().includes(key)),
      )
      const answered = step.commands.map((request, at) => ({
        request,
        ours: ours?.replies[at] ?? '',
        theirs: theirs?.replies[at] ?? '',
      }))
      // The test above checks the replies. The data of the servers may differ from here on.
      if (!answered.every(areSame)) break
      if (answered.some(isFailedOverflow)) continue
      const shown = step.sent
        .map((words) =>
          words
            .map((word) => word.slice(-40))
            .slice(0, 12)
            .join(' '),
        )
        .join('; ')
      if (ours?.effects !== theirs?.effects)
        differences.push(`seed ${seed}: ${JSON.stringify(shown)}\n  ${ours?.effects}\n  ${theirs?.effects}`)
    }
  }
  for (const each of [...wires, ...observers]) each.close()
  expect(differences.join('\n')).toBe('')
})

test.each(['', 'OPTIN', 'OPTOUT', 'BCAST', 'NOLOOP', 'BCAST NOLOOP'])(
  'generated requests get their invalidations no later than from Redis: CLIENT TRACKING ON %s',
  { timeout: 60_000 + 1000 * ROUNDS },
  async (mode) => {
    const ports = [solo.listener.port, real.port]
    const faults: string[] = []
    let invalidationCount = 0
    for (let seed = FIRST_SEED; seed < FIRST_SEED + ROUNDS / 20; seed++) {
      const rng = new Rng(seed)
      const first = [['FLUSHALL'], ...firstRequests(rng)]
      const clients = await Promise.all(ports.map((port) => TrackingClient.open(port, mode, first)))
      const steps = Array.from({ length: 4 * STEPS_PER_ROUND }, () => randomStep(rng))
      const writes = steps.filter(({ commands }) => commands.some(isWrite))
      for (const step of [...writes, plain([rng.pick(['FLUSHALL', 'FLUSHDB'])])]) {
        // A transaction first reads all keys, so that its reply carries their older values.
        const sent = step.sent.flatMap((words) =>
          words[0] === 'MULTI' ? [words, ['EXISTS', ...KEYS]] : [words],
        )
        const read = sent.length > 1 && mode !== 'OPTIN' ? KEYS : []
        const watch = rng.chance(0.2) ? { key: rng.pick(KEYS), isChangedFirst: rng.chance(0.5) } : null
        const [ours, theirs] = await Promise.all(clients.map((client) => client.run(sent, watch)))
        // The first test checks the replies. If they differ, the request may have changed other keys.
        if (ours === undefined || ours.lastReply !== theirs?.lastReply) continue
        invalidationCount += theirs.invalidations.length
        const shown = JSON.stringify(sent.map((words) => words.slice(0, 12).map((word) => word.slice(-40))))
        for (const fault of [
          ...findLateInvalidations(ours, theirs),
          ...findEarlyInvalidations(ours, theirs, read),
        ])
          faults.push(`seed ${seed}: ${fault}: ${shown}`)
      }
      for (const client of clients) client.close()
    }
    expect(faults.join('\n')).toBe('')
    expect(invalidationCount).toBeGreaterThan(0)
  },
)

/** Such a BITFIELD may lengthen its string. Redis then tells nobody of the change, and we do. */
const isFailedOverflow = ({ request }: Answered): boolean =>
  request[0] === 'BITFIELD' && request[3] === 'FAIL'

const isWrite = ([name = '']: readonly string[]): boolean =>
  REDIS_COMMANDS_BY_NAME.get(name.toLowerCase())?.flags.includes('write') === true

test('generated requests on large sorted sets get the same replies as from Redis', {
  timeout: 60_000 + 1000 * ROUNDS,
}, async () => {
  const wires = await Promise.all([solo.listener.port, real.port].map((port) => RedisWire.open(port)))
  for (let seed = FIRST_SEED; seed < FIRST_SEED + ROUNDS / 25; seed++)
    for (const request of [['FLUSHALL'], ...largeSortedSetRequests(new Rng(seed))]) {
      const [ours = '', theirs = ''] = await Promise.all(wires.map((wire) => wire.ask(...request)))
      const shown = [request.join(' '), ours, theirs].map((text) => JSON.stringify(text.slice(0, 200)))
      expect(areSame({ request, ours, theirs }), `seed ${seed}: ${shown}`).toBe(true)
    }
  for (const wire of wires) wire.close()
})

test('each command is generated, or has a reason why not', () => {
  const others = Object.values(NOT_GENERATED).flatMap((names) => names.split(/\s+/))
  expect([...GENERATED, ...others].sort()).toEqual([...REDIS_COMMANDS_BY_NAME.keys()].sort())
})
