/**
 * The Raft runs of chapter 12. Each function returns a picture for each stop.
 * test/workbench/learn/page/chapters/raft-stops.test.ts holds every sentence to the state of the cores.
 */
import type { SlideshowFrame } from '../stage/frame.ts'
import { ScriptedRaftCluster } from './scripted-raft-cluster.ts'

const threeEmptyServers = () =>
  new ScriptedRaftCluster({ logs: { S1: [], S2: [], S3: [] }, timeouts: { S1: 15, S2: 12, S3: 18 } })

/** Shows timers, a first election and heartbeats. Each request has a picture before that of its reply. */
export function firstElectionScene(): readonly SlideshowFrame[] {
  const board = threeEmptyServers()
  board.draw(
    'Three servers start as followers, without a leader. Each has an election timer with a random timeout, here 15, 12 and 18 ticks. It is the ring around the server.',
    { cites: 'Raft §5.2' },
  )
  board.tick(12)
  board.draw('The timer of S2 runs out first. It becomes a candidate in term 1, and votes for itself.')
  board.deliver(1)
  board.draw('S2 asks the others for their votes. Each has one vote in a term, and gives it to S2.')
  board.deliver(1)
  board.draw(
    'The votes arrive, and two of three make S2 the leader. It begins its log with an empty entry, shown by its term, 1.',
  )
  board.deliver(1)
  board.draw('The leader sends this entry to its followers, which store it.')
  board.deliver(1)
  board.draw('They reply. An entry of the leader’s own term is committed once a majority has it on disk.', {
    cites: 'Raft §5.3',
  })
  board.settle()
  board.tick(2)
  board.deliver(1)
  board.draw(
    'Every 2 ticks, the leader sends a heartbeat, which starts the timers again. While heartbeats arrive, nobody starts an election.',
  )
  return board.frames
}

/** Shows a command, the death of its leader, and a second election. */
export function leaderCrashScene(): readonly SlideshowFrame[] {
  const board = threeEmptyServers()
  board.timeOut('S2')
  board.settle()
  board.draw('')
  board.propose('S2', 'a')
  board.draw('S2 leads term 1. The command of a client becomes the second entry of its log.')
  board.deliver(1)
  board.draw('The leader sends the entry to its followers, which store it.')
  board.deliver(1)
  board.draw('They reply, and the leader commits the entry. The followers learn this from its next message.')
  board.settle()
  board.crash('S2')
  board.tick(14)
  board.draw('S2 crashes, and the heartbeats stop. The followers hear nothing, so their timers run on.')
  board.tick(1)
  board.deliver(1)
  board.draw('The timer of S1 runs out first. It asks for votes in term 2.')
  board.deliver(1)
  board.draw(
    'The vote of S3 makes S1 the leader of term 2. It has both committed entries, so nothing is lost.',
    {
      tone: 'good',
    },
  )
  return board.frames.slice(1)
}

/** Shows a server that returns from a partition, first in the paper's Raft and then with pre-votes. */
export function preVoteScene(): readonly SlideshowFrame[] {
  const partition = (preVotes: boolean) => {
    const board = new ScriptedRaftCluster({ logs: { S1: [], S2: [], S3: [] }, preVotes })
    board.elect('S1')
    board.settle()
    for (const other of ['S1', 'S2']) board.cut('S3', other)
    board.draw('')
    return board
  }
  const tryOnce = (board: ScriptedRaftCluster) => {
    board.timeOut('S3')
    board.deliver(1)
  }
  const plain = partition(false)
  plain.draw('S1 leads term 1, and S3 is cut off. S1 and S2 are a majority, so they do not need it.')
  for (let i = 0; i < 2; i++) tryOnce(plain)
  plain.draw('S3 times out twice, and begins a new term each time. Nobody hears it.')
  plain.heal()
  tryOnce(plain)
  plain.draw('The links heal. The next request of S3 has term 4, so the healthy leader must step down.', {
    tone: 'bad',
  })
  const careful = partition(true)
  for (let i = 0; i < 2; i++) tryOnce(careful)
  careful.draw(
    'Our servers first hold a trial round, the pre-vote. S3 gets no answer, so it stays in term 1.',
    {
      cites: 'Raft thesis §9.6',
    },
  )
  careful.heal()
  tryOnce(careful)
  careful.draw('The links heal, and S3 asks again whether the others would vote for it.')
  careful.deliver(1)
  careful.draw('They would not, because they have a leader. So S1 still leads term 1.', { tone: 'good' })
  return [...plain.frames.slice(1), ...careful.frames.slice(1)]
}

