/**
 * The Raft slideshows of chapter 12. test/workbench/learn/page/chapters/slideshow-captions.test.ts checks
 * every caption against the cores' state.
 *
 * `deliver(n)` delivers n waves of messages. One wave is all that is in flight, so two make a round trip.
 */
import type { SlideshowFrame } from '../slideshow/frame.ts'
import { ScriptedRaftCluster } from './scripted-raft-cluster.ts'

const threeEmptyServers = () =>
  new ScriptedRaftCluster({ logs: { S1: [], S2: [], S3: [] }, timeouts: { S1: 15, S2: 12, S3: 18 } })

/** Shows timers, a first election and heartbeats. A request and its reply have separate frames. */
export function firstElectionSlideshow(): readonly SlideshowFrame[] {
  const cluster = threeEmptyServers()
  cluster.draw(
    'Three servers start as followers, without a leader. Each has an election timer with a random timeout, here 15, 12 and 18 ticks. It is the ring around the server.',
    { cites: 'Raft §5.2' },
  )

  cluster.tick(12)
  cluster.draw('The timer of S2 runs out first. It becomes a candidate in term 1, and votes for itself.')

  cluster.deliver(1)
  cluster.draw('S2 sends RequestVote to the others. Each has one vote in a term, and gives it to S2.')

  cluster.deliver(1)
  cluster.draw(
    'The votes arrive, and two of three make S2 the leader. It begins its log with an empty entry, shown by its term, 1.',
  )

  cluster.deliver(1)
  cluster.draw('The leader sends this entry in an AppendEntries message, and its followers store it.')

  cluster.deliver(1)
  cluster.draw('They reply. An entry of the leader’s own term is committed once a majority has it on disk.', {
    cites: 'Raft §5.3',
  })

  cluster.deliverUndrawn()
  cluster.tick(2)
  cluster.deliver(1)
  cluster.draw(
    'Every 2 ticks, the leader sends a heartbeat: an AppendEntries without entries. It starts the timers again, so nobody starts an election.',
  )
  return cluster.frames
}

/** Shows a command, the death of its leader, and a second election. */
export function leaderCrashSlideshow(): readonly SlideshowFrame[] {
  const cluster = threeEmptyServers()
  cluster.timeOut('S2')
  cluster.deliverUndrawn()
  cluster.draw('') // The messages of the setup go into this frame, which is dropped at the end.

  cluster.propose('S2', 'a')
  cluster.draw('S2 leads term 1. The command of a client becomes the second entry of its log.')

  cluster.deliver(1)
  cluster.draw('The leader sends the entry with AppendEntries, and its followers store it.')

  cluster.deliver(1)
  cluster.draw(
    'They reply, and the leader commits the entry. The followers learn this from its next message.',
  )

  cluster.deliverUndrawn()
  cluster.crash('S2')
  cluster.tick(14) // One tick less than the timeout of S1.
  cluster.draw('S2 crashes, and the heartbeats stop. The followers hear nothing, so their timers run on.')

  cluster.tick(1)
  cluster.deliver(1)
  cluster.draw('The timer of S1 runs out first. It asks for votes in term 2, with RequestVote.')

  cluster.deliver(1)
  cluster.draw(
    'The vote of S3 makes S1 the leader of term 2. It has both committed entries, so nothing is lost.',
    { tone: 'good' },
  )
  return cluster.frames.slice(1)
}

