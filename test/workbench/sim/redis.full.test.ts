/**
 * Tests the Redis listener in the simulator. The mutants of workbench/sim/broken/redis-rules.ts test the
 * simulator's other checks of that listener.
 */
import { describe, expect, test } from 'vitest'
import { REDIS_COMMANDS_BY_NAME } from '../../../server/redis/registry.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { checkKeyGroupHistory } from '../../../workbench/sim/redis/check-group.ts'
import { RedisKeyGroupPool } from '../../../workbench/sim/redis/key-groups.ts'
import { RedisReferenceModel } from '../../../workbench/sim/redis/model.ts'
import type { RedisOperation } from '../../../workbench/sim/redis/operation.ts'
import { isErrorReply, type RespReply } from '../../../workbench/sim/redis/resp.ts'
import {
  ANY_KEY_TYPE_COMMAND_TEMPLATES,
  CLUSTER_ONLY_COMMAND_TEMPLATES,
  COMMAND_TEMPLATES_BY_KEY_TYPE,
  FREQUENT_COMMAND_TEMPLATES,
  KEYLESS_COMMAND_TEMPLATES,
  PROXY_ONLY_COMMAND_TEMPLATES,
  UNSUPPORTED_COMMAND_TEMPLATES,
} from '../../../workbench/sim/redis/templates.ts'
import { simulate } from '../../../workbench/sim/simulate.ts'
import { programServices } from '../../support/program-host.ts'

const SHORT_RUN = { redis: true, faultSeconds: 3, servers: 3, faults: ['slot-moves', 'crash'] } as const

/**
 * The Redis commands that are hard-coded in the simulated clients, listed by source file. All other commands
 * are generated from templates.
 */
const HARD_CODED_COMMANDS = {
  'key-client.ts': 'hello select multi exec discard watch quit reset',
  'scan-client.ts': 'scan keys dbsize flushdb flushall',
  'subscriber.ts': 'subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe',
}

test('the simulated clients can generate every registered Redis command', () => {
  const templates = [
    ...Object.values(COMMAND_TEMPLATES_BY_KEY_TYPE),
    FREQUENT_COMMAND_TEMPLATES,
    ANY_KEY_TYPE_COMMAND_TEMPLATES,
    KEYLESS_COMMAND_TEMPLATES,
    CLUSTER_ONLY_COMMAND_TEMPLATES,
    PROXY_ONLY_COMMAND_TEMPLATES,
    UNSUPPORTED_COMMAND_TEMPLATES,
  ].flat()
  const generated = [
    ...templates.map((each) => each.split(' ')[0]),
    ...Object.values(HARD_CODED_COMMANDS).join(' ').split(' '),
  ]
  expect(new Set(generated)).toEqual(new Set(REDIS_COMMANDS_BY_NAME.keys()))
})

test('every template for keys makes a command that the model accepts as well-formed', () => {
  const model = new RedisReferenceModel(programServices.environment)
  const rng = new Rng(1)
  const groups = new RedisKeyGroupPool(rng, model.dumpOf('restored'))
  /** Only the starts of errors are compared. */
  const startOf = (error: string) => error.slice(0, 16)
  const errorStarts = new Set<string>()
  const templates = [
    ...Object.values(COMMAND_TEMPLATES_BY_KEY_TYPE),
    FREQUENT_COMMAND_TEMPLATES,
    ANY_KEY_TYPE_COMMAND_TEMPLATES,
  ].flat()
  // A template has random choices, so draw several commands from each.
  for (const template of templates)
    for (let i = 0; i < 5; i++) {
      const commands = [groups.draw(rng, template, { database: 0, tags: ['{t}'] })]
      const { replies } = model.run(
        { commands, databasePrefix: '', protocol: 2 },
        { newest: () => null, newestFrom: () => [] },
      )
      for (const reply of replies.filter(isErrorReply)) errorStarts.add(startOf(reply))
    }
  // These two errors depend on what the keys hold. Neither means a malformed command.
  expect(errorStarts).toEqual(new Set(['-ERR no such key', '-WRONGTYPE Operation'].map(startOf)))
})

