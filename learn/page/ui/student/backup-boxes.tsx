/** Lab 4 on the board: the logs of a leader and a follower, and the message between them. */
import { LOG_BACKTRACKING_TEST_CASES } from '../../../grade/grade-backup.ts'
import type { StudentChosenEvent } from '../../../grade/run-record.ts'
import type { LogBacktrackingLabState } from '../../../grade/student-board.ts'

interface Props {
  readonly state: LogBacktrackingLabState
  readonly make: (move: StudentChosenEvent) => void
}

export function LogBacktrackingLabView({ state: { moment, steps, possible }, make }: Props) {
  if (moment === null)
    return (
      <div class="inbox">
        <p class="hint">Choose the two logs. Each number is the term of one entry.</p>
        {possible.map((move, i) => (
          <button key={i} type="button" onClick={() => make(move)}>
            The leader has {LOG_BACKTRACKING_TEST_CASES[i]?.leader.join(' ')}, and the follower has{' '}
            {LOG_BACKTRACKING_TEST_CASES[i]?.follower.join(' ')}.
          </button>
        ))}
      </div>
    )
  const { leader, nextIndex, waiting } = moment
  return (
    <>
      <p class="hint">
        An entry is orange if it differs from the leader’s. A message waits below its receiver until you click
        it, or until Next delivers it.
      </p>
      <div class="replicas">
        {(['leader', 'follower'] as const).map((name) => (
          <section key={name} class="replica" aria-label={`replica ${name}`}>
            <div class={`box ${steps.at(-1)?.move?.at === name ? 'acted' : ''}`}>
              <h3>
                {name} {name === 'leader' && <small>nextIndex {nextIndex}</small>}
              </h3>
              <p class="hint">Log</p>
              <ol class="chips" aria-label="log">
                {moment[name].map(({ term, command }, i) => (
                  <li
                    key={i}
                    class={leader[i]?.term === term && leader[i]?.command === command ? '' : 'is-dirty'}
                  >
                    {i + 1}: term {term}
                  </li>
                ))}
              </ol>
            </div>
            {waiting?.move.at === name && (
              <div class="inbox">
                <button type="button" onClick={() => make(waiting.move)}>
                  <b>↑ Deliver from the {waiting.move.from}</b> <code>{waiting.text}</code>
                </button>
              </div>
            )}
          </section>
        ))}
      </div>
    </>
  )
}
