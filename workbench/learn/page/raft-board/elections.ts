/** Shows which servers can win an election with the logs that the reader has entered. */
import { listOf } from '../../../../runtime/list-text.ts'
import type { SlideshowFrame } from '../slideshow/frame.ts'
import { ScriptedRaftCluster } from './scripted-raft-cluster.ts'

const SERVERS_MIN = 2
const SERVERS_MAX = 7
const ENTRIES_PER_LOG_MAX = 12
/** A term has at most two digits, which `parseTerms` checks. */
const TERM_MAX = 99
/** An error quotes at most this much of a word that is not a term. */
const QUOTED_LENGTH_MAX = 12

/**
 * Lets each server run for election once, each time in a new cluster with the same logs.
 *
 * @param texts - for each server, the terms in its log, such as `5 6 7`.
 * @throws {RangeError} the logs are malformed, too large for the board, or impossible in Raft. The message
 * is written for the reader.
 */
export function simulateElectionPerCandidate(
  texts: Readonly<Record<string, string>>,
): readonly SlideshowFrame[] {
  const logs = Object.fromEntries(Object.entries(texts).map(([id, text]) => [id, parseTerms(id, text)]))
  const serverCount = Object.keys(logs).length
  if (serverCount < SERVERS_MIN || serverCount > SERVERS_MAX)
    throw new RangeError(`${serverCount} servers; the board shows ${SERVERS_MIN} to ${SERVERS_MAX}`)
  checkLogMatching(logs)
  const initialCluster = new ScriptedRaftCluster({ logs })
  initialCluster.draw(
    'A server votes only for a log that is at least as up to date as its own: the last terms decide, and then the lengths. Each server gets one try, always from these logs.',
    { cites: 'Raft §5.4.1' },
  )
  const winners: string[] = []
  const electionFrames = Object.keys(logs).flatMap((id) => {
    const cluster = new ScriptedRaftCluster({ logs })
    cluster.startElection(id)
    // Deliver two waves of messages: the requests for votes, and then the replies.
    const voters = cluster
      .deliver(2)
      .flatMap(({ from, message }) => (message.type === 'vote-reply' && message.granted ? [from] : []))
    cluster.deliverUndrawn(() => cluster.leaders.length > 0)
    const won = cluster.leaders.includes(id)
    if (won) winners.push(id)
    const support =
      voters.length === 0
        ? 'Every other log is more up to date, so nobody else votes for it.'
        : `Its log is up to date enough for ${listOf(voters)}.`
    const result = won ? 'With its own vote, it has a majority, and is elected.' : 'It is not elected.'
    cluster.draw(`Suppose that ${id} times out first. ${support} ${result}`, { tone: won ? 'good' : 'plain' })
    return cluster.frames
  })
  initialCluster.draw(
    `With these logs, ${listOf(winners)} can be elected. The timers decide who tries first.`,
  )
  // The first and the last frame both show the logs as the reader has entered them.
  return initialCluster.frames.toSpliced(1, 0, ...electionFrames)
}

function parseTerms(id: string, text: string): readonly number[] {
  const words = text.trim() === '' ? [] : text.trim().split(/[\s,]+/)
  if (words.length > ENTRIES_PER_LOG_MAX)
    throw new RangeError(`${id}: ${words.length} entries; the board has room for ${ENTRIES_PER_LOG_MAX}`)
  const terms = words.map((word) => {
    if (!/^\d{1,2}$/.test(word) || Number(word) === 0)
      throw new RangeError(
        `${id}: "${word.slice(0, QUOTED_LENGTH_MAX)}" is not a term; write numbers from 1 to ${TERM_MAX}, for example 5 6 7`,
      )
    return Number(word)
  })
  for (const [i, term] of terms.entries())
    if (term < (terms[i - 1] ?? 0))
      throw new RangeError(`${id}: ${term} follows ${terms[i - 1]}; terms never decrease along a log`)
  return terms
}

/**
 * Checks that two logs with the same term at the same index are equal up to that index (Raft §5.3, Log
 * Matching).
 */
function checkLogMatching(logs: Readonly<Record<string, readonly number[]>>): void {
  const ids = Object.keys(logs)
  for (const a of ids)
    for (const b of ids) {
      const ours = logs[a] ?? []
      const theirs = logs[b] ?? []
      const firstDifferenceIndex = ours.findIndex((term, i) => i < theirs.length && term !== theirs[i])
      const laterMatchIndex = ours.findIndex(
        (term, i) => firstDifferenceIndex !== -1 && i > firstDifferenceIndex && term === theirs[i],
      )
      if (laterMatchIndex !== -1)
        throw new RangeError(
          `${a} and ${b} both have term ${ours[laterMatchIndex]} at index ${laterMatchIndex + 1} but differ at index ${firstDifferenceIndex + 1}: that cannot happen (log matching, Raft §5.3)`,
        )
    }
}
