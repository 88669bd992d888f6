/** The rules that a visitor can leave out, one at a time. */
import { isLeaderless } from '../../../../protocol/replication.ts'
import { DEMONSTRATED_MUTANT_NAMES, type DemonstratedMutantName } from './mutants.ts'
import type { BoardOptions } from './options.ts'

export type RuleName = DemonstratedMutantName | 'no-write-back'

interface Rule {
  /** The rule's only name on the page. It says what the servers do if the rule is left out. */
  readonly title: string
  /** Says why a run with the rule differs from one without it. */
  readonly why: string
  /** Advice on how to see what goes wrong without the rule. */
  readonly tryThis: string
  /** The section of a paper, or the chapter of the guide, that states the rule. */
  readonly source: string
  /** True for a rule of the coordinators, whose messages only the details draw. */
  readonly concernsCoordinators?: true
}

export const RULES: Readonly<Record<RuleName, Rule>> = {
  'dirty-reads': {
    title: 'Answer with the dirty value',
    why: 'With the rule, a server with a dirty value asks the tail. Without it, the server answers with a value that may not be committed.',
    tryThis: 'Write x, and hold the write on its way to the tail. Read at the middle, and then at the tail.',
    source: 'CRAQ §2.3',
  },
  'old-clean-value': {
    title: 'Answer with the old clean value',
    why: 'With the rule, a server with a dirty value asks the tail. Without it, the server answers with its clean value, although the tail may have committed a newer one.',
    tryThis:
      'Write x, and hold the acknowledgement on its way to the head. Read at the tail, and then at the head.',
    source: 'CRAQ §2.3',
  },
  'no-lease-check': {
    title: 'Answer without a lease',
    why: 'With the rule, a server whose lease has ended must ask the chain. Without it, the server answers by itself, although it may have been removed.',
    tryThis: 'Cut n2 off, and wait until it is removed. Write x, and then read it at n2.',
    source: 'chapter 9',
  },
  'tail-without-lease': {
    title: 'Answer a query without a lease',
    why: 'With the rule, a tail whose lease has ended does not say what is committed. Without it, the tail says so, although another server may have replaced it.',
    tryThis:
      'Cut the tail off from the coordinators, and wait until its lease has ended. Write x, hold the acknowledgement to the head, and read x at the head.',
    source: 'chapter 9',
  },
  'no-fence': {
    title: 'Obey an older epoch',
    why: 'With the rule, a message from an older epoch changes nothing. Without it, a server obeys a message that was meant for a chain that no longer exists.',
    tryThis:
      'Write x, and hold the acknowledgement on its way to the head. Kill the tail, and deliver the acknowledgement after the chain has changed.',
    source: 'chapter 8',
  },
  'ack-before-durable': {
    title: 'Acknowledge before the disk',
    why: 'With the rule, a write is committed only when every disk has it. Without it, no server waits for its disk, so a power cut can lose an acknowledged write.',
    tryThis: 'Start a new run with slow disks, and write x.',
    source: 'chapter 11',
  },
  'no-handoff': {
    title: 'Serve without a handoff',
    why: 'With the rule, a new member serves only when it has all that its predecessor had. Without it, the member serves at once, and may lack a committed write.',
    tryThis:
      'Add a server, and kill a member. When the new server has caught up, cut the link to it and write x. Read there once it is the tail.',
    source: 'CRAQ §4.1',
  },
  'writes-after-giving-up': {
    title: 'Write to a slot after giving it up',
    why: 'With the rule, a head refuses writes to a slot that it has given up. Without it, the head accepts a write that the new chain never gets.',
    tryThis:
      'With two chains: write x, slow the link from its head, and move its slot. Write x as soon as the head has given the slot up, and read it after the move.',
    source: 'chapter 16',
  },
  'votes-twice': {
    title: 'Vote twice in a term',
    why: 'With the rule, a coordinator has one vote in each term. Without it, two candidates can both get a majority.',
    tryThis:
      'Pause the leader of the coordinators, and slow the links between the other two. Both become candidates.',
    source: 'Raft §5.2',
    concernsCoordinators: true,
  },
  'longest-log': {
    title: 'Vote for the longest log',
    why: 'With the rule, a coordinator votes only for a log whose last term is at least its own. Without it, a long log that lacks a committed entry can win.',
    tryThis:
      'Cut the leader of the coordinators off, create many znodes there, and pause it. Crash the next leader, and let the old one come back.',
    source: 'Raft §5.4.1',
    concernsCoordinators: true,
  },
  'no-write-back': {
    title: 'Answer without a write-back',
    why: 'With the rule, a read first gives the newest value to a majority. Without it, a read returns a value that the next read may miss.',
    tryThis:
      'Write x, and lose both copies of the write. Read at the server that has it, and then at another one.',
    source: 'chapter 14',
  },
}

/** Returns the rules that a run with these options can leave out. */
export const rulesOfProtocol = ({ replication }: BoardOptions): readonly RuleName[] =>
  isLeaderless(replication) ? ['no-write-back'] : DEMONSTRATED_MUTANT_NAMES

export const missingRule = ({ replication, mutant }: BoardOptions): RuleName | null =>
  replication === 'abd-no-write-back' ? 'no-write-back' : mutant

/** Returns options that leave out this rule and no other. With null, they keep all rules. */
export function leaveOutRule(options: BoardOptions, rule: RuleName | null): BoardOptions {
  if (rule === 'no-write-back') return { ...options, replication: 'abd-no-write-back', mutant: null }
  const replication = options.replication === 'abd-no-write-back' ? 'abd' : options.replication
  return { ...options, replication, mutant: rule }
}

export const ruleTitle = (rule: RuleName | null): string =>
  rule === null ? 'All rules are kept' : RULES[rule].title
