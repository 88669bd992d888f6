interface StepButtonsProps {
  /** The word with which screen readers name one step. */
  readonly noun: 'step' | 'stop'
  readonly count: number
  /** The index of the displayed step, from 0. */
  readonly at: number
  readonly onGo: (to: number) => void
}

/** Displays one round, numbered button for each step of a run. */
export function StepButtons({ noun, count, at, onGo }: StepButtonsProps) {
  return Array.from({ length: count }, (_, i) => (
    <button
      key={i}
      type="button"
      class="round"
      aria-label={`${noun} ${i + 1}`}
      aria-pressed={i === at}
      onClick={() => onGo(i)}
    >
      {i + 1}
    </button>
  ))
}
