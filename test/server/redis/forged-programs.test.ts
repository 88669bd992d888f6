/**
 * A program is an encoded batch of Redis commands. A client of our own protocol encodes programs itself, so
 * the server must cope with programs that contain any bytes.
 */

import { expect, test } from 'vitest'
import { asKey, asMillis, asSeq } from '../../../protocol/ids.ts'
import {
  decodeProgramAnswer,
  encodeProgram,
  type RedisCommandArguments,
  type WatchedKeyVersions,
} from '../../../protocol/programs.ts'
import { REDIS_LISTENER_LIMITS } from '../../../server/redis/listener/settings.ts'
import { RespRequestArguments } from '../../../server/redis/resp/request-reader.ts'
import { runProgram } from '../../support/program-host.ts'

const DECLARED_KEY = asKey('own')
const EMPTY_STORE = { newest: () => null, newestFrom: () => [], seq: asSeq(1), wallMs: asMillis(1) }

function refusalOf(request: RedisCommandArguments, watched: WatchedKeyVersions = new Map()): string | null {
  const call = encodeProgram([request], { keys: [DECLARED_KEY], protocol: 2, watched })
  const answer = decodeProgramAnswer(runProgram(call, EMPTY_STORE).reply)
  return answer.type === 'refused' ? Buffer.from(answer.reason).toString() : null
}

test('a program cannot watch a key that it does not name, because no grant was checked for that key', () => {
  const get = RespRequestArguments.of(['GET', DECLARED_KEY])
  expect(refusalOf(get, new Map([[DECLARED_KEY, null]]))).toBeNull()
  expect(refusalOf(get, new Map([[asKey('other'), null]]))).toContain('only use the keys that it names')
})

test('the arguments of a request cannot be longer than the request', () => {
  const repeated = RespRequestArguments.of(['MGET', DECLARED_KEY])
  repeated.add(4, 7) // a third argument, which reuses the bytes of the key
  expect(refusalOf(repeated)).toContain('begins inside another one')
  const prefixed = RespRequestArguments.of(['GET', DECLARED_KEY])
  prefixed.databasePrefix = 'a'.repeat(100)
  expect(refusalOf(prefixed)).toContain('no such database')
})

test('an undeclared key needs a grant of both the sender and the user on whose behalf the program runs', () => {
  const script = RespRequestArguments.of(['EVAL', "return redis.call('GET', '{own}x')", '1', DECLARED_KEY])
  const state = { ...EMPTY_STORE, undeclared: { isOnlyChain: true, use: () => {}, useAll: () => {} } }
  const over = (prefix: string) => [{ role: 'write', prefix: asKey(prefix) }] as const
  const replyTo = (sender: string | null, user: string) => {
    const call = encodeProgram([script], {
      keys: [DECLARED_KEY],
      protocol: 2,
      watched: new Map(),
      grants: over(user),
    })
    const received = sender === null ? call : { senderGrants: over(sender), ...call }
    return Buffer.from(runProgram(received, state).reply.subarray(1)).toString()
  }
  expect(replyTo('', '')).toBe('$-1\r\n')
  expect(replyTo(DECLARED_KEY, '')).toContain("can't access")
  expect(replyTo('', DECLARED_KEY)).toContain("can't access")
  expect(replyTo(null, '')).toContain('not among its KEYS')
})

test('a program that is larger than any transaction is refused before it is decoded', () => {
  const refusalOfAll = (requests: readonly RedisCommandArguments[]) => {
    const call = encodeProgram(requests, { keys: [], protocol: 2, watched: new Map() })
    return Buffer.from(runProgram(call, EMPTY_STORE).reply).toString()
  }
  expect(
    refusalOfAll(Array(REDIS_LISTENER_LIMITS.queuedMax + 1).fill(RespRequestArguments.of(['PING']))),
  ).toContain('more than 32768 requests')
  const long = RespRequestArguments.of(['PING'])
  while (long.count < 2 * REDIS_LISTENER_LIMITS.argumentsMax) long.add(4, 4) // an empty argument
  expect(refusalOfAll([long])).toMatch(/more than \d+ items/)
})
