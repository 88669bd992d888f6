/**
 * A program (such as a Redis script) may use keys that it has not declared. After the program has run, the
 * replica must check these keys in the same way as the declared keys.
 */
import { expect, test } from 'vitest'
import type { ReplicaEvent, ReplicaOutbox } from '../../chain/events.ts'
import { createReplica } from '../../chain/extensions/create-replica.ts'
import type { ProgramRunner } from '../../chain/extensions/programs/programs.ts'
import { encodeSlotRecord, SLOT_HANDOVER_KEY } from '../../chain/extensions/slots/slot-records.ts'
import { step } from '../../chain/step.ts'
import { MemoryStore } from '../../chain/store/memory-store.ts'
import { appendAtHead } from '../../chain/write-path.ts'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import type { ChainConfig, SlotMove } from '../../protocol/chain-config.ts'
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import { type ProgramCall, STRONG_READ_OPTIONS, type WriteCommand } from '../../protocol/commands.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asKey,
  asMillis,
  asRequestId,
  asServerId,
  type ServerId,
} from '../../protocol/ids.ts'
import { programAnswerBytesFromResult } from '../../protocol/programs.ts'
import { ALL_SLOTS, slotOfKey, subtractRanges } from '../../protocol/slots.ts'

const [chain, incarnation, epoch] = [asChainId('c0'), asIncarnation(1), asEpoch(1)]
const [n1, n2] = [asServerId('n1'), asServerId('n2')]
/** Every call declares only this key, and no program uses it. */
const declared = asKey('declared')
const undeclared = asKey('other')
/** Moves the slot of the undeclared key to another chain. */
const MOVE: SlotMove = {
  number: 1,
  from: chain,
  to: asChainId('c1'),
  slots: [[slotOfKey(undeclared), slotOfKey(undeclared)]],
}
const NO_EXPIRY = { type: 'set', atWallMs: asMillis(0) } as const

/**
 * A fake runner of programs. A program's text is just the name of a key, and the program returns that key's
 * old value, or `none`. If the text begins with `+`, the program also sets the key to `written`.
 */
const programRunner: ProgramRunner = ({ payload }, state) => {
  const text = Buffer.from(payload).toString('latin1')
  const key = asKey(text.replace('+', ''))
  state.undeclared?.use(key)
  const put = { type: 'put', key, value: Buffer.from('written'), expiry: NO_EXPIRY } as const
  return { writes: text.startsWith('+') ? [put] : [], reply: state.newest(key)?.value ?? Buffer.from('none') }
}
const programCall = (text: string): ProgramCall => ({
  type: 'call',
  keys: [declared],
  payload: Buffer.from(text, 'latin1'),
})

const getCall = (key: string) => programCall(key)
const setCall = (key: string) => programCall(`+${key}`)

/**
 * Creates n1, the head of a chain of these servers. Its disk writes finish at once. Its `read` and `write`
 * return an empty list if the request has to wait.
 */
