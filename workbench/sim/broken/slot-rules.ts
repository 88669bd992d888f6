/**
 * The rules for moving slots between chains (docs/internals/shards.md), and how to disable each. A write is
 * *in doubt* if its client does not know whether it happened. test/explore/move/scope.ts explains the options
 * in `exploring`.
 */

import type { ClientRequest, ClientWrite, ReplicaOutbox } from '../../../chain/events.ts'
import { isAboutToOwnMovedKeys } from '../../../chain/extensions/slots/slot-owner.ts'
import { SLOT_HANDOVER_KEY } from '../../../chain/extensions/slots/slot-records.ts'
import { newestShift } from '../../../chain/extensions/versions/versions.ts'
import type { Replica } from '../../../chain/state.ts'
import { appendAtHead } from '../../../chain/write-path.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import { keysOfCommand } from '../../../protocol/command-keys.ts'
import { stepIgnoringSlotMove } from './broken-replica.ts'
import type { BreakableRule } from './rule.ts'

type SlotsPage = Extract<ChainMessage, { type: 'slots-page' }>
type SlotsQuery = Extract<ChainMessage, { type: 'slots-query' }>

/** Options for `test/explore/main.ts move`: the old chain and the new chain have one member each. */
const ONE_MEMBER_EACH = '--members 1 --targets 1'
const POWER_CUT = `${ONE_MEMBER_EACH} --writes 0 --power-cuts 1`

