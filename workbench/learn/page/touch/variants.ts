/**
 * The variants of the protocols that the interactive cluster (`TouchFigure`) can run, and how its runs begin.
 * Each incorrect variant leaves out one rule.
 */
import { isLeaderless } from '../../../../protocol/replication.ts'
import type { TimedVisitorAction } from '../board/action.ts'
import type { BoardOptions } from '../board/options.ts'
import { WRITING_CLIENT_NAME } from '../essay/scenarios.ts'

export interface Variant {
  /** The name of the variant in the menu. It says what the servers do wrong, if anything. */
  readonly title: string
  readonly options: Pick<BoardOptions, 'replication' | 'mutant'>
}

const chainVariant = (title: string, mutant: BoardOptions['mutant']): Variant => ({
  title,
  options: { replication: 'craq', mutant },
})

export const CHAIN_VARIANTS = {
  correct: chainVariant('All rules are kept', null),
  dirtyReads: chainVariant('Answer with the dirty value', 'dirty-reads'),
  oldCleanValue: chainVariant('Answer with the old clean value', 'old-clean-value'),
  noLease: chainVariant('Answer without a lease', 'no-lease-check'),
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

/** Returns the argument of `SimulationPlayer.load` for a new run, in which all servers already have A. */
export const initialRunOf = ({ options }: Variant) => ({
  // Exactly-once writes let the writer repeat a write that it has sent to a dead head.
  options: { ...options, exactlyOnce: !isLeaderless(options.replication) },
  actions: [FIRST_WRITE],
  untilMs: FIRST_WRITE_DONE_MS,
})
