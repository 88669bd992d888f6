import { describe, expect, test } from 'vitest'
import type { SnapshotMeta } from '../../../coordinator/raft/entry.ts'
import type { SnapshotChunkData } from '../../../coordinator/raft/events.ts'
import { asLogIndex, asTerm } from '../../../coordinator/raft/ids.ts'
import type { SnapshotChunk, SnapshotReply } from '../../../coordinator/raft/messages.ts'
import { trimRaftLogToBytes } from '../../../coordinator/raft/snapshot.ts'
import { B, bytesOf, C, diskOf, elect, logOf, Member, textOf } from './member.ts'

// By default, a `Member` is `a`, one of the voters a, b and c. `diskOf(3, [1, 2])` is a disk with the current
// term 3, and two entries of the terms 1 and 2. `logOf(1, 2)` builds these entries. A sent message's `after`
// is the disk write that it waits for.

const metaOf = (lastIndex: number, lastTerm: number): SnapshotMeta => ({
  lastIndex: asLogIndex(lastIndex),
  lastTerm: asTerm(lastTerm),
})
/** The snapshot's content. It travels in three chunks, at the offsets 0, 6 and 12. */
const STATE = 'the whole state'
const CHUNK_BYTES = 6
const limits = { snapshotChunkBytesMax: CHUNK_BYTES, snapshotRetryTicks: 4, retainedEntriesMax: 0 }

const diskChunk = (meta: SnapshotMeta, offset: number): SnapshotChunkData => ({
  meta,
  offset,
  bytes: bytesOf(STATE.slice(offset, offset + CHUNK_BYTES)),
  done: offset + CHUNK_BYTES >= STATE.length,
})
const chunk = (meta: SnapshotMeta, offset: number, { term = 3 } = {}): SnapshotChunk => ({
  type: 'snapshot-chunk',
  term: asTerm(term),
  round: 1,
  serial: 1 + offset / CHUNK_BYTES,
  membership: null,
  ...diskChunk(meta, offset),
})

/** A leader of term 3 whose log up to 4 has been compacted, while `b` holds nothing. */
function compactedLeader(): Member {
  const leader = new Member({ limits, disk: diskOf(2, [1, 1, 2, 2]) })
  elect(leader)
  leader.receive(C, {
    type: 'append-reply',
    term: asTerm(3),
    round: 1,
    outcome: { type: 'matched', index: asLogIndex(5) },
  })
  leader.compact({ meta: metaOf(4, 2), bytes: bytesOf(STATE) })
  return leader
}

/** `b` answers this round of heartbeats, and reports that its log is empty. */
const reportEmptyLog = (leader: Member, { round = 1 } = {}) =>
  leader.receive(B, {
    type: 'append-reply',
    term: asTerm(3),
    round,
    outcome: { type: 'conflict', prevIndex: asLogIndex(4), xTerm: null, xIndex: null, xLen: asLogIndex(0) },
  })
const deliverDiskChunk = (leader: Member, read: SnapshotChunkData) =>
  leader.step({ type: 'snapshot-chunk-read', to: B, ...read }).sent('snapshot-chunk', B)
const reply = ({ serial, nextOffset }: { serial: number; nextOffset: number }): SnapshotReply => ({
  type: 'snapshot-reply',
  term: asTerm(3),
  round: 1,
  serial,
  lastIndex: asLogIndex(4),
  installed: false,
  nextOffset,
})
const installedReply = (serial: number): SnapshotReply => ({
  ...reply({ serial, nextOffset: 0 }),
  installed: true,
})

describe('log compaction (Raft §7)', () => {
  test('drops a prefix of the log, and remembers its last term', () => {
    const { log } = compactedLeader().raft
    expect(log.base).toEqual(metaOf(4, 2))
    expect(log.snapshot).toEqual(metaOf(4, 2))
    expect(log.last).toBe(5)
    expect(log.termAt(asLogIndex(3))).toBeNull()
    expect(log.termAt(asLogIndex(4))).toBe(2)
  })

  test('retains the newest entries that the snapshot covers, up to a limit of bytes', () => {
    const member = new Member({ limits: { retainedEntriesMax: 3, retainedBytesMax: 9 }, voters: ['a'] })
    elect(member)
    // The snapshot covers the entries up to 4. Of these, 3 and 4 fit into the 9 bytes, and 2 does not.
    member.propose('1234', '1234', '1234', '1234')
    member.durable()
    member.compact({ meta: metaOf(4, 1), bytes: bytesOf('') })
    expect(member.raft.log.base.lastIndex).toBe(2)
    expect(member.raft.log.snapshot).toEqual(metaOf(4, 1))
  })

  test('a snapshot of uncommitted entries violates StateMachineSafety; a stale one is ignored', () => {
    const leader = compactedLeader()
    expect(() => leader.step({ type: 'compacted', meta: metaOf(6, 3) })).toThrow('StateMachineSafety')
    expect(leader.step({ type: 'compacted', meta: metaOf(2, 1) }).all).toEqual([])
    expect(leader.raft.log.snapshot).toEqual(metaOf(4, 2))
  })
})

