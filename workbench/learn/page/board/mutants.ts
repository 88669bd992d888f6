import { BREAKABLE_CHAIN_RULES } from '../../../sim/broken/chain-rules.ts'
import { BREAKABLE_RAFT_RULES } from '../../../sim/broken/raft-rules.ts'
import { BREAKABLE_SLOT_MOVE_RULES } from '../../../sim/broken/slot-rules.ts'

/** The rules that the page can switch off. Other rules are not imported, to keep the page small. */
export const PAGE_RULES = { ...BREAKABLE_CHAIN_RULES, ...BREAKABLE_SLOT_MOVE_RULES, ...BREAKABLE_RAFT_RULES }

interface Demonstration {
  /** Describes what the code does when this protocol rule is switched off. */
  readonly bug: string
  /** Advice to the visitor on how to see what goes wrong without the rule. */
  readonly tryThis: string
  /** The section of a paper, or the file of our docs, that states the rule. */
  readonly paper: string
}

/**
 * The protocol rules that a visitor can switch off, one at a time. The resulting failure shows why the rule
 * is needed.
 */
const DEMONSTRATIONS = {
  'no-lease-check': {
    bug: 'a server answers reads after its lease has ended',
    tryThis: 'Write x, isolate n2, wait until it is removed, write x again, then read x at n2.',
    paper: 'docs/internals/leases.md',
  },
  'tail-without-lease': {
    bug: 'the tail answers version queries after its lease has ended',
    tryThis:
      'Cut the tail off from the coordinators, and wait until its lease has ended. Write x, hold the acknowledgement to the head, and read x at the head.',
    paper: 'docs/internals/leases.md',
  },
  'dirty-reads': {
    bug: 'a server answers with its dirty value',
    tryThis:
      'Write x twice; hold the second append on its way to the tail. Read in the middle, then at the tail.',
    paper: 'CRAQ §2.3',
  },
  'old-clean-value': {
    bug: 'a server answers with its old clean value',
    tryThis: 'Write x twice; hold the second ack on its way to the head. Read at the tail, then at the head.',
    paper: 'CRAQ §2.3',
  },
  'no-fence': {
    bug: 'a server obeys messages of an older epoch',
    tryThis:
      'Write, hold the ack on its way to the head, crash the tail, and deliver the ack after the reconfiguration.',
    paper: 'docs/internals/failover.md',
  },
  'ack-before-durable': {
    bug: 'a write is acknowledged before it is on the disks',
    tryThis:
      'With a slow disk: write, and cut the power of everything as soon as the client has its answer. Restart all, and read.',
    paper: 'docs/internals/chain.md',
  },
  'no-handoff': {
    bug: 'a new member serves before it has all the data',
    tryThis:
      'With two members and a spare: crash one. When the spare has caught up, cut the link to it, write, and read at the newcomer once it is the tail.',
    paper: 'CRAQ §4.1',
  },
  'writes-after-giving-up': {
    bug: 'a chain takes writes in slots that it has given up',
    tryThis:
      'With two chains: write x, slow the link to its head, and move its slot. Write x as soon as the head has given the slot up, and read it after the move.',
    paper: 'docs/internals/shards.md',
  },
  'votes-twice': {
    bug: 'a coordinator votes twice in one term',
    tryThis: 'Pause the leader, and slow the links between the other two: both will become candidates.',
    paper: 'Raft §5.2',
  },
  'longest-log': {
    bug: 'a coordinator votes for the longest log',
    tryThis:
      'Cut the leader off while clients still write to it, pause it, wait for another leader, crash that one, and let the old one come back.',
    paper: 'Raft §5.4.1',
  },
} as const satisfies Partial<Readonly<Record<keyof typeof PAGE_RULES, Demonstration>>>

export type DemonstratedMutantName = keyof typeof DEMONSTRATIONS

export const DEMONSTRATED_MUTANT_NAMES = Object.keys(DEMONSTRATIONS) as readonly DemonstratedMutantName[]

export const isDemonstratedMutantName = (name: unknown): name is DemonstratedMutantName =>
  typeof name === 'string' && Object.hasOwn(DEMONSTRATIONS, name)

export const demonstrationOf = (name: DemonstratedMutantName): Demonstration & { readonly rule: string } => ({
  ...DEMONSTRATIONS[name],
  rule: PAGE_RULES[name].rule,
})
