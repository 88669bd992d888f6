/**
 * The challenges of the interactive cluster (`TouchFigure`). In their texts, "the reader" is the client that
 * the figure shows under that title. test/workbench/learn/page/touch.full.test.ts solves each challenge as
 * its hint says.
 */
import type { ClientOperationView, SimulatedClusterView, SimulationCheckerVerdict } from '../board/view.ts'
import { CHAIN_VARIANTS, type Variant } from './variants.ts'

export interface Challenge {
  readonly title: string
  /** The variant of the protocol that the cluster runs during the challenge. */
  readonly variant: Variant
  readonly task: string
  readonly hint: string
  /** The sentence that appears when the challenge is solved. */
  readonly lesson: string
  isSolved(view: SimulatedClusterView, verdict: SimulationCheckerVerdict): boolean
}

const violatesLinearizability: Challenge['isSolved'] = (_, { conclusion }) =>
  conclusion === 'not-linearizable'

/** The servers with which the cluster starts. Any other server was added by the visitor. */
const ORIGINAL_SERVERS = ['n1', 'n2', 'n3']

const isAnsweredReadAtAddedServer = ({ state, chosenServer }: ClientOperationView): boolean =>
  state === 'ok' && chosenServer !== undefined && !ORIGINAL_SERVERS.includes(chosenServer)

const hasReadAtAddedServer: Challenge['isSolved'] = ({ clients }) =>
  clients.some(({ operations }) => operations.some(isAnsweredReadAtAddedServer))

export const CHALLENGES: readonly Challenge[] = [
  {
    title: 'Go back in time',
    variant: CHAIN_VARIANTS.dirtyReads,
    task: 'Here a server answers with its dirty value, and never asks the tail. Make the reader get a new value, and after that an older one.',
    hint: 'Write B, and press it between two servers to hold it. Read at the head, and wait for the answer. Then read at the tail.',
    lesson: 'That is why a server with a dirty value asks the tail.',
    isSolved: violatesLinearizability,
  },
  {
    title: 'Ask a removed server',
    variant: CHAIN_VARIANTS.noLease,
    task: 'Here a server answers even if its lease has ended. Finish a write, and after that make the reader get an older value.',
    hint: 'Cut the middle off, and wait until it is removed. Write B, and wait for the answer. Then read at the removed server.',
    lesson: 'That is why a server stops answering when its lease has ended.',
    isSolved: violatesLinearizability,
  },
  {
    title: 'Replace a server',
    variant: CHAIN_VARIANTS.correct,
    task: 'All rules are kept. Get a fourth server into the chain, and read there.',
    hint: 'Add a server. It waits as a spare until the chain has fewer than three members, so kill one. Read at the new server when it has become the tail.',
    lesson: 'A new server copies all data, and only then answers reads.',
    isSolved: hasReadAtAddedServer,
  },
]
