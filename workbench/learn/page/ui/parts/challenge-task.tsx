import { useState } from 'preact/hooks'

interface ChallengeTaskProps {
  readonly challenge: { readonly task: string; readonly hint: string; readonly lesson: string }
  readonly isSolved: boolean
}

/** Shows the task of a challenge or, on request, its hint. Once it is solved, it shows the lesson. */
export function ChallengeTask({ challenge, isSolved }: ChallengeTaskProps) {
  const [showsHint, setShowsHint] = useState(false)
  return (
    <p class={`task ${isSolved ? 'is-good' : ''}`} role="status">
      {isSolved ? (
        <>
          <b>Solved.</b> {challenge.lesson}
        </>
      ) : (
        <>
          {showsHint ? challenge.hint : challenge.task}{' '}
          <button type="button" class="link" onClick={() => setShowsHint(!showsHint)}>
            {showsHint ? 'Show the task' : 'Show a hint'}
          </button>
        </>
      )}
    </p>
  )
}

/** Says why a try has not solved a challenge. Put it below the controls, which must not move when it appears. */
export function WhyUnsolved({ reason }: { readonly reason: string | null }) {
  if (reason === null) return null
  return (
    <span class="why-unsolved" role="status">
      <b>Not yet.</b> {reason}
    </span>
  )
}
