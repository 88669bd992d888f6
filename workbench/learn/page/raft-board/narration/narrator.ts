/** Watches the servers of a live run, and says after each step what happened, and by which rule. */
import type { RaftMessage } from '../../../../../coordinator/raft/messages.ts'
import { unreachable } from '../../../../../protocol/invariants.ts'
import type { HandledEvent, LossCause, RaftMessageInFlight, RaftObserver } from '../observations.ts'
import type { ScriptedRaftCluster } from '../scripted-raft-cluster.ts'
import { ElectionNarrator } from './election-narrator.ts'
import { type Fact, type Narration, narrate, news, routine } from './facts.ts'
import { appendEntriesName, replicationFacts } from './replication-facts.ts'

export class RaftNarrator implements RaftObserver {
  readonly #elections = new ElectionNarrator()
  readonly #facts: Fact[] = []
  #previousFacts: readonly Fact[] = []

  onHandled(handled: HandledEvent): void {
    this.#facts.push(...this.#elections.factsOfEvent(handled), ...replicationFacts(handled))
  }

  onLost(lost: RaftMessageInFlight, cause: LossCause): void {
    this.#elections.noteLoss(lost, cause)
    this.#facts.push(factOfLoss(lost, cause))
  }

  /** Adds a fact that no server reports, such as an action of the reader. */
  add(fact: Fact): void {
    this.#facts.push(fact)
  }

  /** Adds the defeat of each candidate that can no longer win. */
  addDefeats(cluster: ScriptedRaftCluster): void {
    this.#facts.push(...this.#elections.factsOfDefeats(cluster))
  }

  /** Returns the narration of everything since the last call. */
  takeNarration(): Narration {
    const facts = this.#facts.splice(0)
    const narration = narrate(facts, this.#previousFacts)
    this.#previousFacts = facts
    return narration
  }
}

function factOfLoss({ from, to, message }: RaftMessageInFlight, cause: LossCause): Fact {
  const name = `${messageName(message)} of ${from}`
  const isRoutine = message.type === 'append-reply' || ('entries' in message && message.entries.length === 0)
  switch (cause) {
    case 'dropped':
      return news(to, `You drop ${name} on its way to {who}.`, 'lostMessage')
    case 'sender-down':
      // This sentence follows "You stop the leader S1", so "its" refers to the stopped server.
      return news(to, 'Its {message|messages} to {who} {is|are} lost.', 'lostMessage')
    case 'receiver-down':
      return routine(to, `{who} {is|are} down, and {misses|miss} ${name}.`, 'lostMessage')
    case 'link-cut': {
      const template = `{who} {misses|miss} ${name}, because the {link is|links are} cut.`
      return (isRoutine ? routine : news)(to, template, 'lostMessage')
    }
    default:
      return unreachable(cause)
  }
}

function messageName(message: RaftMessage): string {
  if (message.type === 'append-entries') return appendEntriesName(message)
  if (message.type === 'vote-request') return 'the RequestVote'
  if (message.type === 'pre-vote-request') return 'the pre-vote request'
  if (!('granted' in message)) return 'the reply'
  if (!message.granted) return 'the refusal'
  return message.type === 'vote-reply' ? 'the vote' : 'the pre-vote'
}
