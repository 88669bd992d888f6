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
  const prediction = predictions[id]
  const showsAnswer = quiz === 'answer'
  const classOfChoice = (i: number) => {
    if (i === question.answer) return 'right'
    return i === prediction ? 'wrong' : ''
  }
  return (
    <div class="quiz">
      <h2>
        <small>Chapter {number}</small> {title}
      </h2>
      <div class="scene">
        <Preview key={id} chapter={chapter} showsAnswer={showsAnswer} />
      </div>
      <div>
        <fieldset
          class="question"
          disabled={showsAnswer}
          aria-label={showsAnswer ? 'the answer' : 'your prediction'}
        >
          <p>{question.text}</p>
          {question.choices.map((choice, i) => (
            <button
              key={choice}
              type="button"
              class={showsAnswer ? classOfChoice(i) : ''}
              aria-pressed={prediction === i}
              onClick={() => page.set({ predictions: { ...predictions, [id]: i } })}
            >
              <b>{choiceLabel(i)}</b> {choice}
            </button>
          ))}
        </fieldset>
        {showsAnswer ? (
          <NarrationBar tone="good">
            <b>
              {prediction === question.answer ? 'You were right: it' : 'The answer'} is{' '}
              {choiceLabel(question.answer)}.
            </b>{' '}
            {question.because}
          </NarrationBar>
        ) : (
          <NarrationBar tone="soft">
            {prediction === undefined ? 'Choose an answer.' : `You predict ${choiceLabel(prediction)}.`} The
            run will show whether it is right.
          </NarrationBar>
        )}
      </div>
    </div>
  )
}

/** Labels a choice with a number. A letter could be mistaken for one of the values A and B in the runs. */
const choiceLabel = (index: number): string => `(${index + 1})`

/** The index with which `Array.at` returns the last stop. */
const LAST_STOP = -1
const PREVIEW_LABEL = 'The situation of the question'

/** Shows the situation that the question asks about. Once the answer is shown, it shows how the run ends. */
function Preview({ chapter, showsAnswer }: { readonly chapter: Chapter; readonly showsAnswer: boolean }) {
  const { scenarios, question } = chapter
  // Without `shownBy`, the question is about the first scenario.
  const index = Math.max(
    0,
    scenarios.findIndex(({ id }) => id === question.shownBy),
  )
  const scenario = scenarios[index]
  const frames = useMemo(() => (scenario?.kind === 'slideshow' ? scenario.frames() : []), [scenario])
  const stopIndex = showsAnswer ? LAST_STOP : (question.picturedAt ?? 0)
  const frame = frames.at(stopIndex)
  if (frame !== undefined) return <Figure picture={framePicture(frame)} label={PREVIEW_LABEL} isNarrow />
  if (scenario?.kind === 'board')
    return <RunPreview scenario={scenario} chapterNumber={chapter.number} stopIndex={stopIndex} />
  if (scenario?.kind === 'race') return <RacePreview scenario={scenario} stopIndex={stopIndex} />
  // A question about a history also shows the chapter's earlier histories.
  return scenarios.slice(0, index + 1).map(
    (each) =>
      each.kind === 'history' && (
        <div key={each.id} class="bars">
          <h3>{each.title}</h3>
          <HistoryBars bars={each.bars} verdict={showsAnswer ? checkBarsLinearizable(each.bars) : null} />
        </div>
      ),
  )
}

/** Shows one stop of a guided run, as soon as the run has been recorded in the background. */
function RunPreview(props: {
  readonly scenario: BoardScenario
  readonly chapterNumber: number
  readonly stopIndex: number
}) {
  const { scenario, chapterNumber, stopIndex } = props
  const { player } = usePageStore()
  const [run, setRun] = useState<GuidedRun | null>(null)
  useEffect(() => void player.prepare(scenario).then(setRun), [scenario])
  const layers = layersOfChapter(chapterNumber)
  const picture =
    (run && picturesOfStops(run, layers).at(stopIndex)) ?? clusterPicture(FIRST_CLUSTER, { nowMs: 0, layers })
  // Until the run is recorded, `FIRST_CLUSTER` reserves the picture's room, so that nothing moves later.
  // The change of `key` then makes `Figure` forget the heights of that placeholder's boxes.
  return (
    <div class="preview" aria-busy={run === null}>
      <Figure key={run === null} picture={picture} label={PREVIEW_LABEL} isNarrow />
    </div>
  )
}

/** Shows only two lanes of the race, CRAQ and Raft with a lease, so that they fit side by side. */
function RacePreview({
  scenario,
  stopIndex,
}: {
  readonly scenario: ProtocolRaceScenario
  readonly stopIndex: number
}) {
  const nowMs = scenario.stops.at(stopIndex)?.atMs ?? 0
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
