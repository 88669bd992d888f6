import type { Chapter } from '../../chapters/chapter.ts'
import { usePageStore } from '../run/page.ts'
import { NarrationBar } from './narration-bar.tsx'

/** A chapter's quiz. Before the run it asks for a prediction, and after the run it shows the answer. */
export function Quiz({ chapter: { id, question } }: { readonly chapter: Chapter }) {
  const page = usePageStore()
  const { predictions, quiz } = page.state
  const chosen = predictions[id]
  const isAnswer = quiz === 'answer'
  const markOf = (i: number) => (i === question.answer ? 'right' : i === chosen ? 'wrong' : '')
  return (
    <div class="quiz">
      <fieldset class="question" disabled={isAnswer}>
        <legend>{isAnswer ? 'The answer' : 'Predict, before you see the run'}</legend>
        <p>{question.text}</p>
        {question.choices.map((choice, i) => (
          <button
            key={choice}
            type="button"
            class={isAnswer ? markOf(i) : ''}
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
            {chosen === question.answer ? 'You were right: it' : 'The answer'} is {labelOf(question.answer)}.
          </b>{' '}
          {question.because}
        </NarrationBar>
      ) : (
        <NarrationBar>
          {chosen === undefined ? 'Choose an answer.' : `You predict ${labelOf(chosen)}.`} The run will show
          whether it is right.
        </NarrationBar>
      )}
    </div>
  )
}

/** Choices have numbers, because letters are the values in the runs. */
const labelOf = (choice: number): string => `(${choice + 1})`
