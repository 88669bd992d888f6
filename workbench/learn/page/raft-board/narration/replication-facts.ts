/** Narrates what a leader and its followers do with entries and heartbeats (Raft §5.3). */

import { asLogIndex } from '../../../../../coordinator/raft/ids.ts'
import type { AppendEntries, AppendReply } from '../../../../../coordinator/raft/messages.ts'
import { quorumSize, type RaftNodeState } from '../../../../../coordinator/raft/state.ts'
import { listOf } from '../../../../../runtime/list-text.ts'
import { copyRaftState, type HandledEvent } from '../observations.ts'
import { decisive, type Fact, news, routine } from './facts.ts'

export function replicationFacts(handled: HandledEvent): Fact[] {
  const { event, after, effects } = handled
  if (event.type === 'propose')
    return effects
      .of('proposed')
      .map(({ index }) => news(after.self, `{who} appends the command as entry ${index}.`, 'leaderAppends'))
  if (event.type === 'tick') {
    const sent = effects.of('send')[0]?.message
    return sent?.type === 'append-entries'
      ? [routine(after.self, `{who} {sends|send} ${appendEntriesName(sent)}.`, 'heartbeat')]
      : []
  }
  if (event.type !== 'message') return []
  const { from, message } = event
  if (message.type === 'append-entries') return factsOfAppend(handled, from, message)
  return message.type === 'append-reply' ? [factOfReply(handled, from, message)] : []
}

/** Names an AppendEntries message, such as `entry 3` or `heartbeat 7`. */
export function appendEntriesName({ prevIndex, entries, round }: AppendEntries): string {
  return entries.length === 0 ? `heartbeat ${round}` : entriesName(prevIndex + 1, prevIndex + entries.length)
}

const entriesName = (first: number, last: number): string =>
  first === last ? `entry ${first}` : `entries ${first} to ${last}`

function factsOfAppend(
  { before, after, effects }: HandledEvent,
  leader: string,
  append: AppendEntries,
): Fact[] {
  const who = after.self
  const name = `${appendEntriesName(append)} of ${leader}`
  if (append.term < before.term) {
    const template = `{who} {refuses|refuse} ${name}: {it is|they are} in term ${before.term} already, and ${leader} sent it in term ${append.term}.`
    return [decisive(who, template, 'staleTerm')]
  }
  const reply = effects.of('send').find(({ to }) => to === leader)?.message
  // A follower answers every AppendEntries of its leader, unless it considers that leader stalled.
  if (reply?.type !== 'append-reply')
    return [
      news(
        who,
        `{who} {ignores|ignore} ${name}: that leader has committed nothing for a long time.`,
        'stalledLeader',
      ),
    ]
  if (reply.outcome.type === 'conflict') {
    const { prevIndex, xTerm } = reply.outcome
    const ownEntry = xTerm === null ? 'no entry' : `term ${xTerm}`
    const template = `{who} {refuses|refuse} ${name}: {it has|they have} ${ownEntry} at index ${prevIndex}, where the leader has term ${append.prevTerm}.`
    return [decisive(who, template, 'consistencyCheck')]
  }
  const facts: Fact[] = []
  for (const { record } of effects.of('persist')) {
    if (record.truncateFrom !== undefined) {
      const template = `{who} {deletes its log|delete their logs} from index ${record.truncateFrom} on, where ${leader} has another term.`
      facts.push(decisive(who, template, 'leaderLogWins'))
    }
    const [first] = record.entries ?? []
    if (first === undefined) continue
    const template = `{who} {stores|store} ${entriesName(first.index, after.log.last)} of ${leader}.`
    facts.push(news(who, template, 'consistencyCheck'))
  }
  if (after.commit > before.commit) {
    const template = `{who} {learns|learn} from ${leader} that the log is committed up to entry ${after.commit}.`
    facts.push(news(who, template, 'leaderCommit'))
  }
  return [
    ...facts,
    routine(who, `{who} {gets|get} ${name}, and {restarts its timer|restart their timers}.`, 'timerRestart'),
  ]
}

function factOfReply({ before, after }: HandledEvent, who: string, reply: AppendReply): Fact {
  const { self: leader, commit, term } = after
  const oldProgress = before.followers.get(who)
  const progress = copyRaftState(after).followers.get(who)
  const replies = 'the {reply|replies} of {who}'
  if (reply.term < term)
    return routine(who, `${leader} ignores ${replies} from term ${reply.term}.`, 'staleTerm')
  if (oldProgress === undefined || progress === undefined)
    return routine(who, `${leader} no longer leads, and ignores ${replies}.`, 'matchIndex')
  if (progress.next < oldProgress.next) {
    const template = `${leader} sets its nextIndex for {who} back from ${oldProgress.next} to ${progress.next}, and sends from there.`
    return news(who, template, 'backUp')
  }
  if (commit > before.commit) {
    const template = `{who} commits ${entriesName(before.commit + 1, commit)}: ${listOf(holdersOf(after, commit))} have entry ${commit}, and are a majority.`
    return decisive(leader, template, 'commit')
  }
  if (progress.match === oldProgress.match) return routine(who, `${leader} gets ${replies}.`, 'matchIndex')
  // If this reply completes a majority but commits nothing, the entry is from an earlier term (Raft §5.4.2).
  if (progress.match > commit && holdersOf(after, progress.match).length === quorumSize(after)) {
    const entryTerm = after.log.termAt(asLogIndex(progress.match))
    const template = `A majority has entry ${progress.match}, but {who} does not commit it: it is from term ${entryTerm}, and {who} leads term ${term}.`
    return decisive(leader, template, 'olderTerm')
  }
  return routine(
    who,
    `${leader} learns that {who} {has|have} its log up to entry ${progress.match}.`,
    'matchIndex',
  )
}

/** Returns the servers that have the leader's entry at `index`, as far as the leader knows. */
function holdersOf(leader: RaftNodeState, index: number): readonly string[] {
  const { followers } = copyRaftState(leader)
  return leader.voters.filter((id) => id === leader.self || (followers.get(id)?.match ?? 0) >= index)
}