describe('InstallSnapshot, leader (Raft §7)', () => {
  test('a follower that lacks compacted entries gets the snapshot, chunk by chunk, and then the rest of the log', () => {
    const leader = compactedLeader()
    expect(reportEmptyLog(leader).of('read-snapshot')).toEqual([
      { type: 'read-snapshot', to: B, meta: null, offset: 0, bytesMax: CHUNK_BYTES },
    ])
    const meta = metaOf(4, 2)
    for (const { serial, offset } of [
      { serial: 1, offset: 0 },
      { serial: 2, offset: CHUNK_BYTES },
    ]) {
      expect(deliverDiskChunk(leader, diskChunk(meta, offset))[0]?.message).toEqual({
        ...chunk(meta, offset),
        serial,
      })
      const next = leader.receive(B, reply({ serial, nextOffset: offset + CHUNK_BYTES })).of('read-snapshot')
      expect(next).toMatchObject([{ meta, offset: offset + CHUNK_BYTES }])
    }
    expect(deliverDiskChunk(leader, diskChunk(meta, 12))[0]?.message.done).toBe(true)
    const effects = leader.receive(B, installedReply(3))
    expect(effects.sent('append-entries', B)[0]?.message).toMatchObject({ prevIndex: 4, prevTerm: 2 })
    expect(leader.leader.progress.get(B)).toMatchObject({ match: 4, next: 6, mode: { type: 'pipelining' } })
  })

  test('trimming the log keeps the entries that a follower needs after the snapshot that it is receiving', () => {
    const leader = compactedLeader()
    const matched = (from: typeof B, index: number) =>
      leader.receive(from, {
        type: 'append-reply',
        term: asTerm(3),
        round: 1,
        outcome: { type: 'matched', index: asLogIndex(index) },
      })
    const baseAfterTrimming = () => {
      trimRaftLogToBytes(leader.raft, 0)
      return leader.raft.log.base.lastIndex
    }
    reportEmptyLog(leader)
    deliverDiskChunk(leader, diskChunk(metaOf(4, 2), 0))
    leader.receive(B, reply({ serial: 1, nextOffset: 6 }))

    // While b receives the snapshot up to entry 4, the leader commits up to 7, and takes a newer snapshot.
    leader.propose('one', 'two')
    leader.durable()
    matched(C, 7)
    leader.raft.log.compact(asLogIndex(4), metaOf(7, 3))
    expect(baseAfterTrimming()).toBe(4)

    // The entries 5 to 7 stay until b has them too.
    leader.receive(B, installedReply(1))
    expect(baseAfterTrimming()).toBe(4)
    matched(B, 7)
    expect(baseAfterTrimming()).toBe(7)
  })

  test('a chunk without an answer is sent again only when a later heartbeat has been answered', () => {
    const leader = compactedLeader()
    reportEmptyLog(leader)
    deliverDiskChunk(leader, diskChunk(metaOf(4, 2), 0))
    // The wait is longer than `snapshotRetryTicks`, but b answers no heartbeat during it.
    expect(leader.tick(6).of('read-snapshot')).toEqual([])
    reportEmptyLog(leader, { round: 3 })
    expect(leader.tick(1).of('read-snapshot')).toMatchObject([{ offset: 0, meta: metaOf(4, 2) }])
  })

  test('the reply to the first copy of a chunk counts, even if the chunk was sent again meanwhile', () => {
    const leader = compactedLeader()
    reportEmptyLog(leader)
    deliverDiskChunk(leader, diskChunk(metaOf(4, 2), 0))
    leader.tick(limits.snapshotRetryTicks)
    reportEmptyLog(leader, { round: 3 })
    leader.tick(1)
    expect(deliverDiskChunk(leader, diskChunk(metaOf(4, 2), 0))).toHaveLength(1)
    expect(leader.receive(B, reply({ serial: 1, nextOffset: 6 })).of('read-snapshot')).toMatchObject([
      { offset: 6 },
    ])
  })

  test('repeated replies, and chunks read twice, do not start a second copy', () => {
    const leader = compactedLeader()
    reportEmptyLog(leader)
    deliverDiskChunk(leader, diskChunk(metaOf(4, 2), 0))
    expect(deliverDiskChunk(leader, diskChunk(metaOf(4, 2), 0))).toEqual([])
    leader.receive(B, reply({ serial: 1, nextOffset: 6 }))
    expect(leader.receive(B, reply({ serial: 1, nextOffset: 6 })).of('read-snapshot')).toEqual([])
    deliverDiskChunk(leader, diskChunk(metaOf(4, 2), 6))
    expect(leader.receive(B, reply({ serial: 1, nextOffset: 6 })).of('read-snapshot')).toEqual([])
  })

  test('a follower that restarted asks to start over', () => {
    const leader = compactedLeader()
    reportEmptyLog(leader)
    deliverDiskChunk(leader, diskChunk(metaOf(4, 2), 0))
    leader.receive(B, reply({ serial: 1, nextOffset: 6 }))
    deliverDiskChunk(leader, diskChunk(metaOf(4, 2), 6))
    expect(leader.receive(B, reply({ serial: 2, nextOffset: 0 })).of('read-snapshot')).toMatchObject([
      { offset: 0 },
    ])
  })

  test('if the runtime has a newer snapshot by now, that one is sent from its start', () => {
    const leader = compactedLeader()
    reportEmptyLog(leader)
    deliverDiskChunk(leader, diskChunk(metaOf(4, 2), 0))
    leader.receive(B, reply({ serial: 1, nextOffset: 6 }))
    expect(deliverDiskChunk(leader, diskChunk(metaOf(5, 3), 6))).toEqual([])
    expect(deliverDiskChunk(leader, diskChunk(metaOf(5, 3), 0))[0]?.message).toMatchObject({
      meta: metaOf(5, 3),
      offset: 0,
    })
  })

  test('a snapshot that is compacted away while it travels is followed by the next one', () => {
    const leader = compactedLeader()
    reportEmptyLog(leader)
    deliverDiskChunk(leader, diskChunk(metaOf(4, 2), 0))
    leader.compact({ meta: metaOf(5, 3), bytes: bytesOf(STATE) })
    const effects = leader.receive(B, installedReply(1))
    expect(effects.of('read-snapshot')).toMatchObject([{ meta: null, offset: 0 }])
  })

  test('chunks are bounded: a larger one is a bug of the runtime', () => {
    const leader = compactedLeader()
    reportEmptyLog(leader)
    const tooLarge = { meta: metaOf(4, 2), offset: 0, bytes: bytesOf(STATE), done: true }
    expect(() => deliverDiskChunk(leader, tooLarge)).toThrow(RangeError)
  })
})

