/**
 * A *fault* is an unexpected exception in the server's own code. A fault in a command or script must fail
 * only that one request, and is reported in `solo.bugs`. Errors of the store and violated invariants are not
 * caught.
 */
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest'
import type { ProgramStoreView } from '../../../chain/extensions/programs/programs.ts'
import { asMillis, asVersion } from '../../../protocol/ids.ts'
import { InvariantViolation } from '../../../protocol/invariants.ts'
import { decodeProgramAnswer } from '../../../protocol/programs.ts'
import type { SessionCommand } from '../../../server/redis/connection/session.ts'
import { nodeRedisListenerEnvironment } from '../../../server/redis/listener/node-environment.ts'
import { RedisProgram, runProgram } from '../../../server/redis/programs/program.ts'
import { SharedProgramServices } from '../../../server/redis/programs/program-services.ts'
import { lookUpCommand, REDIS_COMMANDS_BY_NAME } from '../../../server/redis/registry.ts'
import { RespRequestArguments } from '../../../server/redis/resp/request-reader.ts'
import { RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

const FAULT = new RangeError('a fault for this test')
const FAULT_REPLY_TEXT = 'because of a fault in this server'

let solo: SoloServer
let wire: RedisWire

beforeAll(async () => {
  solo = await startSoloServer()
  wire = await RedisWire.open(solo.listener.port)
})
afterEach(() => vi.restoreAllMocks())
afterAll(async () => {
  wire?.close()
  await solo?.close()
})

/** Makes a command throw this error. KEYS answers asynchronously, so it rejects instead. */
function breakCommand(name: string, error: Error = FAULT): void {
  const command = REDIS_COMMANDS_BY_NAME.get(name) as Required<SessionCommand>
  for (const method of (['run', 'serve'] as const).filter((method) => command[method] !== undefined))
    vi.spyOn(command, method).mockImplementation(() => {
      if (name === 'keys') return Promise.reject(error)
      throw error
    })
}

/** Writes its key, and then calls STRLEN with `pcall`, which catches ordinary errors of a command. */
const SCRIPT = "redis.call('set', KEYS[1], 'new') redis.pcall('strlen', KEYS[1]) return 1"

test.each([
  { where: 'a write', broken: 'append', requests: [['APPEND', 'k', 'x']] },
  { where: 'a read', broken: 'strlen', requests: [['STRLEN', 'k']] },
  { where: 'a command of a script', broken: 'strlen', requests: [['EVAL', SCRIPT, '1', 'k']] },
  {
    where: 'a command of a transaction',
    broken: 'append',
    requests: [['MULTI'], ['SET', 'k', 'new'], ['APPEND', 'k', 'x'], ['EXEC']],
  },
  { where: 'a command of the listener', broken: 'echo', requests: [['ECHO', 'x']] },
  { where: 'an asynchronous command', broken: 'keys', requests: [['KEYS', '*']] },
])('a fault in $where is an error for its caller, and changes nothing', async ({ broken, requests }) => {
  await wire.ask('SET', 'k', 'old')
  const bugsBefore = solo.bugs.length
  breakCommand(broken)
  let lastReply = ''
  for (const request of requests) lastReply = await wire.ask(...request)
  expect(lastReply).toContain(FAULT_REPLY_TEXT)
  expect(await wire.ask('GET', 'k')).toBe('$3\r\nold\r\n')
  expect(solo.bugs.slice(bugsBefore)).toEqual([FAULT])
})

test.each([
  ['while a request is routed', () => vi.spyOn(solo.listener, 'routeFor')],
  ['after a commit', () => vi.spyOn(solo.listener.channels, 'publish')],
])('a fault %s closes that connection, and no other', async (_, spy) => {
  const other = await RedisWire.open(solo.listener.port)
  const bugsBefore = solo.bugs.length
  spy().mockImplementationOnce(() => {
    throw FAULT
  })
  // This request is routed by its key, and publishes its message after its commit.
  await other.ask('EVAL', "redis.call('publish', 'c', 'm')", '1', 'k')
  await other.untilClosed()
  expect(await wire.ask('SET', 'k', 'old')).toBe('+OK\r\n')
  expect(solo.bugs.slice(bugsBefore)).toEqual([FAULT])
})

const EMPTY_STORE: ProgramStoreView = {
  newest: () => null,
  newestFrom: () => [],
  version: asVersion(1),
  wallMs: asMillis(1),
}

/**
 * Runs Redis requests as one atomic batch (program). @returns the number of its writes, and its error if it
 * was refused.
 */
function run(requests: readonly string[][], store = EMPTY_STORE) {
  const programServices = new SharedProgramServices(nodeRedisListenerEnvironment, () => {})
  const commands = requests
    .map((words) => RespRequestArguments.of(words))
    .map((args) => ({ command: lookUpCommand(args), args }))
  const program = new RedisProgram(commands, {
    protocol: 2,
    principal: null,
    listener: { programServices, proxies: false },
  })
  const { writes, reply } = runProgram(program, store, programServices)
  const answer = decodeProgramAnswer(reply)
  return { writes: writes.length, error: answer.type === 'refused' ? `${Buffer.from(answer.reason)}` : null }
}

// The server must end if its store fails, so nothing may turn that error into a reply.
test('an error of the store is not caught inside a script', () => {
  const failing = () => {
    throw new Error('the disk has failed')
  }
  expect(() => run([['EVAL', SCRIPT, '1', 'k']], { ...EMPTY_STORE, newest: failing })).toThrow(
    'the disk has failed',
  )
})

test('a violated invariant is not caught inside a script, not even by redis.pcall', () => {
  breakCommand('strlen', new InvariantViolation('EpochFence', 'for this test'))
  expect(() => run([['EVAL', SCRIPT, '1', 'k']])).toThrow(InvariantViolation)
})

test('the scripts of a transaction share one limit on work, and leave no trace when they reach it', () => {
  const script = ['EVAL', "redis.call('incr', KEYS[1]) for i = 1, 100000 do end", '1', 'k']
  // Both scripts change the same key, which gives one write.
  expect(run([script, script])).toEqual({ writes: 1, error: null })
  expect(run(Array(1000).fill(script))).toEqual({ writes: 0, error: expect.stringContaining('was stopped') })
})
