import { describe, expect, test } from 'vitest'
import { CHAIN_LIMITS } from '../../../../chain/extensions/limits.ts'
import { MemoryStore } from '../../../../chain/store/memory-store.ts'
import { asLogIndex, asTerm } from '../../../../coordinator/raft/ids.ts'
import { RaftLog } from '../../../../coordinator/raft/log.ts'
import { EMPTY_SNAPSHOT_META } from '../../../../coordinator/raft/state.ts'
import { NON_USER_SESSION_OWNER } from '../../../../protocol/access.ts'
import type { WriteCommand } from '../../../../protocol/commands.ts'
import { asEpoch, asKey, asMillis, asSeq, type Key } from '../../../../protocol/ids.ts'
import { encodeQuorumCommand, type QuorumCommand } from '../../../../workbench/protocols/quorum/commands.ts'
import { raftCommandToStoreEntry } from '../../../../workbench/protocols/quorum/state-machine.ts'
import { UnappliedWrites } from '../../../../workbench/protocols/quorum/unapplied-writes.ts'

const [a, b, c, d] = [asKey('a'), asKey('b'), asKey('c'), asKey('d')]
const wallMs = asMillis(1)
const payload = new Uint8Array(0)

const write = (command: WriteCommand): QuorumCommand => ({
  type: 'write',
  wallMs,
  owner: NON_USER_SESSION_OWNER,
  identity: null,
  command,
})

/** Builds a log with one entry for each command. The first has the index 1. */
const logOf = (...commands: QuorumCommand[]) =>
  new RaftLog(
    EMPTY_SNAPSHOT_META,
    commands.map((command, i) => ({
      term: asTerm(1),
      index: asLogIndex(i + 1),
      command: encodeQuorumCommand(command),
    })),
  )

describe('the keys that an unapplied entry may write', () => {
  const transaction = write({
    type: 'transaction',
    compares: [{ key: a, condition: { type: 'absent' } }],
    reads: [b],
    writes: [{ type: 'delete', key: c }],
  })

  test.each<[string, QuorumCommand, Key[]]>([
    ['a transaction, which deletes the expired keys that it reads', transaction, [a, b, c]],
    ['a program', write({ type: 'call', keys: [a, d], payload }), [a, d]],
    ['a new time to live', write({ type: 'expire-in', key: b, ms: asMillis(1) }), [b]],
    ['the deletion of expired keys', { type: 'expire', wallMs, keys: [c] }, [c]],
    ['the cleanup after a trim, which may write any key', { type: 'finish-trims' }, [a, b, c, d]],
    ['a new session', write({ type: 'open-session' }), []],
  ])('%s', (_, command, expected) => {
    const log = logOf(command)
    const writes = new UnappliedWrites()
    const writtenKeys = ({ appliedIndex }: { appliedIndex: number }) =>
      [a, b, c, d].filter((key) => writes.newestWriteOf([key], log, appliedIndex) !== null)
    expect(writtenKeys({ appliedIndex: 0 })).toEqual(expected)
    expect(writtenKeys({ appliedIndex: 1 })).toEqual([])
  })

  test('a key has an unapplied write until the newest entry that writes it is applied', () => {
    const log = logOf(...[a, b, a].map((key) => write({ type: 'increment', key, by: 1 })))
    const writes = new UnappliedWrites()
    // Entry 3 is the newest that writes one of the two keys.
    for (const appliedIndex of [0, 1, 2]) expect(writes.newestWriteOf([a, b], log, appliedIndex)).toBe(3)
    expect(writes.newestWriteOf([a, b], log, /* appliedIndex */ 3)).toBeNull()
  })

  test('WritesOnlyNamedKeys: applying a program that writes an undeclared key throws', () => {
    const programRunner = () => ({ writes: [{ type: 'delete', key: b } as const], reply: payload })
    const at = { epoch: asEpoch(1), seq: asSeq(1) }
    const call = write({ type: 'call', keys: [a], payload })
    expect(() =>
      raftCommandToStoreEntry(new MemoryStore(), at, call, { limits: CHAIN_LIMITS, programRunner }),
    ).toThrow('changes no key that its call does not name')
  })
})