export const BREAKABLE_SLOT_MOVE_RULES = {
  'writes-after-giving-up': {
    rule: 'a chain takes no writes in slots that it has given up',
    replica: { step: stepIgnoringSlotMove },
    mutant: { change: ignoreUncommittedHandover, noticed: { profile: 'slots' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>

/** Only a mutant can disable these rules. They are in a separate table, which the teaching page omits. */
export const SLOT_MOVE_RULES_FOR_MUTANTS = {
  'moved-before-whole': {
    rule: 'a chain gets slots only once all of its members have a complete copy of them',
    mutant: { change: () => true, noticed: { profile: 'slots' } },
  },
  'whole-before-given-up': {
    rule: 'a copy of slots is complete only once the old chain has given them up for good',
    mutant: { change: () => true, noticed: { profile: 'slots' } },
  },
  'deleted-before-moved': {
    rule: 'a chain deletes slots that it has given up only once they belong to another chain',
    mutant: {
      change: (real: () => unknown, { config }: Replica) => (config?.moving === undefined ? real() : []),
      noticed: { exploring: `${ONE_MEMBER_EACH} --moves 2 --writes 0 --crashes 0` },
    },
  },
  'versions-go-back': {
    rule: 'versions in slots that a chain takes over are greater than all versions of the old chain',
    mutant: {
      change: (_real: unknown, replica: Replica) => newestShift(replica),
      noticed: { profile: 'slots' },
    },
  },
  'takes-early': {
    rule: 'a chain serves slots only once its configuration has them',
    mutant: { change: ownIncomingKeys, noticed: { exploring: `${ONE_MEMBER_EACH} --writes 0` } },
  },
  'reads-after-giving-up': {
    rule: 'a member asks the new chain before it answers a read in slots that it has given up',
    mutant: {
      change: () => ({ isConfirmed: true }),
      noticed: { exploring: `${ONE_MEMBER_EACH} --writes 0` },
    },
  },
  'unwritten-after-taking': {
    rule: 'the new chain confirms that slots are unwritten only while it does not own them yet',
    mutant: {
      change: pretendMoveIsActive,
      noticed: { exploring: `${ONE_MEMBER_EACH} --reads 1 --retries 0` },
    },
  },
  'give-up-is-clean': {
    rule: 'reads respect the entry that gives slots up, even while that entry is dirty',
    mutant: {
      change: ignoreUncommittedHandover,
      noticed: { exploring: '--members 3 --targets 1 --reads 1 --retries 0 --crashes 0' },
    },
  },
  'map-first': {
    rule: 'the last page of slots waits until the entry that gives them up has committed',
    mutant: {
      change: 'remove',
      noticed: { exploring: '--targets 1 --retries 0 --crashes 0 --hasty 1 --every-order' },
    },
  },
  'map-without-epoch': {
    rule: 'slots change their chain only in the epoch in which the old chain has given them up',
    mutant: { change: () => true, noticed: { exploring: `${POWER_CUT} --hasty 1` } },
  },
  'trusts-its-log': {
    rule: 'the configuration decides who owns a slot, and not what the log has left in the store',
    mutant: { change: ownStoredKeys, noticed: { exploring: POWER_CUT } },
  },
  'deleted-before-durable': {
    rule: 'the old chain keeps its copy until the new one has the slots on every disk',
    mutant: { change: () => true, noticed: { exploring: POWER_CUT } },
  },
  'results-not-durable': {
    rule: 'a move ends only once the old chain has the results of its writes on every disk',
    mutant: { change: reportOldChainDoneEarly, noticed: { exploring: `${ONE_MEMBER_EACH} --power-cuts 1` } },
  },
  'page-of-another-incarnation': {
    rule: 'a page of slots counts only in the epoch in which it was asked for',
    mutant: { change: 'remove', noticed: { exploring: '--members 1 --writes 0 --power-cuts 1' } },
  },
  'take-twice': {
    rule: 'each page of slots is taken once, and only while they move',
    mutant: { change: appendOutdatedPage, noticed: { exploring: '--targets 1 --writes 0 --hasty 1' } },
  },
  'gives-up-by-itself': {
    rule: 'a head gives slots up only when the manager orders it',
    mutant: { change: handOverWhenCaughtUp, noticed: { profile: 'slots' } },
  },
  'handover-before-caught-up': {
    rule: 'the manager orders the handover of slots only when their copy has caught up',
    mutant: { change: () => true, noticed: { profile: 'slots' } },
  },
  'stalled-move-stays': {
    rule: 'the manager cancels a move that has stalled',
    mutant: { change: () => null, noticed: { exploring: `${ONE_MEMBER_EACH} --writes 0 --cuts 1` } },
  },
  'retry-elsewhere': {
    rule: 'a write in doubt goes to the new chain only once the old one has refused it',
    mutant: { change: () => false, noticed: { exploring: ONE_MEMBER_EACH } },
  },
  'forgets-never': {
    rule: 'a chain remembers that it has refused a write in doubt',
    mutant: {
      change: (real: () => unknown, { command }: ClientWrite) => (command.type === 'settle' ? null : real()),
      noticed: { exploring: `${ONE_MEMBER_EACH} --moves 2` },
    },
  },
  'refuses-before-commit': {
    rule: 'a chain refuses a write in doubt only once the entry of that refusal has committed',
    mutant: { change: answerSettleBeforeCommit, noticed: { exploring: '--targets 1 --crashes 0' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>

/**
 * Ignores an uncommitted log entry that gives the slots to another chain, so the replica acts as if it still
 * owned them.
 */
function ignoreUncommittedHandover(avoidsHandedOverSlots: () => boolean, { log }: Replica): boolean {
  return avoidsHandedOverSlots() || log.isDirty(SLOT_HANDOVER_KEY)
}

function handOverWhenCaughtUp(isOrdered: () => boolean, { slots, config }: Replica): boolean {
  return isOrdered() || slots.caughtUp?.move === config?.moving?.number
}

function ownIncomingKeys(ownsKeys: () => boolean, replica: Replica, { command }: ClientRequest): boolean {
  return ownsKeys() || isAboutToOwnMovedKeys(replica, keysOfCommand(command))
}

function ownStoredKeys(
  ownsKeys: () => boolean,
  { config, store }: Replica,
  { command }: ClientRequest,
): boolean {
  return ownsKeys() || (!config?.moving && keysOfCommand(command).every((key) => store.get(key) !== null))
}

/**
 * Answers as if the queried move were still under way, although it may have ended. In the exhaustive search,
 * the first move is always from the chain `c0`.
 */
function pretendMoveIsActive(_real: unknown, { chain }: Replica, _from: unknown, query: SlotsQuery): object {
  return { number: query.move, from: 'c0', to: chain }
}

/**
 * Makes the old chain report its part of a move as done before that part is on disk. `completeMove` has a
 * `version` only at the new chain.
 */
function reportOldChainDoneEarly(real: () => unknown, { slots: { completeMove } }: Replica): unknown {
  if (completeMove === null || completeMove.version !== undefined) return real()
  return { move: completeMove.move, epoch: completeMove.epoch }
}

/** Appends the items of a page that the real code drops as outdated. */
function appendOutdatedPage(
  isOutdated: () => boolean,
  replica: Replica,
  page: SlotsPage,
  out: ReplicaOutbox,
): boolean {
  if (isOutdated()) appendAtHead(replica, { origin: null, writes: page.items, sessions: null }, out)
  return isOutdated()
}

/** Answers a `settle` as soon as its entry is in the log, instead of when that entry commits. */
function answerSettleBeforeCommit(
  answerOnCommit: () => void,
  { log, writesAwaitingCommit }: Replica,
  write: ClientWrite,
  out: ReplicaOutbox,
): void {
  answerOnCommit()
  if (write.command.type !== 'settle') return
  const waiter = writesAwaitingCommit.at(-1)?.seq === log.last ? writesAwaitingCommit.pop() : undefined
  if (waiter !== undefined) out.reply(waiter.request, waiter.result)
}
