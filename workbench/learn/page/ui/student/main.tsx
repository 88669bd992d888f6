/** The page of `catenary lab board`: a student's replicas, their grade, and the steps of one run. */
import { render } from 'preact'
import type { Grade } from '../../../grade/grade.ts'
import type { LabPageState } from '../../../grade/lab-page-backend.ts'
import '../../drawing/drawing.css'
import '../style/base.css'
import '../style/figure.css'
import { ChainLabView } from './chain-view.tsx'
import { LabPlayer } from './lab-player.ts'
import { LogBacktrackingLabView } from './log-backtracking-view.tsx'
import './student.css'

const player = new LabPlayer(() => render(<StudentPage />, document.getElementById('app') ?? document.body))

function StudentPage() {
  const { grade, state, notice, isLoading } = player
  return (
    <div class="student">
      <aside>
        <h1>Your replica</h1>
        <button type="button" disabled={isLoading} onClick={() => player.load()}>
          {isLoading ? 'Your file is being graded…' : 'Load the file again'}
        </button>
        {grade !== null && <Properties grade={grade} />}
      </aside>
      <main>
        {notice !== null && (
          <p class="notice" role="alert">
            {notice}
          </p>
        )}
        {state !== null && <Run state={state} />}
      </main>
    </div>
  )
}

function Properties({ grade }: { readonly grade: Grade }) {
  return (
    <section aria-label="grade">
      <h2>
        {grade.points} of {grade.pointsMax} points in {grade.title}
      </h2>
      <ul class="properties">
        {grade.properties.map(({ id, text, passed, points, pointsMax, detail, steps }) => (
          <li key={id}>
            <b class={passed ? 'passed' : 'failed'}>
              {passed ? 'passed' : 'failed'} {points}/{pointsMax}
            </b>
            <span>{text}.</span>
            {steps.length > 0 && (
              <button type="button" onClick={() => player.open(steps)}>
                Show the run that fails
              </button>
            )}
            {!passed && steps.length === 0 && <span class="hint">No run violated it, but {detail}.</span>}
          </li>
        ))}
      </ul>
    </section>
  )
}

function Run({ state }: { readonly state: LabPageState }) {
  const { shownStep, moves, nextMove, isPlaying } = player
  const join = state.possible.find(({ type }) => type === 'join')
  return (
    <>
      <p class="buttons">
        <button type="button" disabled={shownStep === 0} onClick={() => player.back()}>
          ‹ Back
        </button>
        <button type="button" class="primary" disabled={nextMove === undefined} onClick={() => player.next()}>
          Next ›
        </button>
        <button
          type="button"
          disabled={nextMove === undefined}
          onClick={() => (isPlaying ? player.pause() : player.next({ keepsPlaying: true }))}
        >
          {isPlaying ? 'Pause' : 'Play'}
        </button>
        <span class="position">
          Step {shownStep} of {moves.length}
        </span>
        {join !== undefined && (
          <button type="button" onClick={() => player.makeMove(join)}>
            Let {join.at} join
          </button>
        )}
        <button type="button" onClick={() => player.open([])}>
          Empty run
        </button>
        <button type="button" onClick={() => player.openRandom()}>
          Random run
        </button>
      </p>
      {'nodes' in state ? (
        <ChainLabView state={state} makeMove={(move) => player.makeMove(move)} />
      ) : (
        <LogBacktrackingLabView state={state} makeMove={(move) => player.makeMove(move)} />
      )}
      <div role="status">
        {state.violations.length === 0 && (
          <p class="checked passed">This run has violated no property so far.</p>
        )}
        {state.violations.map(({ text, detail, step }) => (
          <p key={text} class="checked failed">
            <b>
              Step {step} violates “{text}”:
            </b>{' '}
            {detail}
          </p>
        ))}
      </div>
      <Steps steps={state.steps} />
    </>
  )
}

function Steps({ steps }: Pick<LabPageState, 'steps'>) {
  const rows = [...steps.entries()].reverse().map(([i, { text, effects, printed }]) => (
    <tr key={i}>
      <td>
        <button type="button" class="link" aria-label={`go to step ${i}`} onClick={() => player.goTo(i)}>
          {i}
        </button>
      </td>
      <td>
        {text}
        <p class="hint">{effects.join('\n')}</p>
      </td>
      <td>
        <code>{printed.join('\n')}</code>
      </td>
    </tr>
  ))
  return (
    <table>
      <thead>
        <tr>
          <th>Step</th>
          <th>What happened, newest first</th>
          <th>What your code printed</th>
        </tr>
      </thead>
      <tbody>{rows}</tbody>
    </table>
  )
}

if (matchMedia('(prefers-color-scheme: dark)').matches) document.documentElement.dataset['theme'] = 'dark'
addEventListener('keydown', ({ key, altKey, metaKey }) => {
  if (altKey || metaKey) return
  if (key === 'ArrowLeft') player.back()
  if (key === 'ArrowRight') player.next()
})
player.load()
