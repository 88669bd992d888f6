/** Lab 4 on the board: the logs of a leader and a follower, and the message between them. */

import { LOG_BACKTRACKING_TEST_CASES } from '../../../grade/grade-log-backtracking.ts'
import type { LogBacktrackingLabState } from '../../../grade/lab-page-backend.ts'
import type { StudentMove } from '../../../grade/run-record.ts'
import {
  boldText,
  type Item,
  type Machine,
  type Message,
  plainText,
  toneOfTerm,
} from '../../drawing/picture.ts'
import { Figure } from '../figure/figure.tsx'
import { waitingLook } from './waiting-look.ts'

interface Props {
  readonly state: LogBacktrackingLabState
  readonly makeMove: (move: StudentMove) => void
}

export function LogBacktrackingLabView({ state: { moment, steps, possible }, makeMove }: Props) {
  // Until the logs are chosen, `possible` has one move for each test case, in the same order.
  if (moment === null)
    return (
      <div class="inbox">
        <p class="hint">Choose the two logs. Each number is the term of one entry.</p>
        {possible.map((move, i) => (
          <button key={i} type="button" onClick={() => makeMove(move)}>
            The leader has {LOG_BACKTRACKING_TEST_CASES[i]?.leader.join(' ')}, and the follower has{' '}
            {LOG_BACKTRACKING_TEST_CASES[i]?.follower.join(' ')}.
          </button>
        ))}
      </div>
    )
  const { leader, nextIndex, waiting } = moment
  const machines = (['leader', 'follower'] as const).map((name): Machine => {
    const entries = moment[name].map(({ term, command }, i): Item => {
      const agrees = leader[i]?.term === term && leader[i]?.command === command
      return {
        type: 'entry',
        text: String(term),
        tone: toneOfTerm(term),
        // The marks only select a solid or a dashed outline here. This lab shows no commits.
        mark: agrees ? 'committed' : 'open',
        hint: `${i + 1}: term ${term}`,
      }
    })
    return {
      name,
      kind: 'server',
      label: `replica ${name}`,
      isHighlighted: steps.at(-1)?.move?.at === name,
      rows: [
        [boldText(name), ...(name === 'leader' ? [plainText(`nextIndex ${nextIndex}`)] : [])],
        entries.length > 0 ? entries : [plainText('empty log')],
      ],
    }
  })
  const messages: Message[] = (waiting === null ? [] : [waiting.move]).map((move) => ({
    id: 0,
    from: move.from,
    to: move.at,
    ...waitingLook(move.at === 'follower'),
    control: { label: 'the waiting message', press: () => makeMove(move) },
  }))
  const links = [{ from: 'leader', to: 'follower', shape: 'wire' }] as const
  return (
    <>
      <p class="hint">
        An entry shows its term, and is dashed if it differs from the leader’s. A message waits until you
        press it, or until Next delivers it.
      </p>
      <Figure picture={{ layout: 'tree', machines, links, messages }} label="The leader and its follower" />
      <div class="inbox">
        {waiting !== null && (
          <button type="button" onClick={() => makeMove(waiting.move)}>
            <b>Deliver from the {waiting.move.from}</b> <code>{waiting.text}</code>
          </button>
        )}
      </div>
    </>
  )
}