/** Shows a server that returns from a partition, first in the paper's Raft and then with pre-votes. */
export function preVoteSlideshow(): readonly SlideshowFrame[] {
  const clusterWithS3CutOff = ({ preVotes }: { readonly preVotes: boolean }) => {
    const cluster = new ScriptedRaftCluster({ logs: { S1: [], S2: [], S3: [] }, preVotes })
    cluster.elect('S1')
    cluster.deliverUndrawn()
    for (const other of ['S1', 'S2']) cluster.cut('S3', other)
    cluster.draw('') // The messages of the setup go into this frame, which is dropped at the end.
    return cluster
  }
  const letS3TimeOut = (cluster: ScriptedRaftCluster) => {
    cluster.timeOut('S3')
    cluster.deliver(1)
  }
  const withoutPreVotes = clusterWithS3CutOff({ preVotes: false })
  withoutPreVotes.draw(
    'S1 leads term 1, and S3 is cut off. S1 and S2 are a majority, so they do not need it.',
  )

  for (let i = 0; i < 2; i++) letS3TimeOut(withoutPreVotes)
  withoutPreVotes.draw('S3 times out twice, and begins a new term each time. Nobody hears it.')

  withoutPreVotes.healAll()
  letS3TimeOut(withoutPreVotes)
  withoutPreVotes.draw(
    'The links heal. The next RequestVote of S3 has term 4, so the healthy leader must step down.',
    { tone: 'bad' },
  )

  const withPreVotes = clusterWithS3CutOff({ preVotes: true })
  for (let i = 0; i < 2; i++) letS3TimeOut(withPreVotes)
  withPreVotes.draw(
    'Our servers first hold a trial round, the pre-vote. S3 gets no answer, so it stays in term 1.',
    { cites: 'Raft thesis §9.6' },
  )

  withPreVotes.healAll()
  letS3TimeOut(withPreVotes)
  withPreVotes.draw('The links heal, and S3 asks again whether the others would vote for it.')

  withPreVotes.deliver(1)
  withPreVotes.draw('They would not, because they have a leader. So S1 still leads term 1.', { tone: 'good' })
  return [...withoutPreVotes.frames.slice(1), ...withPreVotes.frames.slice(1)]
}

/**
 * Shows why the longest log must not win an election. S1 led terms 5, 6 and 7, but only its entry of term 5
 * reached the others. S2 then commits an entry in term 8. S1 has the longest log, but it lacks that entry.
 */
export function longestLogMustNotWinSlideshow({
  longestLogWins,
}: {
  readonly longestLogWins: boolean
}): readonly SlideshowFrame[] {
  const cluster = new ScriptedRaftCluster({ logs: { S1: [5, 6, 7], S2: [5], S3: [5] }, longestLogWins })
  cluster.crash('S1')
  cluster.draw('S1 led terms 5, 6 and 7, and has crashed. Only its entry of term 5 reached the others.')

  cluster.elect('S2')
  cluster.deliver(2)
  cluster.deliverUndrawn()
  cluster.draw(
    'S2 is elected in term 8. Its new entry is of its own term and on two of three disks, so it is committed.',
  )

  cluster.crash('S2')
  cluster.restart('S1')
  cluster.draw('Now S2 crashes, and S1 comes back. S1 has the longest log, but it lacks the committed entry.')

  cluster.startElection('S1')
  cluster.deliver(2)
  cluster.draw(
    'S1 times out, and asks for votes in term 8. S3 refuses, because it has voted for S2 in that term.',
  )

  cluster.startElection('S1')
  if (longestLogWins) {
    cluster.deliver(2)
    cluster.draw(
      'S1 tries again. With the wrong rule, S3 compares only the lengths of the logs, and votes for S1. So S1 leads term 9.',
    )
    cluster.deliver(3)
    cluster.draw(
      'To copy the log of S1, S3 would have to delete the committed entry of term 8. Our code stops S3 instead (LeaderCompleteness).',
      { tone: 'bad' },
    )
    return cluster.frames
  }
  cluster.deliver(2)
  cluster.draw(
    'S1 tries term 9, and S3 refuses again: the last entry of S1 has term 7, and its own has term 8. The higher last term counts before the length.',
    { cites: 'Raft §5.4.1' },
  )

  cluster.startElection('S3')
  cluster.deliver(2)
  cluster.draw('Then S3 times out. By the same rule, S1 votes for it, and S3 leads term 10.')

  cluster.deliver(4)
  cluster.draw(
    'S1 deletes its entries of terms 6 and 7, which were never committed, and copies the log of S3. The committed entry is safe.',
    { tone: 'good', cites: 'Raft §5.3' },
  )
  return cluster.frames
}

/**
 * Shows the consistency check, with a leader that goes back by one entry after each refusal. The logs are
 * those of the Raft lecture of MIT's course 6.824.
 */