function createHead(servers: readonly ServerId[], more: Partial<ChainConfig> = {}) {
  const replica = createReplica({ chain, self: n1, incarnation, store: new MemoryStore(), programRunner })
  const sent: ChainMessage[] = []
  const replies: string[] = []
  const out: ReplicaOutbox = {
    persist() {},
    report() {},
    flushStore() {},
    note() {},
    send: (_to, message) => sent.push(message),
    sendToChain: (_chain, _to, message) => sent.push(message),
    reply: (_request, result) => {
      if (result.type === 'failure') replies.push(result.code)
      else if (result.type !== 'changes')
        replies.push(Buffer.from(programAnswerBytesFromResult(result)).toString())
    },
  }
  /** Returns the replies that the event has caused: the text of a result, or the code of an error. */
  const handle = (event: ReplicaEvent): string[] => {
    step(replica, event, out)
    step(replica, { type: 'durable', position: replica.log.lastPosition, rewrites: 0 }, out)
    step(replica, { type: 'flush' }, out)
    return replies.splice(0)
  }
  const members = servers.map((server) => ({ server, incarnation, serving: true, leaving: false }))
  const config = { chain, epoch, members, joining: null, slots: ALL_SLOTS, ...more }
  handle({ type: 'config', config })
  handle({ type: 'lease', untilMs: asMillis(1e9) })
  const request = asRequestId(1)
  return {
    replica,
    sent,
    config,
    handle,
    read: (command: ProgramCall) => handle({ type: 'read', request, command, options: STRONG_READ_OPTIONS }),
    write: (command: WriteCommand) =>
      handle({ type: 'write', request, owner: NON_USER_SESSION_OWNER, identity: null, command }),
    /** Commits the record with which the chain gives up the slots of `MOVE`. */
    giveUpSlots: () => {
      const at = replica.log.lastPosition
      const value = encodeSlotRecord({ move: MOVE.number, to: MOVE.to, slots: MOVE.slots, at })
      const writes = [{ key: SLOT_HANDOVER_KEY, value, expiresAtWallMs: NO_EXPIRY.atWallMs }]
      appendAtHead(replica, { origin: null, writes, sessions: null }, out)
      handle({ type: 'flush' })
    },
  }
}

test('a read of an undeclared key that is dirty is discarded, and repeated when the tail has answered', () => {
  const head = createHead([n1, n2])
  const put = (text: string) =>
    head.write({ type: 'put', key: undeclared, value: Buffer.from(text), expiry: NO_EXPIRY, condition: null })
  expect(head.read(getCall(undeclared))).toEqual(['none'])
  put('new')

  // The key is now dirty. The tail may have committed `new` already, so the head must ask it.
  expect(head.read(getCall(undeclared))).toEqual([])
  expect(head.sent.at(-1)).toMatchObject({ type: 'version-query', query: 1 })
  const seqOfNew = head.replica.log.last

  // The tail answers that `new` is committed. A further write of the key does not make the read wait again.
  put('newer')
  const message = { type: 'version-reply', epoch, query: 1, commit: seqOfNew } as const
  expect(head.handle({ type: 'message', from: n2, message }).at(-1)).toBe('new')
})

test('a program that has used a key of another chain, or a reserved key, is refused and leaves no entry', () => {
  const head = createHead([n1], { slots: subtractRanges(ALL_SLOTS, MOVE.slots) })
  const { last } = head.replica.log
  expect(head.read(getCall(undeclared))).toEqual(['CROSS_CHAIN'])
  expect(head.write(setCall(undeclared))).toEqual(['CROSS_CHAIN'])
  expect(head.read(getCall(SLOT_HANDOVER_KEY))).toEqual(['BAD_ARGUMENT'])
  expect(head.write(setCall(SLOT_HANDOVER_KEY))).toEqual(['BAD_ARGUMENT'])
  expect(head.replica.log.last).toBe(last)

  // An undeclared key of the head's own chain is allowed.
  expect(head.write(setCall('own'))).toEqual(['none'])
  expect(head.read(getCall('own'))).toEqual(['written'])
})

test('a program that has used a slot that was given up waits for the end of the move, and leaves no entry', () => {
  const head = createHead([n1], { moving: MOVE })
  expect(head.write(setCall(undeclared))).toEqual(['none'])

  head.giveUpSlots()
  const { last } = head.replica.log
  expect(head.write(setCall(undeclared))).toEqual([])
  expect(head.read(getCall(undeclared))).toEqual([])
  expect(head.replica.log.last).toBe(last)

  // The next configuration ends the move. Both waiting requests are told to go to the other chain.
  const { moving: _, ...before } = head.config
  const moved = { number: MOVE.number, with: MOVE.to }
  const config = { ...before, epoch: asEpoch(2), slots: subtractRanges(ALL_SLOTS, MOVE.slots), moved }
  expect(head.handle({ type: 'config', config })).toEqual(['WRONG_CHAIN', 'WRONG_CHAIN'])
  // The head still has a stale copy of the moved key, and must not return it.
  expect(head.read(getCall(undeclared))).toEqual(['CROSS_CHAIN'])
})
