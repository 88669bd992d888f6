/**
 * Grades lab 4, in which the logs of a Raft leader and a follower differ. The grader counts the round trips
 * until the logs are equal, and checks that no entry is lost.
 */
import { Rng } from '../../sim/kernel/rng.ts'
import type { AppendEntries, LogEntry } from './contract.ts'
import type { RunnableSubmission } from './protocol.ts'
import { type GraderMove, TestRunRecord } from './run-record.ts'

/** The processes that run the student's code for each role. */
const PROCESS_NAMES = { leader: 'n1', follower: 'n2' } as const
const SEED_COUNT = 400
/** The random logs get longer after this many seeds. */
const SEEDS_PER_LENGTH = 40
const RANDOM_LENGTH_MIN = 2

interface LogPair {
  readonly leader: readonly LogEntry[]
  readonly follower: readonly LogEntry[]
}

/**
 * The logs of the leader and the follower between two steps, with the leader's `nextIndex` and the message in
 * flight.
 */
export interface LogBacktrackingMoment extends LogPair {
  readonly nextIndex: number
  /** The message that is in flight. There is at most one. */
  readonly waiting: {
    readonly move: GraderMove & { readonly type: 'deliver' }
    readonly text: string
  } | null
}

/**
 * The test cases: pairs of Raft logs, each written as the terms of its entries. The first three are examples
 * from a lecture, in which the leader searches backwards for the point where the logs agree. In the last pair
 * the logs are already equal.
 */
export const LOG_BACKTRACKING_TEST_CASES = [
  { leader: [4, 6, 6, 6], follower: [4, 5, 5] },
  { leader: [4, 6, 6, 6], follower: [4, 4, 4] },
  { leader: [4, 6, 6, 6], follower: [4] },
  { leader: [4, 4, 6], follower: [4, 4, 6] },
] as const

class LogBacktrackingRecord extends TestRunRecord {
  /** The state before each delivery. */
  readonly moments: LogBacktrackingMoment[] = []
  current: LogBacktrackingMoment

  constructor(pair: LogPair) {
    super()
    this.current = { ...pair, nextIndex: pair.leader.length + 1, waiting: null }
  }

  /** Begins the step in which a message arrives, and keeps the state before it. */
  beginDelivery(at: keyof LogPair, text: string): void {
    const move = { type: 'deliver', at, from: at === 'leader' ? 'follower' : 'leader' } as const
    this.moments.push({ ...this.current, waiting: { move, text } })
    this.begin(`${move.from} -> ${at}: ${text}`, move)
  }
}

/** Returns the runs to grade: first the fixed cases, then random logs of growing length. */
export function createLogBacktrackingTestRunners(
  submission: RunnableSubmission,
): (() => Promise<LogBacktrackingRecord>)[] {
  const pairs = [
    ...LOG_BACKTRACKING_TEST_CASES.map(({ leader, follower }) => pairOf(leader, follower)),
    ...Array.from({ length: SEED_COUNT }, (_, i) =>
      randomPair(new Rng(i + 1), RANDOM_LENGTH_MIN + Math.floor(i / SEEDS_PER_LENGTH)),
    ),
  ]
  return pairs.map((pair, i) => async () => {
    const record = new LogBacktrackingRecord(pair)
    const text = `The leader has ${logText(pair.leader)}, and the follower has ${logText(pair.follower)}`
    record.begin('A new leader is elected')
    record.begin(text, { type: 'logs', at: 'leader', pair: i })
    if (await converge(submission, record)) await repeatOldMessage(submission, record)
    return record
  })
}

/**
 * Sends AppendEntries, and lets the leader lower `nextIndex` after each refusal, until the follower accepts.
 * @returns whether the follower has the leader's log in the end.
 */
async function converge(submission: RunnableSubmission, record: LogBacktrackingRecord): Promise<boolean> {
  const { leader, follower } = record.current
  const roundsMax = roundsAllowed({ leader, follower })
  for (let round = 1; ; round++) {
    const { nextIndex } = record.current
    const answer = await deliverAppendEntries(submission, messageAt(leader, nextIndex), record)
    if (answer === null) return false
    if (answer.reply.success) break
    record.beginDelivery('leader', 'refused')
    const turn = await submission.turn(PROCESS_NAMES.leader, {
      type: 'refusal',
      log: leader,
      nextIndex,
      reply: answer.reply,
    })
    const next = record.recordTurn('leader', turn, 'next-index')?.nextIndex
    if (next === undefined) return false
    record.note(`leader: nextIndex ${nextIndex} becomes ${next}`)
    record.current = { ...record.current, nextIndex: next }
    if (next < 1 || next >= nextIndex) {
      record.violate(
        'goes-back',
        `nextIndex was ${nextIndex}, and is ${next}; it must be lower, and at least 1`,
      )
      return false
    }
    if (round >= roundsMax)
      record.violate(
        'by-terms',
        `${round} refusals; with one for each term that the logs disagree on, ${roundsMax - 1} were enough`,
      )
  }
  const log = record.current.follower
  if (!areLogsEqual(log, leader))
    record.violate('log-matching', `after a success the follower holds ${logText(log)}`)
  return areLogsEqual(log, leader)
}

