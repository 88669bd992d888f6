import { describe, expect, test } from 'vitest'
import type { SnapshotMeta } from '../../../coordinator/raft/entry.ts'
import type { SnapshotChunkData } from '../../../coordinator/raft/events.ts'
import { asLogIndex, asTerm, type RaftMemberId } from '../../../coordinator/raft/ids.ts'
import type { SnapshotChunk, SnapshotReply } from '../../../coordinator/raft/messages.ts'
import { trimRaftLogToBytes } from '../../../coordinator/raft/snapshot.ts'
import { B, bytesOf, C, diskOf, elect, logOf, Member, textOf } from './member.ts'

// By default, a `Member` is `a`, one of the voters a, b and c. `diskOf(3, [1, 2])` is a disk with the current
// term 3, and two entries of the terms 1 and 2. `logOf(1, 2)` builds these entries. A sent message's `after`
// is the disk write that it waits for.

/** Describes a snapshot: `metaOf(4, 2)` ends with the entry 4, of term 2. */
const metaOf = (lastIndex: number, lastTerm: number): SnapshotMeta => ({
  lastIndex: asLogIndex(lastIndex),
  lastTerm: asTerm(lastTerm),
})
/** The snapshot that most tests transfer. */
const META = metaOf(4, 2)
/** The snapshot's content. It travels in three chunks, at the offsets 0, 6 and 12. */
const STATE = 'the whole state'
const CHUNK_BYTES = 6
const limits = { snapshotChunkBytesMax: CHUNK_BYTES, snapshotRetryTicks: 4, retainedEntriesMax: 0 }

/** A chunk as the leader's runtime reads it from the disk. */
const diskChunk = (meta: SnapshotMeta, offset: number): SnapshotChunkData => ({
  meta,
  offset,
  bytes: bytesOf(STATE.slice(offset, offset + CHUNK_BYTES)),
  done: offset + CHUNK_BYTES >= STATE.length,
})
/** A chunk as a message. The leader numbers its chunks with `serial`, and each reply repeats that number. */
const chunk = (meta: SnapshotMeta, offset: number, { term = 3 } = {}): SnapshotChunk => ({
  type: 'snapshot-chunk',
  term: asTerm(term),
  round: 1,
  serial: 1 + offset / CHUNK_BYTES,
  membership: null,
  ...diskChunk(meta, offset),
})

/** A follower reports that its log matches the leader's up to `index`. */
const reportMatch = (leader: Member, from: RaftMemberId, index: number) =>
  leader.receive(from, {
    type: 'append-reply',
    term: asTerm(3),
    round: 1,
    outcome: { type: 'matched', index: asLogIndex(index) },
  })

/**
 * A leader of term 3. It has committed its no-op, entry 5, with the help of `c`, and has replaced the entries
 * up to 4 by the snapshot `META`. It has not heard from `b` yet.
 */
