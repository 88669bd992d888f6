/** The start of the interactive cluster, and its variants. Each incorrect variant leaves out one rule. */
import { isLeaderless } from '../../../../protocol/replication.ts'
import type { TimedVisitorAction } from '../board/action.ts'
import type { BoardOptions } from '../board/options.ts'
import { WRITING_CLIENT_NAME } from '../essay/scenarios.ts'

export interface Variant {
  /** Its name in the menu, which says what the servers do wrong, if anything. */
  readonly title: string
  readonly options: Pick<BoardOptions, 'replication' | 'mutant'>
}

const chain = (title: string, mutant: BoardOptions['mutant']): Variant => ({
  title,
  options: { replication: 'craq', mutant },
})

export const CHAIN_VARIANTS = {
  correct: chain('All rules are kept', null),
  dirty: chain('Answer with the dirty value', 'dirty-reads'),
  oldClean: chain('Answer with the old clean value', 'old-clean-value'),
  noLease: chain('Answer without a lease', 'no-lease-check'),
}

export const QUORUM_VARIANTS = {
  correct: { title: 'All rules are kept', options: { replication: 'abd', mutant: null } },
  noWriteBack: {
    title: 'Answer without a write-back',
    options: { replication: 'abd-no-write-back', mutant: null },
  },
} satisfies Record<string, Variant>

const FIRST_WRITE: TimedVisitorAction = {
  atMs: 0,
  action: { type: 'client', client: WRITING_CLIENT_NAME, op: { type: 'put', key: 'x', value: 'A' } },
}

/** Every server has the first write by this time. */
const FIRST_WRITE_DONE_MS = 600

/** Returns the beginning of a run, in which A is written to all servers. */
export const startOf = ({ options }: Variant) => ({
  // Exactly-once writes let the writer repeat a write that it has sent to a dead head.
  options: { ...options, exactlyOnce: !isLeaderless(options.replication) },
  actions: [FIRST_WRITE],
  untilMs: FIRST_WRITE_DONE_MS,
})
