/**
 * A program is an encoded batch of Redis commands. A client of our own protocol encodes programs itself, so
 * the server must cope with programs that contain any bytes.
 */

import { describe, expect, test } from 'vitest'
import { asKey, asMillis, asVersion } from '../../../protocol/ids.ts'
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
/** The hash tag puts this key into the slot of `DECLARED_KEY`. */
const UNDECLARED_KEY = '{own}x'
const EMPTY_STORE = { newest: () => null, newestFrom: () => [], version: asVersion(1), wallMs: asMillis(1) }

/** Runs a program that declares only `DECLARED_KEY`. @returns why it was refused, or null if it has run. */
function refusalOf(
  requests: readonly RedisCommandArguments[],
  watched: WatchedKeyVersions = new Map(),
): string | null {
  const call = encodeProgram(requests, { keys: [DECLARED_KEY], protocol: 2, watched })
  const answer = decodeProgramAnswer(runProgram(call, EMPTY_STORE).reply)
  return answer.type === 'refused' ? Buffer.from(answer.reason).toString() : null
}

test('a program cannot watch an undeclared key, because no grant was checked for that key', () => {
  const get = RespRequestArguments.of(['GET', DECLARED_KEY])
  const watching = (key: string): WatchedKeyVersions => new Map([[asKey(key), null]])
  expect(refusalOf([get], watching(DECLARED_KEY))).toBeNull()
  expect(refusalOf([get], watching('other'))).toContain('only use the keys that it names')
})

test('the arguments of a request cannot overlap', () => {
  const request = RespRequestArguments.of(['MGET', DECLARED_KEY])
  // Add a third argument, whose start and end offsets are those of the key.
  const keyStart = 'MGET'.length
  request.add(keyStart, keyStart + DECLARED_KEY.length)
  expect(refusalOf([request])).toContain('begins inside another one')
})

test('a request is refused if its key prefix belongs to no database', () => {
  const request = RespRequestArguments.of(['GET', DECLARED_KEY])
  request.databasePrefix = 'a'.repeat(100)
  expect(refusalOf([request])).toContain('no such database')
})

describe('a script that reads an undeclared key', () => {
  const writeGrantFor = (prefix: string) => [{ role: 'write', prefix: asKey(prefix) }] as const
  const ALL_KEYS = writeGrantFor('')
  const ONLY_DECLARED_KEY = writeGrantFor(DECLARED_KEY)
  type Grants = typeof ALL_KEYS

  /** The `sender` is the client that has sent the program, which runs on behalf of the `user`. */
  function replyWithGrants({ sender, user }: { sender?: Grants; user: Grants }): string {
    const source = `return redis.call('GET', '${UNDECLARED_KEY}')`
    const script = RespRequestArguments.of(['EVAL', source, '1', DECLARED_KEY])
    // This store allows undeclared keys, so only the grants decide.
    const state = { ...EMPTY_STORE, undeclared: { isOnlyChain: true, use: () => {}, useAll: () => {} } }
    const call = encodeProgram([script], {
      keys: [DECLARED_KEY],
      protocol: 2,
      watched: new Map(),
      grants: user,
    })
    const received = sender === undefined ? call : { senderGrants: sender, ...call }
    // The first byte is the type of the answer.
    return Buffer.from(runProgram(received, state).reply.subarray(1)).toString()
  }

  test('runs if both the sender and the user have a grant for that key', () => {
    expect(replyWithGrants({ sender: ALL_KEYS, user: ALL_KEYS })).toBe('$-1\r\n') // the key is missing
  })

  test('fails if the sender or the user lacks that grant', () => {
    expect(replyWithGrants({ sender: ONLY_DECLARED_KEY, user: ALL_KEYS })).toContain("can't access")
    expect(replyWithGrants({ sender: ALL_KEYS, user: ONLY_DECLARED_KEY })).toContain("can't access")
  })

  test('fails if the grants of the sender are unknown', () => {
    expect(replyWithGrants({ user: ALL_KEYS })).toContain('not among its KEYS')
  })
})

test('a program with more requests than a transaction may have is refused', () => {
  const { queuedMax } = REDIS_LISTENER_LIMITS
  const requests = Array(queuedMax + 1).fill(RespRequestArguments.of(['PING']))
  expect(refusalOf(requests)).toContain(`more than ${queuedMax} requests`)
})

test('a program with more arguments than a transaction may have is refused', () => {
  const request = RespRequestArguments.of(['PING'])
  const end = 'PING'.length
  while (request.count < 2 * REDIS_LISTENER_LIMITS.argumentsMax) request.add(end, end) // an empty argument
  expect(refusalOf([request])).toMatch(/more than \d+ items/)
})
