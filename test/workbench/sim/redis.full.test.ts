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
  const errors = new Set<RespReply>()
  for (const template of [
    ...Object.values(COMMAND_TEMPLATES_BY_KEY_TYPE),
    FREQUENT_COMMAND_TEMPLATES,
    ANY_KEY_TYPE_COMMAND_TEMPLATES,
  ].flat())
    for (let i = 0; i < 5; i++) {
      const commands = [groups.draw(rng, template, { database: 0, tags: ['{t}'] })]
      const { replies } = model.run(
        { commands, databasePrefix: '', protocol: 2 },
        { newest: () => null, newestFrom: () => [] },
      )
      for (const reply of replies.filter(isErrorReply)) errors.add(reply.slice(0, 16))
    }
  // Only the first 16 characters of an error are compared. Neither of these two means a malformed command.
  expect(errors).toEqual(new Set(['-ERR no such key', '-WRONGTYPE Opera']))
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
  await expect(simulate({ seed: 1, redis: true, replication: 'raft' })).rejects.toThrow('replication craq')
})

describe('the check of a group of keys', () => {
  const model = new RedisReferenceModel(programServices.environment)
  const groups = new RedisKeyGroupPool(new Rng(1), '')
  // These objects stand for two connections.
  const [one, other] = [{}, {}]
  /**
   * One operation. In a template, `$a` and `$s` are keys, and `$ms` is a time to live of 100 ms. A reply
   * begins with its RESP type: `:1` is a number, `$x` the string "x", and `_` is nil. With null, no reply
   * came.
   */
  type Row = readonly [
    connection: object,
    fromMs: number,
    toMs: number,
    template: string,
    reply: RespReply | null,
  ]

  const outcomeOf = (...rows: Row[]) => {
    const history = rows.map(([connection, fromMs, toMs, template, reply]): RedisOperation => {
      const command = groups.draw(new Rng(1), template, { database: 0, tags: ['{t}'] })
      const timesToLive = command.timesToLive.map(({ codeMs }) => ({ codeMs, ms: 100 }))
      return {
        client: 'client',
        commands: [{ ...command, timesToLive }],
        databasePrefix: '',
        protocol: 2,
        connection,
        callUs: fromMs * 1000,
        returnUs: reply === null ? Number.POSITIVE_INFINITY : toMs * 1000,
        outcome: reply === null ? 'open' : 'done',
        replies: reply === null ? [] : [reply],
      }
    })
    return checkKeyGroupHistory(model, history, 0).outcome
  }

  test('refuses a stale read of a collection, and accepts it while the write is under way', () => {
    const push: Row = [one, 0, 10, 'rpush $a x', ':1']
    expect(outcomeOf(push, [other, 5, 20, 'lrange $a 0 -1', []])).toBe('linearizable')
    expect(outcomeOf(push, [other, 15, 20, 'lrange $a 0 -1', []])).toBe('not-linearizable')
  })

  test('lets writes overtake each other only between connections, or with an unknown outcome', () => {
    const second: Row = [one, 1, 10, 'set $s 2', '+OK']
    const read: Row = [other, 20, 30, 'get $s', '$1']
    expect(outcomeOf([one, 0, 10, 'set $s 1', '+OK'], second, read)).toBe('not-linearizable')
    expect(outcomeOf([other, 0, 10, 'set $s 1', '+OK'], second, read)).toBe('linearizable')
    expect(outcomeOf([one, 0, 10, 'set $s 1', null], second, read)).toBe('linearizable')
  })

  test('lets a key expire at its time, and never come back', () => {
    const set: Row = [one, 0, 10, 'set $s x PX $ms', '+OK']
    const read = (atMs: number, reply: RespReply): Row => [other, atMs, atMs + 1, 'get $s', reply]
    expect(outcomeOf(set, read(105, '$x'), read(107, '_'))).toBe('linearizable')
    expect(outcomeOf(set, read(50, '_'))).toBe('not-linearizable')
    expect(outcomeOf(set, read(120, '$x'))).toBe('not-linearizable')
    expect(outcomeOf(set, read(103, '_'), read(107, '$x'))).toBe('not-linearizable')
  })
})