/**
 * Delivers an old message again, which completes the run. The message matches the follower's log, so it must
 * not remove any entry.
 */
async function repeatOldMessage(
  submission: RunnableSubmission,
  record: LogBacktrackingRecord,
): Promise<void> {
  const log = record.current.follower
  record.note('The logs agree, but an old message is still on its way')
  const answer = await deliverAppendEntries(submission, messageAt(log.slice(0, -1), 1), record)
  if (answer === null) return
  if (!areLogsEqual(answer.log, log))
    record.violate('old-message', `it agreed with the log, and the follower now holds ${logText(answer.log)}`)
  record.isComplete = true
}

/** Delivers the message to the follower, and checks its reply. Returns null if the student's code failed. */
async function deliverAppendEntries(
  submission: RunnableSubmission,
  message: AppendEntries,
  record: LogBacktrackingRecord,
) {
  const log = record.current.follower
  const { prevIndex, prevTerm, entries } = message
  record.beginDelivery('follower', `prevIndex ${prevIndex}, prevTerm ${prevTerm}, ${logText(entries)}`)
  const turn = await submission.turn(PROCESS_NAMES.follower, { type: 'append-entries', log, message })
  const answer = record.recordTurn('follower', turn, 'append-reply')
  if (answer === null) return null
  record.current = { ...record.current, follower: answer.log }
  const { success, match = 0 } = answer.reply
  record.note(`follower: ${JSON.stringify(answer.reply)}, log ${logText(answer.log)}`)
  const agrees = prevIndex === 0 || log[prevIndex - 1]?.term === prevTerm
  if (agrees !== success)
    record.violate(
      'consistency-check',
      agrees ? 'the follower has that entry, and refused' : 'the follower lacks that entry, and accepted',
    )
  if (!success && !isPrefix(answer.log, log))
    record.violate('refusal', `the log is now ${logText(answer.log)}`)
  if (success && match > prevIndex + entries.length)
    record.violate(
      'match',
      `the message ends at index ${prevIndex + entries.length}, but the reply says ${match}`,
    )
  return answer
}

function messageAt(leader: readonly LogEntry[], nextIndex: number): AppendEntries {
  const prevIndex = nextIndex - 1
  return { prevIndex, prevTerm: leader[prevIndex - 1]?.term ?? 0, entries: leader.slice(prevIndex) }
}

/**
 * Returns how many round trips the student's leader may need to repair the follower's log:
 * - one refusal for each term that only the follower has,
 * - one refusal if the follower's log is too short,
 * - one refusal if one log has more entries of a term that both have,
 * - and the final success.
 */
function roundsAllowed({ leader, follower }: LogPair): number {
  const shared = sharedLength(leader, follower)
  return new Set(follower.slice(shared).map(({ term }) => term)).size + 3
}

function sharedLength(a: readonly LogEntry[], b: readonly LogEntry[]): number {
  const at = a.findIndex(({ term }, i) => b[i]?.term !== term)
  return at < 0 ? a.length : at
}

const pairOf = (leader: readonly number[], follower: readonly number[]): LogPair => ({
  leader: entriesOf(leader, 'L', leader),
  follower: entriesOf(follower, 'F', leader),
})

/**
 * Creates log entries from a list of terms. Entries with the same index and term are equal in both logs.
 * @param suffix - marks the commands of the entries that the leader does not have.
 */
const entriesOf = (terms: readonly number[], suffix: string, leader: readonly number[]): LogEntry[] =>
  terms.map((term, i) => ({
    term,
    command: leader[i] === term ? `${term}.${i + 1}` : `${term}.${i + 1}${suffix}`,
  }))

/**
 * Creates random logs with a common prefix for the leader and the follower. Each later term appears in only
 * one of them. Otherwise the logs would be impossible in Raft, where each term has a single leader.
 *
 * @param length - bounds the length of the common prefix, and the number of later terms.
 */
function randomPair(rng: Rng, length: number): LogPair {
  const shared: number[] = []
  let term = 1
  for (let i = rng.below(length); i > 0; i--) {
    term += rng.below(2)
    shared.push(term)
  }
  const leader = [...shared]
  const follower = [...shared]
  // One of the logs, or neither, has more entries of the last shared term.
  const longerLog = [leader, follower, null][rng.below(3)]
  const extraCount = rng.below(3)
  if (shared.length > 0) for (let i = 0; i < extraCount; i++) longerLog?.push(term)
  for (let termsLeft = rng.below(length + 1); termsLeft > 0; termsLeft--) {
    term++
    const log = rng.below(2) === 0 ? leader : follower
    for (let i = 1 + rng.below(3); i > 0; i--) log.push(term)
  }
  // End the leader's log with an entry of its current term, which is higher than all terms above.
  leader.push(term + 1)
  return pairOf(leader, follower)
}

const areLogsEqual = (a: readonly LogEntry[], b: readonly LogEntry[]) =>
  a.length === b.length && isPrefix(a, b)
const isPrefix = (a: readonly LogEntry[], b: readonly LogEntry[]) =>
  a.every(({ term, command }, i) => b[i]?.term === term && b[i]?.command === command)
const logText = (log: readonly LogEntry[]) =>
  log.length === 0 ? '(no entries)' : `[${log.map(({ term }) => term).join(' ')}]`
