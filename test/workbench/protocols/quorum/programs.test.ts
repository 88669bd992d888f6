/** Tests programs (batches of Redis commands) under Raft, where each member runs them for itself. */
import { afterEach, describe, expect, test, vi } from 'vitest'
import { CHAIN_LIMITS } from '../../../../chain/extensions/limits.ts'
import { runReadOnlyProgram } from '../../../../chain/extensions/programs/programs.ts'
import { MemoryStore } from '../../../../chain/store/memory-store.ts'
import { packRedisArguments } from '../../../../client/arguments.ts'
import { NON_USER_SESSION_OWNER } from '../../../../protocol/access.ts'
import { RESERVED_KEYS_START } from '../../../../protocol/collections.ts'
import { asEpoch, asKey, asMillis, asSeq } from '../../../../protocol/ids.ts'
import { decodeProgramAnswer, encodeProgram, programAnswerFromResult } from '../../../../protocol/programs.ts'
import { decodeQuorumCommand, encodeQuorumCommand } from '../../../../workbench/protocols/quorum/commands.ts'
import { LeaderGarbageCollector } from '../../../../workbench/protocols/quorum/garbage-collector.ts'
import { raftCommandToStoreEntry } from '../../../../workbench/protocols/quorum/state-machine.ts'
import { runProgram } from '../../../support/program-host.ts'

/** The Redis commands of one program, each as its name and its arguments. */
type Requests = readonly (readonly string[])[]

const RULES = { limits: CHAIN_LIMITS, programRunner: runProgram }
const wallMs = asMillis(1_000)

const programOf = (requests: Requests) =>
  encodeProgram(
    requests.map((parts) => packRedisArguments([...parts])),
    { keys: [asKey('k')], protocol: 3, watched: new Map() },
  )

/** Applies these programs on a new member. Returns its store, and as `last` the last program's outcome. */
function memberAfter(...programs: readonly Requests[]) {
  const store = new MemoryStore()
  const outcomes = programs.map((requests, index) => {
    const command = programOf(requests)
    const write = { type: 'write', wallMs, owner: NON_USER_SESSION_OWNER, identity: null, command } as const
    const outcome = raftCommandToStoreEntry(store, { epoch: asEpoch(1), seq: asSeq(index + 1) }, write, RULES)
    store.apply(outcome.entry)
    return outcome
  })
  return { store, last: outcomes.at(-1) }
}

type Member = ReturnType<typeof memberAfter>

const lastAnswerOf = ({ last }: Member) =>
  last?.answer?.type === 'read-back' ? programAnswerFromResult(last.answer) : null

/** Returns the replies of a program, in the Redis protocol. */
function repliesOf(answer: ReturnType<typeof lastAnswerOf>): string {
  if (answer?.type !== 'replies') throw new Error('the program did not run')
  return Buffer.concat(answer.replies).toString()
}

/** Expects that the last program wrote nothing, and was refused because Raft does not support it. */
function expectRefused(member: Member): void {
  expect(member.last?.entry.writes).toEqual([])
  const answer = lastAnswerOf(member)
  if (answer?.type !== 'refused') throw new Error('the program was not refused')
  expect(Buffer.from(answer.reason).toString()).toContain('--replication raft')
}

afterEach(() => void vi.restoreAllMocks())

describe('all members get the same result', () => {
  test('a fast and a slow member both refuse scripts that write', () => {
    const scripts = Array<string[]>(5).fill(['EVAL', "return redis.call('INCR', KEYS[1])", '1', 'k'])
    const fast = memberAfter(scripts)
    expectRefused(fast)

    // The second member is slow: 200 ms pass whenever it reads its clock.
    let nowMs = 0
    vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 200))
    expect(memberAfter(scripts).last).toEqual(fast.last)
  })

  test('two members both refuse a script that would store a memory address', () => {
    const script = [['EVAL', "return redis.call('SET', KEYS[1], tostring({}))", '1', 'k']]
    const member = memberAfter(script)
    expectRefused(member)
    expect(memberAfter(script).last).toEqual(member.last)
  })

  test('two members draw the same random elements of a set, if the program is sent as a write', () => {
    const add = [['SADD', 'k', ...Array.from({ length: 100 }, (_, i) => `m${i}`)]]
    const draw = [['SRANDMEMBER', 'k', '-20']] // a negative count allows repetitions
    const member = memberAfter(add, draw)
    expect(repliesOf(lastAnswerOf(member)), 'an array of 20 elements').toMatch(/^\*20\r\n/)
    expect(memberAfter(add, draw).last).toEqual(member.last)
  })
})

describe('a Raft group', () => {
  test('finishes a large trim by commands of its garbage collector', () => {
    const items = Array.from({ length: 3000 }, (_, i) => `${i}`)
    const { store } = memberAfter([['RPUSH', 'k', ...items]], [['LTRIM', 'k', '-1', '-1']])
    // The items of a list are stored under reserved keys.
    const storedItemCount = () => store.scan({ prefix: RESERVED_KEYS_START, after: null, limit: 100 }).length
    expect(storedItemCount(), 'the trim has left garbage').toBeGreaterThan(1)

    const collector = new LeaderGarbageCollector()
    // Ask the collector several times, and apply its commands. The two programs have used seq 1 and 2.
    for (let seq = 3; seq < 10; seq++)
      for (const command of collector.takeDueCommands(store, CHAIN_LIMITS, wallMs, wallMs)) {
        const at = { epoch: asEpoch(1), seq: asSeq(seq) }
        store.apply(
          raftCommandToStoreEntry(store, at, decodeQuorumCommand(encodeQuorumCommand(command)), RULES).entry,
        )
        collector.onCommandEnded()
      }
    expect(storedItemCount(), 'only the last item is left').toBe(1)
  })

  test.each([
    ['EVAL', 'return 1'],
    ['EVAL_RO', 'return 1'],
    ['EVALSHA', 'unknown'],
  ])('refuses a whole transaction that writes and contains %s', (name, script) => {
    const member = memberAfter([
      ['SET', 'k', 'v'],
      [name, script, '1', 'k'],
    ])
    expectRefused(member)
  })

  test('runs a script that is sent as a read, because only one member runs it', () => {
    const { store } = memberAfter([['SET', 'k', 'v']])
    const call = programOf([['EVAL_RO', "return redis.call('GET', KEYS[1])", '1', 'k']])
    const { reply } = runReadOnlyProgram(call, { ...RULES, store, wallMs }, { at: asSeq(1) })
    expect(repliesOf(decodeProgramAnswer(reply)), 'the string v, of length 1').toBe('$1\r\nv\r\n')
  })
})