describe('InstallSnapshot, follower (Raft §7)', () => {
  const meta = metaOf(4, 2)

  test('chunks go to the runtime; the last one replaces log and state, and the reply waits for it', () => {
    const follower = new Member({ disk: diskOf(2, [1, 1, 1, 1, 1]) })
    expect(follower.receive(B, chunk(meta, 0)).sent('snapshot-reply')[0]?.message).toMatchObject({
      installed: false,
      nextOffset: 6,
    })
    follower.receive(B, chunk(meta, 6))
    expect(follower.terms).toEqual([1, 1, 1, 1, 1])
    const effects = follower.receive(B, chunk(meta, 12))
    const [install] = effects.of('install')
    const [answer] = effects.sent('snapshot-reply', B)
    expect(answer).toMatchObject({ after: install?.write, message: { installed: true, lastIndex: 4 } })
    expect(textOf(follower.written.snapshot.bytes)).toBe(STATE)
    expect(follower.raft.commit).toBe(4)
    expect(follower.raft.log.last).toBe(4)
    expect(follower.raft.log.lastTerm).toBe(2)
  })

  test('late, repeated and outdated chunks change nothing', () => {
    const follower = new Member()
    follower.receive(B, chunk(meta, 0))
    expect(follower.receive(B, chunk(meta, 12)).of('install')).toEqual([]) // an earlier chunk is missing
    follower.receive(B, chunk(meta, 6))
    const repeated = follower.receive(B, chunk(meta, 0))
    expect(repeated.of('install')).toEqual([])
    expect(repeated.sent('snapshot-reply')[0]?.message).toMatchObject({ installed: false, nextOffset: 12 })
    expect(follower.receive(B, chunk(metaOf(2, 1), 0)).of('install')).toEqual([]) // an older snapshot
    follower.receive(B, chunk(meta, 12))

    // The snapshot is now installed, and each late chunk is answered accordingly.
    for (const offset of [0, 6, 12]) {
      const late = follower.receive(B, chunk(meta, offset))
      expect(late.of('install')).toEqual([])
      expect(late.sent('snapshot-reply')[0]?.message.installed).toBe(true)
    }
    // A leader of an earlier term is only told the current one.
    const stale = follower.receive(B, chunk(metaOf(9, 2), 0, { term: 2 }))
    expect(stale.of('install')).toEqual([])
    expect(stale.sent('snapshot-reply')[0]?.message).toMatchObject({ term: 3, round: 0, serial: 0 })
  })

  test('chunks of two leaders are never mixed', () => {
    const follower = new Member()
    follower.receive(B, chunk(meta, 0))
    const other = follower.receive(C, chunk(meta, 6, { term: 4 }))
    expect(other.of('install')).toEqual([])
    expect(other.sent('snapshot-reply')[0]?.message.nextOffset).toBe(0)
    expect(follower.receive(C, chunk(meta, 0, { term: 4 })).of('install')).toHaveLength(1)
  })

  test('a log that has the snapshot’s last entry keeps what follows it (Raft §7, receiver rule 6)', () => {
    const follower = new Member({ disk: diskOf(2, [1, 1, 2, 2, 2]) })
    const effects = follower.receive(B, chunk(meta, 0))
    expect(effects.committed).toEqual([1, 2, 3, 4])
    expect(effects.of('install')).toEqual([])
    expect(effects.sent('snapshot-reply')[0]?.message.installed).toBe(true)
    expect(follower.raft.log.last).toBe(5)
  })

  test('entries follow the snapshot', () => {
    const follower = new Member()
    for (const offset of [0, 6, 12]) follower.receive(B, chunk(meta, offset))
    const effects = follower.receive(B, {
      type: 'append-entries',
      term: asTerm(3),
      round: 2,
      prevIndex: asLogIndex(2),
      prevTerm: asTerm(1),
      commit: asLogIndex(5),
      entries: logOf(1, 1, 2, 2, 3).slice(2),
    })
    expect(effects.committed).toEqual([5])
    expect(effects.sent('append-reply')[0]?.message.outcome).toEqual({ type: 'matched', index: 5 })
  })
})

