import { useEffect, useMemo, useState } from 'preact/hooks'
import type { GuidedRun } from '../../board/guided-run.ts'
import { checkBarsLinearizable } from '../../chapters/bars.ts'
import type { BoardScenario, Chapter, ProtocolRaceScenario } from '../../chapters/chapter.ts'
import { layersOfChapter, picturesOfStops } from '../../drawing/chapter-layers.ts'
import { clusterPicture } from '../../drawing/cluster-picture.ts'
import { framePicture } from '../../drawing/frame-picture.ts'
import { racePicture } from '../../drawing/race-picture.ts'
import { FIRST_CLUSTER } from '../../essay/picture.ts'
import { RACE_PROTOCOLS } from '../../race/conditions.ts'
import { Figure } from '../figure/figure.tsx'
import { stillsOf } from '../race/race-player.ts'
import { usePageStore } from '../run/page-store.ts'
import { HistoryBars } from './history-view.tsx'
import { NarrationBar } from './narration-bar.tsx'

/** A chapter's quiz. Before the run it asks for a prediction, and after the run it shows the answer. */
export function Quiz({ chapter }: { readonly chapter: Chapter }) {
  const { id, number, title, question } = chapter
  const page = usePageStore()
  const { predictions, quiz } = page.state
  const chosen = predictions[id]
  const isAnswer = quiz === 'answer'
  const classOfChoice = (i: number) => {
    if (i === question.answer) return 'right'
    return i === chosen ? 'wrong' : ''
  }
  return (
    <div class="quiz">
      <h2>
        <small>Chapter {number}</small> {title}
      </h2>
      <div class="scene">
        <Preview key={id} chapter={chapter} isAnswer={isAnswer} />
      </div>
      <div>
        <fieldset
          class="question"
          disabled={isAnswer}
          aria-label={isAnswer ? 'the answer' : 'your prediction'}
        >
          <p>{question.text}</p>
          {question.choices.map((choice, i) => (
            <button
              key={choice}
              type="button"
              class={isAnswer ? classOfChoice(i) : ''}
              aria-pressed={chosen === i}
              onClick={() => page.set({ predictions: { ...predictions, [id]: i } })}
            >
              <b>{labelOf(i)}</b> {choice}
            </button>
          ))}
        </fieldset>
        {isAnswer ? (
          <NarrationBar tone="good">
            <b>
              {chosen === question.answer ? 'You were right: it' : 'The answer'} is {labelOf(question.answer)}
              .
            </b>{' '}
            {question.because}
          </NarrationBar>
        ) : (
          <NarrationBar tone="soft">
            {chosen === undefined ? 'Choose an answer.' : `You predict ${labelOf(chosen)}.`} The run will show
            whether it is right.
          </NarrationBar>
        )}
      </div>
    </div>
  )
}

/** Choices have numbers, because letters are the values in the runs. */
const labelOf = (choice: number): string => `(${choice + 1})`

/** The index with which `Array.at` returns the last stop. */
const LAST_STOP = -1
const PREVIEW_LABEL = 'The situation of the question'

/** Shows the situation that the question asks about. Once the answer is shown, it shows how the run ends. */
function Preview({ chapter, isAnswer }: { readonly chapter: Chapter; readonly isAnswer: boolean }) {
  const { scenarios, question } = chapter
  const index = Math.max(
    0,
    scenarios.findIndex(({ id }) => id === question.shownBy),
  )
  const scenario = scenarios[index]
  const frames = useMemo(() => (scenario?.kind === 'slideshow' ? scenario.frames() : []), [scenario])
  const at = isAnswer ? LAST_STOP : (question.picturedAt ?? 0)
  const frame = frames.at(at)
  if (frame !== undefined) return <Figure picture={framePicture(frame)} label={PREVIEW_LABEL} isNarrow />
  if (scenario?.kind === 'board')
    return <RunPreview scenario={scenario} chapterNumber={chapter.number} at={at} />
  if (scenario?.kind === 'race') return <RacePreview scenario={scenario} at={at} />
  // A question about a history also shows the chapter's earlier histories.
  return scenarios.slice(0, index + 1).map(
    (each) =>
      each.kind === 'history' && (
        <div key={each.id} class="bars">
          <h3>{each.title}</h3>
          <HistoryBars bars={each.bars} verdict={isAnswer ? checkBarsLinearizable(each.bars) : null} />
        </div>
      ),
  )
}

function RunPreview(props: {
  readonly scenario: BoardScenario
  readonly chapterNumber: number
  readonly at: number
}) {
  const { scenario, chapterNumber, at } = props
  const { player } = usePageStore()
  const [run, setRun] = useState<GuidedRun | null>(null)
  useEffect(() => void player.prepare(scenario).then(setRun), [scenario])
  const layers = layersOfChapter(chapterNumber)
  const picture =
    (run && picturesOfStops(run, layers).at(at)) ?? clusterPicture(FIRST_CLUSTER, { nowMs: 0, layers })
  // The placeholder keeps the room for the picture, so that nothing moves when the run has been recorded.
  return (
    <div class="preview" aria-busy={run === null}>
      <Figure key={run === null} picture={picture} label={PREVIEW_LABEL} isNarrow />
    </div>
  )
}

/** Shows only two lanes of the race, CRAQ and Raft with a lease, so that they fit side by side. */
function RacePreview({ scenario, at }: { readonly scenario: ProtocolRaceScenario; readonly at: number }) {
  const nowMs = scenario.stops.at(at)?.atMs ?? 0
  const lanes = stillsOf(scenario).filter(
    ({ protocol, recordedMs }) => recordedMs === nowMs && (protocol === 'craq' || protocol === 'raft-lease'),
  )
  return lanes.map((lane) => (
    <div key={lane.protocol} class="preview is-half">
      <h3>{RACE_PROTOCOLS[lane.protocol].title}</h3>
      <Figure
        picture={racePicture({ ...lane, ...lane.viewAt(nowMs), nowMs })}
        label={PREVIEW_LABEL}
        isNarrow={false}
      />
    </div>
  ))
}