export function consistencyCheckSlideshow(): readonly SlideshowFrame[] {
  const logs = { S1: [3], S2: [3, 3, 4], S3: [3, 3, 5] }
  const cluster = new ScriptedRaftCluster({ logs, backsUpByOneEntry: true, showsNextIndex: true })
  cluster.elect('S3')
  cluster.draw(
    'S3 is elected in term 6, and appends entry 4. For each follower it keeps nextIndex, the next entry to send. It guesses that both lack only entry 4.',
  )

  cluster.deliver(1)
  cluster.draw(
    'AppendEntries carries entry 4, and names the entry before it: term 5 at index 3. A follower takes entry 4 only if it has that entry. This is the consistency check.',
    { cites: 'Raft §5.3' },
  )

  cluster.deliver(1)
  cluster.draw(
    'Both refuse: S2 has term 4 at index 3, and S1 has nothing there. So S3 sets each nextIndex back by one, to 3.',
  )

  cluster.deliver(1)
  cluster.draw(
    'S3 sends entries 3 and 4, and names term 3 at index 2. S2 has that entry, so the logs agree up to there. S2 replaces its entry of term 4.',
  )

  cluster.deliver(1)
  cluster.draw(
    'S2 confirms, and its nextIndex becomes 5. S1 has no entry at index 2 either, so its nextIndex goes back to 2.',
  )

  cluster.deliver(1)
  cluster.draw('S3 names term 3 at index 1. S1 has that entry, and takes the three after it.')

  cluster.deliver(1)
  cluster.draw(
    'All logs agree, but each step back took a round trip. Our leader is faster, because a refusal carries hints. We hid them for this run, and the next three runs show them.',
    { tone: 'good' },
  )
  return cluster.frames
}

/**
 * The three cases of fast log backtracking: the follower's log, its refusal, and what the leader concludes.
 */