/**
 * Shows why the longest log must not win an election. S1 led terms 5, 6 and 7, but only its entry of term 5
 * reached the others. S2 then commits an entry in term 8. S1 has the longest log, but it lacks that entry.
 */
export function longestLogMustNotWinScene({
  longestLogWins,
}: {
  readonly longestLogWins: boolean
}): readonly SlideshowFrame[] {
  const board = new ScriptedRaftCluster({ logs: { S1: [5, 6, 7], S2: [5], S3: [5] }, longestLogWins })
  board.crash('S1')
  board.draw('S1 led terms 5, 6 and 7, and has crashed. Only its entry of term 5 reached the others.')
  board.elect('S2')
  board.deliver(2)
  board.settle()
  board.draw(
    'S2 is elected in term 8. Its new entry is of its own term and on two of three disks, so it is committed.',
  )
  board.crash('S2')
  board.restart('S1')
  board.draw('Now S2 crashes, and S1 comes back. S1 has the longest log, but it lacks the committed entry.')
  board.stand('S1')
  board.deliver(2)
  board.draw(
    'S1 times out, and asks for votes in term 8. S3 refuses, because it has voted for S2 in that term.',
  )
  board.stand('S1')
  if (longestLogWins) {
    board.deliver(2)
    board.draw(
      'S1 tries again. With the wrong rule, S3 compares only the lengths of the logs, and votes for S1. So S1 leads term 9.',
    )
    board.deliver(3)
    board.draw(
      'To copy the log of S1, S3 would have to delete the committed entry of term 8. Our code stops S3 instead (LeaderCompleteness).',
      { tone: 'bad' },
    )
    return board.frames
  }
  board.deliver(2)
  board.draw(
    'S1 tries term 9, and S3 refuses again: the last entry of S1 has term 7, and its own has term 8. The higher last term counts before the length.',
    { cites: 'Raft §5.4.1' },
  )
  board.stand('S3')
  board.deliver(2)
  board.draw('Then S3 times out. By the same rule, S1 votes for it, and S3 leads term 10.')
  board.deliver(4)
  board.draw(
    'S1 deletes its entries of terms 6 and 7, which were never committed, and copies the log of S3. The committed entry is safe.',
    { tone: 'good', cites: 'Raft §5.3' },
  )
  return board.frames
}

/** The three cases of fast backup: the follower's log, its refusal, and what the leader concludes. */
const BACKUPS = {
  'leader-lacks-term': {
    log: [4, 5, 5],
    refusal: 'It reports that it has term 5 there (XTerm), and that this term begins at index 2 (XIndex).',
    conclusion: 'S2 has no entry of term 5, so it skips that whole term, and sends its log from index 2.',
  },
  'leader-has-term': {
    log: [4, 4, 4],
    refusal: 'It reports that it has term 4 there (XTerm), and that this term begins at index 1 (XIndex).',
    conclusion: 'S2 has term 4 as well, but only up to index 1. So it sends its log from index 2.',
  },
  'log-too-short': {
    log: [4],
    refusal: 'It reports that it has no entry there, and that its log has the length 1 (XLen).',
    conclusion: 'S2 continues right after the end of that log, and sends its own from index 2.',
  },
} as const

/** Shows how S2, a leader with the log 4 6 6, finds the index where the log of S1 begins to differ. */
export function fastLogBacktrackingScene(which: keyof typeof BACKUPS): readonly SlideshowFrame[] {
  const { log, refusal, conclusion } = BACKUPS[which]
  const board = new ScriptedRaftCluster({ logs: { S1: log, S2: [4, 6, 6], S3: [4, 6, 6] } })
  board.crash('S1')
  board.draw(`S1 is down, with the log ${log.join(' ')}. It has missed both entries of term 6.`)
  board.elect('S2')
  board.deliver(2)
  board.settle()
  board.draw('S2 is elected in term 7. It does not know what S1 has, and assumes the same log as its own.')
  board.restart('S1')
  board.heartbeat('S2')
  board.deliver(1)
  board.draw('S1 comes back. The next heartbeat also checks its log: does it have term 6 at index 3?')
  board.deliver(1)
  board.draw(`S1 refuses. ${refusal}`)
  board.deliver(1)
  board.draw(conclusion)
  board.deliver(1)
  board.draw(
    'The logs agree after one refusal. A leader that goes back by one entry at a time would have needed two, and far more with long logs.',
    { tone: 'good', cites: 'Raft §5.3' },
  )
  return board.frames
}

