/** The Raft examples of chapter 12. Each function returns a series of pictures. */
import type { StageFrame } from '../stage/frame.ts'
import { RaftBoard } from './raft-board.ts'

/**
 * Shows why the longest log must not win an election. S1 led terms 5, 6 and 7, but only its entry of term 5
 * reached the others. S2 then commits an entry in term 8. S1 has the longest log, but it lacks that entry.
 */
export function whyNotTheLongest({
  longestLogWins,
}: {
  readonly longestLogWins: boolean
}): readonly StageFrame[] {
  const board = new RaftBoard({ logs: { S1: [5, 6, 7], S2: [5], S3: [5] }, longestLogWins })
  board.crash('S1')
  board.draw(
    'S1 led terms 5, 6 and 7. Its entry of term 5 reached all three. Its entries of terms 6 and 7 reached no other server.',
  )
  board.stand('S2')
  board.deliverAll()
  board.draw(
    'S2 leads term 8. Its entry is on two of three disks. So it is committed, and clients may have their answer.',
  )
  board.crash('S2')
  board.restart('S1')
  board.draw('Now S2 crashes, and S1 comes back. S1 has the longest log: 5 6 7, where S3 has 5 8.')
  board.stand('S1')
  board.deliverAll()
  board.draw('S1 asked in term 7, and learns that term 8 has begun. It asks again in a newer term.')
  board.stand('S1')
  board.deliverAll()
  if (board.violation !== null) return board.frames
  board.draw(
    'S1 gets no vote, because its last entry has term 7, and the last entry of S3 has term 8. The committed entry is safe.',
    {
      tone: 'good',
      cites: 'Raft §5.4.1',
    },
  )
  board.restart('S2')
  board.stand('S3')
  board.deliverAll()
  board.draw(
    'S3 is elected instead. S1 deletes its entries of terms 6 and 7, which were never committed, and takes the entry of term 8.',
    {
      tone: 'good',
      cites: 'Raft §5.3',
    },
  )
  return board.frames
}

type BackupCase = 'leader-lacks-term' | 'leader-has-term' | 'log-too-short'

const FOLLOWERS: Readonly<Record<BackupCase, readonly number[]>> = {
  'leader-lacks-term': [4, 5, 5],
  'leader-has-term': [4, 4, 4],
  'log-too-short': [4],
}

const BACKED_UP: Readonly<Record<BackupCase, string>> = {
  'leader-lacks-term':
    'The leader has no entry of term 5 (XTerm). It skips all entries of this term, and continues from XIndex, which is 2.',
  'leader-has-term':
    'The leader has an entry of term 4 (XTerm). The logs may agree up to its last entry of this term, so it continues after that entry, from index 2.',
  'log-too-short': 'The log of the follower ends at index 1 (XLen). The leader continues from index 2.',
}

/**
 * S2 is the leader, and its log has the terms 4 6 6. It must find the index where the log of S1 begins to
 * differ.
 */
export function fastBackup(which: BackupCase): readonly StageFrame[] {
  const board = new RaftBoard({ logs: { S1: FOLLOWERS[which], S2: [4, 6, 6], S3: [4, 6, 6] } })
  board.cut('S1', 'S2')
  board.cut('S1', 'S3')
  board.draw('S1 has been away. S2 and S3 have 4 6 6.')
  board.stand('S2')
  board.deliverAll()
  board.heal()
  board.draw('S2 leads term 7 and S1 is back. S2 does not know what S1 has.')
  board.heartbeat('S2')
  board.deliverAll()
  board.draw(`${BACKED_UP[which]} One refusal was enough.`, { tone: 'good', cites: 'Raft §5.3' })
  return board.frames
}

/** S2 votes for S1, restarts, and is asked again in the same term. */
export function forgottenVote({ forgetful }: { readonly forgetful: boolean }): readonly StageFrame[] {
  const board = new RaftBoard({ logs: { S1: [], S2: [], S3: [] } })
  board.cut('S1', 'S3')
  board.draw('There are three empty servers. S1 and S3 cannot reach each other, but both can reach S2.')
  board.stand('S1')
  board.deliverAll(() => board.leaders.includes('S1'))
  board.cut('S1', 'S2')
  board.crash('S2')
  board.deliverAll()
  board.draw(
    'S1 leads term 1, with its own vote and the vote of S2. Before any server learns of this, S1 is cut off, and S2 crashes.',
  )
  board.restart('S2', { forgetful })
  board.draw(
    forgetful
      ? 'S2 comes back. It has forgotten its term and its vote.'
      : 'S2 comes back, and reads from its disk that it voted for S1 in term 1.',
  )
  board.stand('S3')
  if (forgetful) return twoLeaders(board)
  board.deliverAll()
  board.draw('S3 asked in term 0, and learns that term 1 has begun. It asks again in a newer term.')
  board.stand('S3')
  board.deliverAll()
  board.draw(
    'S3 leads term 2, and S1 still believes that it leads term 1. Each term has one leader, and S1 cannot commit anything.',
    {
      tone: 'good',
      cites: 'Raft §5.1',
    },
  )
  return board.frames
}

function twoLeaders(board: RaftBoard): readonly StageFrame[] {
  board.deliverAll(() => board.leaders.includes('S3'))
  board.draw('S2 has voted twice in term 1. So S3 leads this term as well, and the term has two leaders.', {
    tone: 'bad',
    cites: 'Raft §5.2',
  })
  board.heal()
  board.heartbeat('S1')
  board.deliverAll()
  return board.frames
}

/**
 * A follower returns after the leader has compacted the entries that the follower needs, so it gets a
 * snapshot. Later an old duplicate of that snapshot arrives.
 */
export function lateSnapshot(): readonly StageFrame[] {
  const board = new RaftBoard({ logs: { S1: [1, 1], S2: [1, 1], S3: [1] } })
  board.crash('S3')
  board.draw('S3 is down. It has one entry.')
  board.stand('S1')
  board.deliverAll()
  board.compact('S1')
  board.draw('S1 replaces all committed entries by a snapshot. It no longer has the entries that S3 lacks.', {
    cites: 'Raft §7',
  })
  board.restart('S3')
  board.draw('S3 comes back. A client sends S1 another command.')
  board.propose('S1', 'a')
  const sent = board.deliverAll().filter(({ message }) => message.type === 'snapshot-chunk')
  board.draw('S3 has taken the snapshot, and then the entry after it.', { tone: 'good' })
  for (const message of sent) board.again(message)
  board.deliverAll()
  board.draw(
    'An old copy of the snapshot has arrived. S3 already had newer entries, so it changed nothing.',
    {
      tone: 'good',
    },
  )
  return board.frames
}
