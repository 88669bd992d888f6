interface ChoiceButtonsProps {
  readonly choices: readonly { readonly title: string }[]
  /** The index of the choice whose run is shown. */
  readonly chosen: number
  readonly onChoose: (index: number) => void
}

/** One button for each run that a figure can play. Pressing the chosen button again restarts its run. */
export function ChoiceButtons({ choices, chosen, onChoose }: ChoiceButtonsProps) {
  return (
    <div class="pills choice-buttons">
      {choices.map(({ title }, i) => (
        <button key={title} type="button" aria-pressed={i === chosen} onClick={() => onChoose(i)}>
          <span aria-hidden="true">▸</span> {title}
        </button>
      ))}
    </div>
  )
}

interface PlayButtonProps {
  readonly isPlaying: boolean
  readonly onToggle: () => void
  /** Continues to the answer. Pass this callback only while playback waits at a question. */
  readonly onReveal?: (() => void) | undefined
}

/** Pauses, resumes, or reveals an answer. One button does all three, so that it keeps the keyboard focus. */
export function PlayButton({ isPlaying, onToggle, onReveal }: PlayButtonProps) {
  const toggleText = isPlaying ? 'Pause' : 'Play'
  return (
    <button type="button" class={`play ${onReveal ? 'primary' : 'quiet'}`} onClick={onReveal ?? onToggle}>
      {onReveal ? 'Reveal' : toggleText}
    </button>
  )
}