/** S2 votes for S1, restarts, and is asked again in the same term. */
export function forgottenVoteScene({
  forgetful,
}: {
  readonly forgetful: boolean
}): readonly SlideshowFrame[] {
  const board = new ScriptedRaftCluster({ logs: { S1: [], S2: [], S3: [] } })
  board.cut('S1', 'S3')
  board.stand('S1')
  board.deliver(1)
  board.draw('S1 and S3 cannot reach each other, but both can reach S2. S1 becomes a candidate in term 1.')
  board.deliver(1)
  board.draw('S2 votes for S1. With its own vote, S1 has a majority, and leads term 1.')
  board.cut('S1', 'S2')
  board.crash('S2')
  board.deliver(1)
  board.draw('S2 crashes, and S1 is cut off before its first entry arrives. S3 knows nothing of term 1.')
  board.restart('S2', { forgetful })
  board.draw(
    forgetful
      ? 'S2 comes back. It kept its term and its vote only in memory, so it has forgotten both.'
      : 'S2 comes back, and reads from its disk that it voted for S1 in term 1.',
  )
  board.stand('S3')
  if (forgetful) {
    board.deliver(2)
    board.draw('S3 times out, and S2 votes a second time in term 1. Now this term has two leaders.', {
      tone: 'bad',
      cites: 'Raft §5.2',
    })
    board.heal()
    board.deliver(1)
    board.draw(
      'The links heal, and S1 hears from another leader of its own term. Their logs could differ unnoticed, so our code stops S1 (ElectionSafety).',
      { tone: 'bad' },
    )
    return board.frames
  }
  board.deliver(2)
  board.draw('S3 times out, and asks for votes in term 1. S2 refuses, because it has voted in that term.')
  board.stand('S3')
  board.deliver(2)
  board.draw(
    'S3 tries again, and wins term 2. S1 still believes that it leads term 1, but it cannot commit anything alone.',
  )
  board.heal()
  board.deliver(2)
  board.draw('The links heal. S1 sees the higher term, and becomes a follower. No term had two leaders.', {
    tone: 'good',
    cites: 'Raft §5.1',
  })
  return board.frames
}

/**
 * A follower returns after the leader has compacted the entries that the follower needs, so it gets a
 * snapshot. Later an old duplicate of that snapshot arrives.
 */
export function lateSnapshotScene(): readonly SlideshowFrame[] {
  const board = new ScriptedRaftCluster({ logs: { S1: [1, 1], S2: [1, 1], S3: [1] } })
  board.crash('S3')
  board.draw('S3 is down, and has only the first entry.')
  board.elect('S1')
  board.deliver(2)
  board.settle()
  board.draw('S1 is elected in term 2, and commits three entries without S3.')
  board.compact('S1')
  board.draw('To save space, S1 replaces these entries by a snapshot of the state that they produce.', {
    cites: 'Raft §7',
  })
  board.restart('S3')
  board.propose('S1', 'a')
  const sent = board.deliver(1).filter(({ message }) => message.type === 'snapshot-chunk')
  board.draw(
    'S3 comes back, and a client adds a fourth entry. S1 no longer has entries 2 and 3, so it sends S3 the snapshot.',
  )
  board.deliver(2)
  board.settle()
  board.draw('S3 confirms the snapshot, and gets the fourth entry in the usual way.')
  for (const message of sent) board.again(message)
  board.deliver(2)
  board.draw(
    'A delayed copy of the snapshot arrives. S3 is already past it, so it changes nothing, and keeps the fourth entry.',
    { tone: 'good' },
  )
  return board.frames
}
