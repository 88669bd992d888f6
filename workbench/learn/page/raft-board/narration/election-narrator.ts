/**
 * Narrates the elections of a live run. The core's messages and state say what happened. This class only
 * remembers why each vote is missing, so that it can say in one sentence why a candidate has lost.
 */

import type {
  PreVoteReply,
  PreVoteRequest,
  RaftMessage,
  VoteReply,
  VoteRequest,
} from '../../../../../coordinator/raft/messages.ts'
import { quorumSize } from '../../../../../coordinator/raft/state.ts'
import { listOf } from '../../../../../runtime/list-text.ts'
import {
  copyRaftState,
  type HandledEvent,
  type LossCause,
  type RaftMessageInFlight,
} from '../observations.ts'
import type { ScriptedRaftCluster } from '../scripted-raft-cluster.ts'
import { decisive, type Fact, mergeStatements, news, routine } from './facts.ts'
import { explainRefusal, type Refusal } from './refusals.ts'

/** A server's attempt to win a pre-vote or an election, until it has won or its defeat has been reported. */
interface Candidacy {
  readonly term: number
  readonly isPreVote: boolean
  /** The reason for each missing vote, by the name of the voter. */
  readonly missingVotes: Map<string, Pick<Refusal, 'summary' | 'rival'>>
}

/** The two servers and the election that a request for a vote, or its answer, belongs to. */
interface VoteExchange {
  readonly candidate: string
  readonly voter: string
  readonly term: number
  readonly isPreVote: boolean
}

/** The votes of a candidate that can no longer win. */
interface VoteCount {
  /** The servers that have voted for it, or whose answer has not arrived yet. */
  readonly possibleVoters: ReadonlySet<string>
  readonly votesNeeded: number
  /** Whether all answers have arrived or are lost. */
  readonly isFinal: boolean
}

/** The reason for a missing vote if the request was lost. `{who}` is the voter, and "its" the candidate. */
const LOST_REQUEST_SUMMARIES: Readonly<Record<LossCause, string>> = {
  'receiver-down': '{who} {was|were} down',
  'sender-down': 'its {request|requests} to {who} {was|were} lost',
  'link-cut': 'its {link|links} to {who} {was|were} cut',
  dropped: 'its {request|requests} to {who} {was|were} dropped',
}

export class ElectionNarrator {
  /** The open candidacies, by the name of the candidate. */
  readonly #candidacies = new Map<string, Candidacy>()