test('a run with Redis clients gives the same result again after a different run', async () => {
  const first = await simulate({ seed: 1, ...SHORT_RUN })
  await simulate({ seed: 2, ...SHORT_RUN })
  const again = await simulate({ seed: 1, ...SHORT_RUN })
  expect(first.failure).toBe(null)
  expect(first.redis?.operations.ok).toBeGreaterThan(50)
  expect(again.traceHash).toEqual(first.traceHash)
  expect(again.redis).toEqual(first.redis)
})

test('a run with Redis clients is refused under Raft, for which their checks do not apply', async () => {
  await expect(simulate({ seed: 1, redis: true, replication: 'raft' })).rejects.toThrow('protocol craq')
})

describe('the check of a group of keys', () => {
  const model = new RedisReferenceModel(programServices.environment)
  const groups = new RedisKeyGroupPool(new Rng(1), '')
  // These objects stand for two connections.
  const [alice, bob] = [{}, {}]
  const TTL_MS = 100
  // Replies, in the notation of the simulator.
  const OK = '+OK'
  const NIL = '_'
  const integer = (value: number) => `:${value}`
  const text = (value: string) => `$${value}`

  interface Call {
    readonly by: object
    /** The times of the call and of its reply. */
    readonly duringMs: readonly [number, number]
    /** The command. `$a` and `$s` stand for keys, and `$ms` for `TTL_MS`. */
    readonly template: string
    /** Null if no reply ever came. */
    readonly reply: RespReply | null
  }

  const outcomeOf = (...calls: Call[]) => {
    const history = calls.map(({ by, duringMs: [fromMs, toMs], template, reply }): RedisOperation => {
      const command = groups.draw(new Rng(1), template, { database: 0, tags: ['{t}'] })
      const timesToLive = command.timesToLive.map(({ codeMs }) => ({ codeMs, ms: TTL_MS }))
      return {
        client: 'client',
        commands: [{ ...command, timesToLive }],
        databasePrefix: '',
        protocol: 2,
        connection: by,
        callUs: fromMs * 1000,
        returnUs: reply === null ? Number.POSITIVE_INFINITY : toMs * 1000,
        outcome: reply === null ? 'open' : 'done',
        replies: reply === null ? [] : [reply],
      }
    })
    return checkKeyGroupHistory(model, history, /* clockErrorUs */ 0).outcome
  }

  test('refuses a stale read of a collection, and accepts it while the write is under way', () => {
    const push: Call = { by: alice, duringMs: [0, 10], template: 'rpush $a x', reply: integer(1) }
    const emptyRead = { by: bob, template: 'lrange $a 0 -1', reply: [] }
    expect(outcomeOf(push, { ...emptyRead, duringMs: [5, 20] })).toBe('linearizable')
    expect(outcomeOf(push, { ...emptyRead, duringMs: [15, 20] })).toBe('not-linearizable')
  })

  test('lets writes overtake each other only between connections, or with an unknown outcome', () => {
    const first: Call = { by: alice, duringMs: [0, 10], template: 'set $s 1', reply: OK }
    const second: Call = { by: alice, duringMs: [1, 10], template: 'set $s 2', reply: OK }
    // This read shows that the second write has overtaken the first.
    const read: Call = { by: bob, duringMs: [20, 30], template: 'get $s', reply: text('1') }
    expect(outcomeOf(first, second, read)).toBe('not-linearizable')
    expect(outcomeOf({ ...first, by: bob }, second, read)).toBe('linearizable')
    expect(outcomeOf({ ...first, reply: null }, second, read)).toBe('linearizable')
  })

  test('lets a key expire at its time, and never come back', () => {
    // The write takes effect between 0 and 10 ms, so its key expires between 100 and 110 ms.
    const set: Call = { by: alice, duringMs: [0, 10], template: 'set $s x PX $ms', reply: OK }
    const readAt = (ms: number) => ({ by: bob, duringMs: [ms, ms + 1], template: 'get $s' }) as const
    const presentAt = (ms: number): Call => ({ ...readAt(ms), reply: text('x') })
    const absentAt = (ms: number): Call => ({ ...readAt(ms), reply: NIL })
    expect(outcomeOf(set, presentAt(105), absentAt(107))).toBe('linearizable')
    expect(outcomeOf(set, absentAt(50))).toBe('not-linearizable')
    expect(outcomeOf(set, presentAt(120))).toBe('not-linearizable')
    expect(outcomeOf(set, absentAt(103), presentAt(107))).toBe('not-linearizable')
  })
})
