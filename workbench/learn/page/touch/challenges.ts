/**
 * The challenges of the interactive cluster (`TouchFigure`). In their texts, "the reader" is the client that
 * the figure shows under that title. test/workbench/learn/page/touch.full.test.ts solves each challenge as
 * its hint says.
 */
import type { DemonstratedMutantName } from '../board/mutants.ts'
import type { BoardOptions } from '../board/options.ts'
import { missingRule, ruleTitle } from '../board/rules.ts'
import type { ClientOperationView, SimulatedClusterView, SimulationCheckerVerdict } from '../board/view.ts'
import {
  adviseOnDirtyRead,
  adviseOnRemovedServer,
  adviseOnReplacement,
  isAddedServer,
} from './wrong-tries.ts'

export interface Challenge {
  /** A part of addresses, so it must never change. */
  readonly id: string
  readonly title: string
  /** The rule that the chain leaves out during the challenge. */
  readonly mutant: DemonstratedMutantName | null
  readonly task: string
  readonly hint: string
  /** The sentence that appears when the challenge is solved. */
  readonly lesson: string
  isSolved(view: SimulatedClusterView, verdict: SimulationCheckerVerdict): boolean
  /** Says why the visitor's last try has not solved it. Null before the first try, and during one. */
  whyUnsolved(view: SimulatedClusterView): string | null
}

const violatesLinearizability: Challenge['isSolved'] = (_, { conclusion }) =>
  conclusion === 'not-linearizable'

const isAnsweredReadAtAddedServer = ({ state, chosenServer }: ClientOperationView): boolean =>
  state === 'ok' && chosenServer !== undefined && isAddedServer(chosenServer)

const hasReadAtAddedServer: Challenge['isSolved'] = ({ clients }) =>
  clients.some(({ operations }) => operations.some(isAnsweredReadAtAddedServer))

export const CHALLENGES: readonly Challenge[] = [
  {
    id: 'back-in-time',
    title: 'Go back in time',
    mutant: 'dirty-reads',
    task: 'Here a server answers with its dirty value, and never asks the tail. Make the reader get a new value, and after that an older one.',
    hint: 'Write B, and press it between two servers to hold it. Read at the head, and wait for the answer. Then read at the tail.',
    lesson: 'That is why a server with a dirty value asks the tail.',
    isSolved: violatesLinearizability,
    whyUnsolved: adviseOnDirtyRead,
  },
  {
    id: 'removed-server',
    title: 'Ask a removed server',
    mutant: 'no-lease-check',
    task: 'Here a server answers even if its lease has ended. Finish a write, and after that make the reader get an older value.',
    hint: 'Cut the middle off, and wait until it is removed. Write B, and wait for the answer. Then read at the removed server.',
    lesson: 'That is why a server stops answering when its lease has ended.',
    isSolved: violatesLinearizability,
    whyUnsolved: adviseOnRemovedServer,
  },
  {
    id: 'replace',
    title: 'Replace a server',
    mutant: null,
    task: 'All rules are kept. Get a fourth server into the chain, and read there.',
    hint: 'Add a server. It waits as a spare until the chain has fewer than three members, so kill one. Read at the new server when it has become the tail.',
    lesson: 'A new server copies all data, and only then answers reads.',
    isSolved: hasReadAtAddedServer,
    whyUnsolved: adviseOnReplacement,
  },
]

/** Says whether a challenge is solved at this moment of a run, and otherwise why not. */
export function checkChallenge(
  challenge: Challenge,
  run: {
    readonly options: BoardOptions
    readonly view: SimulatedClusterView
    readonly verdict: SimulationCheckerVerdict
  },
): { readonly isSolved: boolean; readonly whyUnsolved: string | null } {
  if (missingRule(run.options) !== challenge.mutant)
    return { isSolved: false, whyUnsolved: `It counts only under “${ruleTitle(challenge.mutant)}”.` }
  const isSolved = challenge.isSolved(run.view, run.verdict)
  return { isSolved, whyUnsolved: isSolved ? null : challenge.whyUnsolved(run.view) }
}