  /** Returns the facts of an event that changed a server's role or term, or that belongs to an election. */
  factsOfEvent(handled: HandledEvent): Fact[] {
    const { event } = handled
    if (event.type === 'tick') return this.#factsOfTick(handled)
    if (event.type !== 'message') return []
    const { from, message } = event
    const facts = this.#factsOfBecomingFollower(handled, from, message)
    if (message.type === 'vote-request' || message.type === 'pre-vote-request')
      facts.push(this.#factOfRequest(handled, from, message))
    if (message.type === 'vote-reply' || message.type === 'pre-vote-reply')
      facts.push(this.#factOfReply(handled, from, message))
    return facts
  }

  /** Remembers why a vote is missing, if the lost message is a request for a vote or a granted vote. */
  noteLoss(lost: RaftMessageInFlight, cause: LossCause): void {
    const exchange = voteExchangeOf(lost)
    const { message } = lost
    // If a refusal is lost, the voter's reason is still why its vote is missing.
    if (exchange === null || ('granted' in message && !message.granted)) return
    const summary =
      'granted' in message ? 'the {vote|votes} of {who} {was|were} lost' : LOST_REQUEST_SUMMARIES[cause]
    this.#candidacyOf(exchange)?.missingVotes.set(exchange.voter, { summary })
  }

  /** Returns a fact for each candidate that can no longer get a majority. Each defeat is reported once. */
  factsOfDefeats(cluster: ScriptedRaftCluster): Fact[] {
    const exchangesInFlight = cluster.inFlight.flatMap((each) => voteExchangeOf(each) ?? [])
    const facts: Fact[] = []
    for (const [candidate, candidacy] of this.#candidacies) {
      if (!cluster.runningServers.includes(candidate)) {
        this.#candidacies.delete(candidate)
        const template = `{who} is down before it has won ${electionName(candidacy)}.`
        facts.push(decisive(candidate, template, 'majority'))
        continue
      }
      const raft = cluster.raft(candidate)
      const awaited = exchangesInFlight.filter((exchange) => this.#candidacyOf(exchange) === candidacy)
      const possibleVoters = new Set([...copyRaftState(raft).votes, ...awaited.map(({ voter }) => voter)])
      const votesNeeded = quorumSize(raft)
      if (possibleVoters.size >= votesNeeded) continue
      this.#candidacies.delete(candidate)
      facts.push(
        factOfDefeat(candidate, candidacy, { possibleVoters, votesNeeded, isFinal: awaited.length === 0 }),
        ...this.#factsOfCause(cluster, candidate, candidacy),
      )
    }
    return facts
  }

  /** Names the cause of a defeat if it concerns all candidates: too few servers, or a split vote. */
  #factsOfCause(cluster: ScriptedRaftCluster, candidate: string, { term, missingVotes }: Candidacy): Fact[] {
    const raft = cluster.raft(candidate)
    const upCount = cluster.runningServers.length
    if (upCount < quorumSize(raft)) {
      const template = `With ${upCount} of ${raft.voters.length} servers up, nobody can get a majority.`
      return [decisive(candidate, template, 'majority')]
    }
    // A server has lost if its role is still candidate in this term, but its `Candidacy` has ended.
    const hasLost = (id: string) =>
      cluster.raft(id).role.type === 'candidate' &&
      cluster.raft(id).term === term &&
      !this.#candidacies.has(id)
    const rivals = [...missingVotes.values()].flatMap(({ rival }) => rival ?? [])
    const candidates = raft.voters.filter(
      (id) => cluster.raft(id).term === term && cluster.raft(id).votedFor === id,
    )
    if (rivals.length === 0 || ![...rivals, ...candidates].every(hasLost)) return []
    const template = `The vote is split between ${listOf(candidates)}, and none of them wins term ${term}.`
    return [decisive(candidate, template, 'splitVote')]
  }

  #candidacyOf({ candidate, term, isPreVote }: VoteExchange): Candidacy | undefined {
    const candidacy = this.#candidacies.get(candidate)
    return candidacy?.term === term && candidacy.isPreVote === isPreVote ? candidacy : undefined
  }

  #beginCandidacy({ after: { self, term, role } }: HandledEvent): void {
    this.#candidacies.set(self, { term, isPreVote: role.type === 'pre-candidate', missingVotes: new Map() })
  }