describe('restart', () => {
  test('entries that the snapshot covers are skipped, and the rest of the log starts as uncommitted', () => {
    const snapshot = { meta: metaOf(3, 2), bytes: bytesOf(STATE) }
    const { raft } = new Member({ disk: { ...diskOf(2, [1, 1, 2, 2, 2]), snapshot } })
    expect(raft.log.base.lastIndex).toBe(3)
    expect(raft.log.last).toBe(5)
    expect(raft.commit).toBe(3)
  })

  for (const [name, terms] of [
    ['disagrees with it', [1, 1, 1, 1, 1]],
    ['ends before it', [1, 1]],
  ] as const) {
    test(`a crash has left a snapshot and a log that ${name}: the next write drops that log`, () => {
      const snapshot = { meta: metaOf(3, 2), bytes: bytesOf(STATE) }
      const member = new Member({ disk: { ...diskOf(2, terms), snapshot } })
      expect(member.raft.log.last).toBe(3)
      expect(member.raft.log.lastTerm).toBe(2)
      const effects = member.receive(B, {
        type: 'append-entries',
        term: asTerm(2),
        round: 1,
        prevIndex: asLogIndex(3),
        prevTerm: asTerm(2),
        commit: asLogIndex(3),
        entries: logOf(1, 1, 2, 2).slice(3),
      })
      expect(effects.of('persist')[0]?.record.truncateFrom).toBe(1)
      expect(new Member({ disk: member.written }).raft.log.last).toBe(4)
    })
  }

  test('a gap between snapshot and log counts as corruption', () => {
    const disk = diskOf(2, [1, 1, 2, 2, 2])
    const gap = { ...disk, entries: disk.entries.slice(2) }
    expect(() => new Member({ disk: gap })).toThrow('LogMatching')
  })
})