function compactedLeader(): Member {
  const leader = new Member({ limits, disk: diskOf(2, [1, 1, 2, 2]) })
  elect(leader)
  reportMatch(leader, C, 5)
  leader.compact({ meta: META, bytes: bytesOf(STATE) })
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
/** Gives the leader a chunk from its disk, and returns the chunks that it then sends to `b`. */
const deliverDiskChunk = (leader: Member, read: SnapshotChunkData) =>
  leader.step({ type: 'snapshot-chunk-read', to: B, ...read }).sent('snapshot-chunk', B)
/** The reply to the chunk with this `serial`. It asks for the chunk at `nextOffset`. */
const reply = ({ serial, nextOffset }: { serial: number; nextOffset: number }): SnapshotReply => ({
  type: 'snapshot-reply',
  term: asTerm(3),
  round: 1,
  serial,
  lastIndex: asLogIndex(4),
  installed: false,
  nextOffset,
})
const installedReply = ({ serial }: { serial: number }): SnapshotReply => ({
  ...reply({ serial, nextOffset: 0 }),
  installed: true,
})

/** A `compactedLeader` that has sent the first chunk to `b`, with the serial 1, in heartbeat round 1. */
function transferringLeader(): Member {
  const leader = compactedLeader()
  reportEmptyLog(leader)
  deliverDiskChunk(leader, diskChunk(META, 0))
  return leader
}

describe('log compaction (Raft §7)', () => {
  test('drops a prefix of the log, and remembers its last term', () => {
    const { log } = compactedLeader().raft
    expect(log.base, 'the last entry that was dropped').toEqual(META)
    expect(log.snapshot).toEqual(META)
    expect(log.last).toBe(5)
    expect(log.termAt(asLogIndex(3))).toBeNull()
    expect(log.termAt(asLogIndex(4))).toBe(2)
  })

  test('retains the newest entries that the snapshot covers, up to a limit of bytes', () => {
    const member = new Member({ limits: { retainedEntriesMax: 3, retainedBytesMax: 9 }, voters: ['a'] })
    elect(member)
    // Entry 1 is the no-op, and the entries 2 to 5 have 4 bytes each. The snapshot covers the entries up
    // to 4. Of these, 3 and 4 fit into the 9 bytes, and 2 does not.
    member.propose('1234', '1234', '1234', '1234')
    member.durable()
    member.compact({ meta: metaOf(4, 1), bytes: bytesOf('') })
    expect(member.raft.log.base.lastIndex).toBe(2)
    expect(member.raft.log.snapshot).toEqual(metaOf(4, 1))
  })

  test('a snapshot of uncommitted entries violates StateMachineSafety; an older snapshot is ignored', () => {
    const leader = compactedLeader()
    leader.propose('x') // entry 6, which no follower has
    expect(() => leader.step({ type: 'compacted', meta: metaOf(6, 3) })).toThrow('StateMachineSafety')
    expect(leader.step({ type: 'compacted', meta: metaOf(2, 1) }).all).toEqual([])
    expect(leader.raft.log.snapshot).toEqual(META)
  })
})

describe('InstallSnapshot, leader (Raft §7)', () => {
  test('a follower that lacks compacted entries gets the snapshot in chunks, and then the rest', () => {
    const leader = compactedLeader()
    // `meta: null` asks the runtime for its newest snapshot.
    expect(reportEmptyLog(leader).of('read-snapshot')).toEqual([
      { type: 'read-snapshot', to: B, meta: null, offset: 0, bytesMax: CHUNK_BYTES },
    ])
    for (const { serial, offset } of [
      { serial: 1, offset: 0 },
      { serial: 2, offset: CHUNK_BYTES },
    ]) {
      expect(deliverDiskChunk(leader, diskChunk(META, offset))[0]?.message).toEqual(chunk(META, offset))
      const next = leader.receive(B, reply({ serial, nextOffset: offset + CHUNK_BYTES })).of('read-snapshot')
      expect(next).toMatchObject([{ meta: META, offset: offset + CHUNK_BYTES }])
    }
    expect(deliverDiskChunk(leader, diskChunk(META, 12))[0]?.message.done).toBe(true)
    const effects = leader.receive(B, installedReply({ serial: 3 }))
    expect(effects.sent('append-entries', B)[0]?.message).toMatchObject({ prevIndex: 4, prevTerm: 2 })
    // b holds the entries up to 4, and entry 5 is on its way.
    expect(leader.leader.progress.get(B)).toMatchObject({ match: 4, next: 6, mode: { type: 'pipelining' } })
  })

  test('trimming keeps the entries that a follower needs after the snapshot that it is receiving', () => {
    const leader = transferringLeader()
    const baseAfterTrimming = () => {
      trimRaftLogToBytes(leader.raft, 0)
      return leader.raft.log.base.lastIndex
    }
    leader.receive(B, reply({ serial: 1, nextOffset: 6 }))

    // While b receives the snapshot up to entry 4, the leader commits up to 7, and takes a newer snapshot.
    // That compaction drops nothing after entry 4.
    leader.propose('one', 'two')
    leader.durable()
    reportMatch(leader, C, 7)
    leader.raft.log.compact(asLogIndex(4), metaOf(7, 3))
    expect(baseAfterTrimming()).toBe(4)

    // The entries 5 to 7 stay until b has them too.
    leader.receive(B, installedReply({ serial: 1 }))
    expect(baseAfterTrimming()).toBe(4)
    reportMatch(leader, B, 7)
    expect(baseAfterTrimming()).toBe(7)
  })

  test('a chunk without an answer is sent again only when a later heartbeat has been answered', () => {
    const leader = transferringLeader()
    // The wait is longer than `snapshotRetryTicks`, but b answers no heartbeat during it.
    expect(leader.tick(6).of('read-snapshot')).toEqual([])
    reportEmptyLog(leader, { round: 3 })
    expect(leader.tick(1).of('read-snapshot')).toMatchObject([{ offset: 0, meta: META }])
  })

  test('the reply to the first copy of a chunk counts, even if the chunk was sent again meanwhile', () => {
    const leader = transferringLeader()
    leader.tick(limits.snapshotRetryTicks)
    reportEmptyLog(leader, { round: 3 })
    leader.tick(1)
    expect(deliverDiskChunk(leader, diskChunk(META, 0)), 'the second copy').toHaveLength(1)
    expect(leader.receive(B, reply({ serial: 1, nextOffset: 6 })).of('read-snapshot')).toMatchObject([
      { offset: 6 },
    ])
  })

  test('a chunk that is read twice is sent once, and a repeated reply causes no further read', () => {
    const leader = transferringLeader()
    expect(deliverDiskChunk(leader, diskChunk(META, 0))).toEqual([])

    const firstReply = reply({ serial: 1, nextOffset: 6 })
    leader.receive(B, firstReply)
    // The reply is repeated before the second chunk is sent, and again afterwards.
    expect(leader.receive(B, firstReply).of('read-snapshot')).toEqual([])
    deliverDiskChunk(leader, diskChunk(META, 6))
    expect(leader.receive(B, firstReply).of('read-snapshot')).toEqual([])
  })

  test('the leader starts over if the follower asks for offset 0, as it does after a restart', () => {
    const leader = transferringLeader()
    leader.receive(B, reply({ serial: 1, nextOffset: 6 }))
    deliverDiskChunk(leader, diskChunk(META, 6))
    expect(leader.receive(B, reply({ serial: 2, nextOffset: 0 })).of('read-snapshot')).toMatchObject([
      { offset: 0 },
    ])
  })

  test('if the runtime has a newer snapshot by now, that one is sent from its start', () => {
    const leader = transferringLeader()
    leader.receive(B, reply({ serial: 1, nextOffset: 6 }))
    expect(deliverDiskChunk(leader, diskChunk(metaOf(5, 3), 6))).toEqual([])
    expect(deliverDiskChunk(leader, diskChunk(metaOf(5, 3), 0))[0]?.message).toMatchObject({
      meta: metaOf(5, 3),
      offset: 0,
    })
  })

  test('if the leader compacts its log further during a transfer, it then sends the newer snapshot', () => {
    const leader = transferringLeader()
    leader.compact({ meta: metaOf(5, 3), bytes: bytesOf(STATE) })
    const effects = leader.receive(B, installedReply({ serial: 1 }))
    expect(effects.of('read-snapshot')).toMatchObject([{ meta: null, offset: 0 }])
  })

  test('chunks are bounded: a larger one is a bug of the runtime', () => {
    const leader = compactedLeader()
    reportEmptyLog(leader)
    const tooLarge = { meta: META, offset: 0, bytes: bytesOf(STATE), done: true }
    expect(() => deliverDiskChunk(leader, tooLarge)).toThrow(RangeError)
  })
})

describe('InstallSnapshot, follower (Raft §7)', () => {
  test('chunks go to the runtime; the last one replaces log and state, and the reply waits for it', () => {
    const follower = new Member({ disk: diskOf(2, [1, 1, 1, 1, 1]) })
    expect(follower.receive(B, chunk(META, 0)).sent('snapshot-reply')[0]?.message).toMatchObject({
      installed: false,
      nextOffset: 6,
    })
    follower.receive(B, chunk(META, 6))
    // The old log stays until the last chunk arrives.
    expect(follower.terms).toEqual([1, 1, 1, 1, 1])
    const effects = follower.receive(B, chunk(META, 12))
    const [install] = effects.of('install')
    const [sentReply] = effects.sent('snapshot-reply', B)
    expect(sentReply).toMatchObject({ after: install?.write, message: { installed: true, lastIndex: 4 } })
    expect(textOf(follower.written.snapshot.bytes)).toBe(STATE)
    expect(follower.raft.commit).toBe(4)
    expect(follower.raft.log.last).toBe(4)
    expect(follower.raft.log.lastTerm).toBe(2)
  })

  test('late, repeated and outdated chunks change nothing', () => {
    const follower = new Member()
    follower.receive(B, chunk(META, 0))
    expect(follower.receive(B, chunk(META, 12)).of('install')).toEqual([]) // an earlier chunk is missing
    follower.receive(B, chunk(META, 6))
    const repeated = follower.receive(B, chunk(META, 0))
    expect(repeated.of('install')).toEqual([])
    expect(repeated.sent('snapshot-reply')[0]?.message).toMatchObject({ installed: false, nextOffset: 12 })
    expect(follower.receive(B, chunk(metaOf(2, 1), 0)).of('install')).toEqual([]) // an older snapshot
    follower.receive(B, chunk(META, 12))

    // The snapshot is now installed, and each late chunk is answered accordingly.
    for (const offset of [0, 6, 12]) {
      const late = follower.receive(B, chunk(META, offset))
      expect(late.of('install')).toEqual([])
      expect(late.sent('snapshot-reply')[0]?.message.installed).toBe(true)
    }
    // A leader of an earlier term is only told the current one. The reply names no round and no chunk.
    const stale = follower.receive(B, chunk(metaOf(9, 2), 0, { term: 2 }))
    expect(stale.of('install')).toEqual([])
    expect(stale.sent('snapshot-reply')[0]?.message).toMatchObject({ term: 3, round: 0, serial: 0 })
  })

  test('chunks of two leaders are never mixed', () => {
    const follower = new Member()
    follower.receive(B, chunk(META, 0))
    const other = follower.receive(C, chunk(META, 6, { term: 4 }))
    expect(other.of('install')).toEqual([])
    expect(other.sent('snapshot-reply')[0]?.message.nextOffset).toBe(0)
    expect(follower.receive(C, chunk(META, 0, { term: 4 })).of('install')).toHaveLength(1)
  })

  test('a log that has the snapshot’s last entry keeps what follows it (Raft §7, receiver rule 6)', () => {
    const follower = new Member({ disk: diskOf(2, [1, 1, 2, 2, 2]) })
    const effects = follower.receive(B, chunk(META, 0))
    expect(effects.committed).toEqual([1, 2, 3, 4])
    expect(effects.of('install')).toEqual([])
    expect(effects.sent('snapshot-reply')[0]?.message.installed).toBe(true)
    expect(follower.raft.log.last).toBe(5)
  })

  test('an append that begins inside the installed snapshot adds the entries after it', () => {
    const follower = new Member()
    for (const offset of [0, 6, 12]) follower.receive(B, chunk(META, offset))
    const effects = follower.receive(B, {
      type: 'append-entries',
      term: asTerm(3),
      round: 2,
      prevIndex: asLogIndex(2),
      prevTerm: asTerm(1),
      commit: asLogIndex(5),
      entries: logOf(1, 1, 2, 2, 3).filter(({ index }) => index > 2),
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
        entries: logOf(1, 1, 2, 2).filter(({ index }) => index > 3),
      })
      // The write deletes the whole old log, so the new entry 4 survives another restart.
      expect(effects.of('persist')[0]?.record.truncateFrom).toBe(1)
      expect(new Member({ disk: member.written }).raft.log.last).toBe(4)
    })
  }

  test('a log that begins at entry 3, without a snapshot before it, violates LogMatching', () => {
    const disk = diskOf(2, [1, 1, 2, 2, 2])
    const gap = { ...disk, entries: disk.entries.filter(({ index }) => index > 2) }
    expect(() => new Member({ disk: gap })).toThrow('LogMatching')
  })
})