const BACKTRACKING_CASES = {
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
export function fastLogBacktrackingSlideshow(
  caseName: keyof typeof BACKTRACKING_CASES,
): readonly SlideshowFrame[] {
  const { log, refusal, conclusion } = BACKTRACKING_CASES[caseName]
  const cluster = new ScriptedRaftCluster({
    logs: { S1: log, S2: [4, 6, 6], S3: [4, 6, 6] },
    showsNextIndex: true,
  })
  cluster.crash('S1')
  cluster.draw(`S1 is down, with the log ${log.join(' ')}. It has missed both entries of term 6.`)

  cluster.elect('S2')
  cluster.deliver(2)
  cluster.deliverUndrawn()
  cluster.draw('S2 is elected in term 7. It does not know what S1 has, and assumes the same log as its own.')

  cluster.restart('S1')
  cluster.heartbeat('S2')
  cluster.deliver(1)
  cluster.draw('S1 comes back. The next heartbeat also checks its log: does it have term 6 at index 3?')

  cluster.deliver(1)
  cluster.draw(`S1 refuses. ${refusal}`)

  cluster.deliver(1)
  cluster.draw(conclusion)

  cluster.deliver(1)
  cluster.draw(
    'The logs agree after one refusal. A leader that goes back by one entry at a time would have needed two, and far more with long logs.',
    { tone: 'good', cites: 'Raft §5.3' },
  )
  return cluster.frames
}

/** S2 votes for S1, restarts, and is asked again in the same term. With `forgetful`, it has lost its vote. */
export function forgottenVoteSlideshow({
  forgetful,
}: {
  readonly forgetful: boolean
}): readonly SlideshowFrame[] {
  const cluster = new ScriptedRaftCluster({ logs: { S1: [], S2: [], S3: [] } })
  cluster.cut('S1', 'S3')
  cluster.startElection('S1')
  cluster.deliver(1)
  cluster.draw('S1 and S3 cannot reach each other, but both can reach S2. S1 becomes a candidate in term 1.')

  cluster.deliver(1)
  cluster.draw('S2 votes for S1. With its own vote, S1 has a majority, and leads term 1.')

  cluster.cut('S1', 'S2')
  cluster.crash('S2')
  cluster.deliver(1)
  cluster.draw('S2 crashes, and S1 is cut off before its first entry arrives. S3 knows nothing of term 1.')

  cluster.restart('S2', { forgetful })
  cluster.draw(
    forgetful
      ? 'S2 comes back. It kept its term and its vote only in memory, so it has forgotten both.'
      : 'S2 comes back, and reads from its disk that it voted for S1 in term 1.',
  )

  cluster.startElection('S3')
  if (forgetful) {
    cluster.deliver(2)
    cluster.draw('S3 times out, and S2 votes a second time in term 1. Now this term has two leaders.', {
      tone: 'bad',
      cites: 'Raft §5.2',
    })
    cluster.healAll()
    cluster.deliver(1)
    cluster.draw(
      'The links heal, and S1 hears from another leader of its own term. Their logs could differ unnoticed, so our code stops S1 (ElectionSafety).',
      { tone: 'bad' },
    )
    return cluster.frames
  }
  cluster.deliver(2)
  cluster.draw('S3 times out, and asks for votes in term 1. S2 refuses, because it has voted in that term.')

  cluster.startElection('S3')
  cluster.deliver(2)
  cluster.draw(
    'S3 tries again, and wins term 2. S1 still believes that it leads term 1, but it cannot commit anything alone.',
  )

  cluster.healAll()
  cluster.deliver(2)
  cluster.draw('The links heal. S1 sees the higher term, and becomes a follower. No term had two leaders.', {
    tone: 'good',
    cites: 'Raft §5.1',
  })
  return cluster.frames
}

/** All servers restart, and rebuild commitIndex, lastApplied and the state machine from their logs. */
export function volatileStateSlideshow(): readonly SlideshowFrame[] {
  const logs = { S1: [], S2: [], S3: [] }
  const cluster = new ScriptedRaftCluster({ logs, showsStateMachine: true })
  cluster.elect('S1')
  for (let i = 0; i < 2; i++) cluster.propose('S1', 'add 1')
  cluster.deliverUndrawn()
  cluster.draw(
    'After the empty entry of S1, two commands have each added 1 to x. All know that three entries are committed (commitIndex), and have applied them (lastApplied).',
  )

  for (const id of Object.keys(logs)) {
    cluster.crash(id)
    cluster.restart(id)
  }
  cluster.draw(
    'The power fails, and all three restart. The term, the vote and the log were on the disk. commitIndex, lastApplied and x were in memory, and are 0 again.',
    { cites: 'Raft, Figure 2' },
  )

  cluster.startElection('S2')
  cluster.deliver(2)
  cluster.draw(
    'S2 is elected. Nobody knows what is committed, but no vote depends on that: voters compare logs, so the winner has every committed entry.',
    { cites: 'Raft §5.4.1' },
  )

  cluster.deliver(2)
  cluster.draw(
    'A majority stores the empty entry of S2, which commits all before it. So S2 has found commitIndex again. It applies its log from the start, and x is 2.',
    { cites: 'Raft §8' },
  )

  cluster.deliver(1)
  cluster.draw('The next message carries commitIndex to the followers, and they apply their logs, too.', {
    tone: 'good',
  })

  cluster.draw(
    'lastApplied says what x contains, so it must be lost together with x. Had it stayed 3, both commands would be skipped. A snapshot therefore stores the two together.',
    { tone: 'good', cites: 'Raft §7' },
  )
  return cluster.frames
}

/**
 * A follower returns after the leader has compacted the entries that the follower needs, so it gets a
 * snapshot. Later an old duplicate of that snapshot arrives.
 */
export function lateSnapshotSlideshow(): readonly SlideshowFrame[] {
  const cluster = new ScriptedRaftCluster({ logs: { S1: [1, 1], S2: [1, 1], S3: [1] } })
  cluster.crash('S3')
  cluster.draw('S3 is down, and has only the first entry.')

  cluster.elect('S1')
  cluster.deliver(2)
  cluster.deliverUndrawn()
  cluster.draw('S1 is elected in term 2, and commits three entries without S3.')

  cluster.compact('S1')
  cluster.draw('To save space, S1 replaces these entries by a snapshot of the state that they produce.', {
    cites: 'Raft §7',
  })

  cluster.restart('S3')
  cluster.propose('S1', 'a')
  const snapshotChunks = cluster.deliver(1).filter(({ message }) => message.type === 'snapshot-chunk')
  cluster.draw(
    'S3 comes back, and a client adds a fourth entry. S1 no longer has entries 2 and 3, so it sends S3 the snapshot.',
  )

  cluster.deliver(2)
  cluster.deliverUndrawn()
  cluster.draw('S3 confirms the snapshot, and gets the fourth entry in the usual way.')

  for (const chunk of snapshotChunks) cluster.sendDuplicate(chunk)
  cluster.deliver(2)
  cluster.draw(
    'A delayed copy of the snapshot arrives. S3 is already past it, so it changes nothing, and keeps the fourth entry.',
    { tone: 'good' },
  )
  return cluster.frames
}
