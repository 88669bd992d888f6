import { describe, expect, test } from 'vitest'
import { CHAIN_LIMITS } from '../../../../chain/extensions/limits.ts'
import { noOpProgramRunner } from '../../../../chain/extensions/programs/programs.ts'
import { MemoryStore } from '../../../../chain/store/memory-store.ts'
import { NON_USER_SESSION_OWNER } from '../../../../protocol/access.ts'
import type { WriteCommand } from '../../../../protocol/commands.ts'
import {
  asEpoch,
  asKey,
  asMillis,
  asSeq,
  asSessionId,
  asSessionRequestNumber,
  NEVER_EXPIRES,
  type SessionId,
} from '../../../../protocol/ids.ts'
import type { QuorumCommand } from '../../../../workbench/protocols/quorum/commands.ts'
import { raftCommandToStoreEntry } from '../../../../workbench/protocols/quorum/state-machine.ts'

const KEY = asKey('k')
/** The id of a session is the index of the entry that has opened it, which in these tests is the first. */
const session = asSessionId(1)
/** A Raft entry without a command. */
const NO_OP = null
const value = (text: string) => new TextEncoder().encode(text)

interface SessionRequest {
  readonly session: SessionId
  readonly requestNumber: number
  /** The client has the answers to all requests with lower numbers. */
  readonly answeredBelow?: number
  /** The number of a write that must take effect before this one. */
  readonly after?: number
}

/** One replica's state machine, without Raft. It receives commands in the order of the log. */
class Machine {
  readonly store = new MemoryStore()
  #index = 0

  /** Applies a command at the next log index, and returns the answer for its client. */
  apply(command: QuorumCommand | null, limits = CHAIN_LIMITS) {
    const at = { epoch: asEpoch(1), seq: asSeq(++this.#index) }
    const { entry, answer } = raftCommandToStoreEntry(this.store, at, command, {
      limits,
      programRunner: noOpProgramRunner,
    })
    this.store.apply(entry)
    return answer
  }

  /** Applies a write at the time `wallMs`, as a request of a session if `request` is given. */
  write(
    command: WriteCommand,
    { request, wallMs = 1_000 }: { request?: SessionRequest; wallMs?: number } = {},
  ) {
    const identity =
      request === undefined
        ? null
        : {
            session: request.session,
            requestNumber: asSessionRequestNumber(request.requestNumber),
            answeredBelow: asSessionRequestNumber(request.answeredBelow ?? 1),
            ...(request.after !== undefined && { after: [asSessionRequestNumber(request.after)] }),
          }
    return this.apply({
      type: 'write',
      wallMs: asMillis(wallMs),
      owner: NON_USER_SESSION_OWNER,
      identity,
      command,
    })
  }
}

const put = (text: string, { expiresAtWallMs }: { expiresAtWallMs?: number } = {}): WriteCommand => ({
  type: 'put',
  key: KEY,
  value: value(text),
  expiry: { type: 'set', atWallMs: asMillis(expiresAtWallMs ?? NEVER_EXPIRES) },
  condition: null,
})

describe('the state machine of a Raft group', () => {
  test('WriteOrder: a write takes effect only after the write that its `after` names', () => {
    const machine = new Machine()
    machine.write({ type: 'open-session' })
    expect(machine.write(put('2'), { request: { session, requestNumber: 2, after: 1 } })).toMatchObject({
      code: 'OUT_OF_ORDER',
    })
    expect(machine.store.get(KEY)).toBeNull()
    machine.write(put('1'), { request: { session, requestNumber: 1 } })
    machine.write(put('2'), { request: { session, requestNumber: 2, after: 1 } })
    expect(machine.store.get(KEY)?.value).toEqual(value('2'))
  })

  test('versions are log indexes, and no-ops advance the applied position', () => {
    const machine = new Machine()
    machine.apply(NO_OP)
    expect(machine.write(put('a'))).toEqual({ type: 'written', version: 2, number: null })
    expect(machine.store.get(KEY)?.version).toBe(2)
    machine.apply(NO_OP)
    expect(machine.store.meta.applied).toEqual({ epoch: 1, seq: 3 })
  })

  test('a request that comes twice takes effect once, and gets the same answer', () => {
    const machine = new Machine()
    machine.write({ type: 'open-session' })
    const addFive: WriteCommand = { type: 'increment', key: KEY, by: 5 }
    const first = machine.write(addFive, { request: { session, requestNumber: 1 } })
    expect(machine.write(addFive, { request: { session, requestNumber: 1 } })).toEqual(first)
    const second = machine.write(addFive, { request: { session, requestNumber: 2, answeredBelow: 2 } })
    expect(second, 'each of the two requests has added five once').toMatchObject({ number: 10 })
    // The client has confirmed the answer to request 1, so it must not send that request again.
    expect(machine.write(addFive, { request: { session, requestNumber: 1 } })).toMatchObject({
      code: 'BAD_ARGUMENT',
    })
  })

  test('an expired session cannot be resumed', () => {
    const machine = new Machine()
    machine.write({ type: 'open-session' })
    machine.apply({ type: 'expire-sessions', sessions: [session] })
    const answer = machine.write(put('a'), { request: { session, requestNumber: 1 } })
    expect(answer).toMatchObject({ code: 'SESSION_EXPIRED' })
    expect(machine.store.get(KEY)).toBeNull()
  })

  test('a session beyond the limit is refused', () => {
    const machine = new Machine()
    machine.write({ type: 'open-session' })
    const oneSessionOnly = { ...CHAIN_LIMITS, sessionsMax: 1 }
    const openSecondSession: QuorumCommand = {
      type: 'write',
      wallMs: asMillis(0),
      owner: NON_USER_SESSION_OWNER,
      identity: null,
      command: { type: 'open-session' },
    }
    expect(machine.apply(openSecondSession, oneSessionOnly)).toMatchObject({ code: 'OVERLOADED' })
    expect(machine.store.sessionCount).toBe(1)
  })

  test('a write that finds its key expired at the time of the write deletes that key', () => {
    const machine = new Machine()
    machine.write(put('old', { expiresAtWallMs: 2_000 }))
    const extendExpiry: WriteCommand = { type: 'expire', key: KEY, atWallMs: asMillis(9_000) }
    expect(machine.write(extendExpiry, { wallMs: 2_000 })).toEqual({ type: 'unmatched', current: null })
    expect(machine.store.get(KEY)).toBeNull()
  })

  test('a key stays if it is written again after the leader has found it expired', () => {
    const machine = new Machine()
    machine.write(put('old', { expiresAtWallMs: 2_000 }))
    machine.write(put('new', { expiresAtWallMs: 9_000 }))
    // The leader has ordered this deletion when the key still had its old value.
    machine.apply({ type: 'expire', wallMs: asMillis(3_000), keys: [KEY] })
    expect(machine.store.get(KEY)?.value).toEqual(value('new'))
    machine.apply({ type: 'expire', wallMs: asMillis(9_000), keys: [KEY] })
    expect(machine.store.get(KEY)).toBeNull()
  })
})