  #factsOfTick(handled: HandledEvent): Fact[] {
    const { before, after, effects } = handled
    const { self: who, term, limits } = after
    if (before.role === 'leader' && after.role.type !== 'leader') {
      const template = `{who} {steps|step} down: no majority has answered {it|them} for ${limits.electionTicksMin} ticks.`
      return [decisive(who, template, 'checkQuorum')]
    }
    // The core begins every candidacy with a pre-vote request, even where the cluster skips the pre-vote.
    if (!effects.of('send').some(({ message }) => message.type === 'pre-vote-request')) return []
    const abandoned = this.#candidacies.get(who)
    this.#beginCandidacy(handled)
    const timeout = 'The {timer|timers} of {who} {runs|run} out'
    const facts = [
      after.role.type === 'candidate'
        ? news(who, `${timeout}, so {it asks|they ask} for votes in term ${term}.`, 'timeout')
        : news(who, `${timeout}, so {it asks|they ask} for pre-votes, still in term ${term}.`, 'preVote'),
    ]
    if (abandoned === undefined) return facts
    const template = `{who} {gives|give} up ${electionName(abandoned)} before all answers have arrived.`
    return [news(who, template, 'majority'), ...facts]
  }

  #factsOfBecomingFollower({ before, after }: HandledEvent, from: string, message: RaftMessage): Fact[] {
    if (before.role === 'follower' || after.role.type !== 'follower') return []
    const { self: who, term } = after
    const candidacy = this.#candidacies.get(who)
    this.#candidacies.delete(who)
    let change = '{who} {becomes a follower|become followers}'
    if (before.role === 'leader') change = '{who} {steps|step} down'
    if (candidacy !== undefined) change = `{who} {loses|lose} ${electionName(candidacy)}`
    if (term > before.term)
      return [decisive(who, `${change}: a message of ${from} has the higher term ${term}.`, 'higherTerm')]
    if (message.type === 'vote-request')
      return [news(who, `${change}: ${from} has begun a real election in term ${term}.`, 'firstCome')]
    return [
      decisive(who, `${change}: {it hears|they hear} from ${from}, which has won term ${term}.`, 'oneLeader'),
    ]
  }

  #factOfRequest(
    { after, effects }: HandledEvent,
    candidate: string,
    request: VoteRequest | PreVoteRequest,
  ): Fact {
    const voter = after.self
    const isPreVote = request.type === 'pre-vote-request'
    const reply = effects.of('send').find(({ to }) => to === candidate)?.message
    if (reply !== undefined && 'granted' in reply && reply.granted) {
      const goodLog = 'the candidate’s log is at least as up to date as {its own|theirs}'
      return isPreVote
        ? news(
            voter,
            `{who} would vote for ${candidate}: {it hears|they hear} no leader, and ${goodLog}.`,
            'preVote',
          )
        : news(
            voter,
            `{who} {votes|vote} for ${candidate}: {it has|they have} not yet voted in term ${request.term}, and ${goodLog}.`,
            'firstCome',
          )
    }
    const refusal = explainRefusal(after, request)
    this.#candidacyOf({ candidate, voter, term: request.term, isPreVote })?.missingVotes.set(voter, refusal)
    const verb = reply === undefined ? '{ignores|ignore}' : '{refuses|refuse}'
    const template = `{who} ${verb} ${isPreVote ? 'the pre-vote of ' : ''}${candidate}: ${refusal.reason}.`
    return decisive(voter, template, refusal.rule)
  }

  #factOfReply(handled: HandledEvent, voter: string, reply: VoteReply | PreVoteReply): Fact {
    const { before, after } = handled
    const { self: candidate, term } = after
    const votes = [...before.votes, voter].toSorted()
    const supporters = `${listOf(votes)}, which are ${votes.length} of ${after.voters.length}`
    if (before.role === 'candidate' && after.role.type === 'leader') {
      this.#candidacies.delete(candidate)
      const template = `{who} wins term ${term} with the votes of ${supporters}. It begins its term with an empty entry.`
      return decisive(candidate, template, 'majority')
    }
    if (before.role === 'pre-candidate' && after.role.type === 'candidate') {
      this.#beginCandidacy(handled)
      const template = `{who} {has|have} the pre-votes of ${supporters}, so {it asks|they ask} for real votes in term ${term}.`
      return decisive(candidate, template, 'preVote')
    }
    const vote = reply.type === 'vote-reply' ? '{vote|votes}' : '{pre-vote|pre-votes}'
    const answer = reply.granted ? vote : '{refusal|refusals}'
    const template = `The ${answer} of {who} {reaches|reach} ${candidate}, which stays a ${after.role.type}.`
    return routine(voter, template, 'majority')
  }
}

/** Says that a candidate has lost, and why each of the missing votes is missing. */
function factOfDefeat(
  candidate: string,
  candidacy: Candidacy,
  { possibleVoters, votesNeeded, isFinal }: VoteCount,
): Fact {
  const missingVotes = [...candidacy.missingVotes].filter(([voter]) => !possibleVoters.has(voter))
  const reasons = mergeStatements(missingVotes.map(([who, { summary }]) => ({ who, template: summary })))
  const votes = `${isFinal ? 'only' : 'at most'} ${possibleVoters.size} of the ${votesNeeded} votes that it needs`
  const template = `${candidate} loses ${electionName(candidacy)}, with ${votes}: ${reasons.join('; ')}.`
  return decisive(candidate, template, candidacy.isPreVote ? 'preVote' : 'majority')
}

/** Names the election of a candidacy for a sentence, such as `the election of term 3`. */
const electionName = ({ term, isPreVote }: Candidacy): string =>
  isPreVote ? 'the pre-vote' : `the election of term ${term}`

/** Returns null for a message that belongs to no election. */
function voteExchangeOf({ from, to, message }: RaftMessageInFlight): VoteExchange | null {
  switch (message.type) {
    case 'vote-request':
      return { candidate: from, voter: to, term: message.term, isPreVote: false }
    case 'pre-vote-request':
      return { candidate: from, voter: to, term: message.term, isPreVote: true }
    case 'vote-reply':
      return { candidate: to, voter: from, term: message.term, isPreVote: false }
    case 'pre-vote-reply':
      return { candidate: to, voter: from, term: message.forTerm, isPreVote: true }
    default:
      return null
  }
}
