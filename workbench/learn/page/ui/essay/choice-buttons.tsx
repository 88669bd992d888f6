interface ChoiceButtonsProps {
  readonly choices: readonly { readonly title: string }[]
  readonly chosen: number | null
  readonly onChoose: (index: number) => void
}

/** The things that a reader can try in a figure. Pressing a button again plays it again. */
export function ChoiceButtons({ choices, chosen, onChoose }: ChoiceButtonsProps) {
  return (
    <div class="pills trials">
      {choices.map(({ title }, i) => (
        <button key={title} type="button" aria-pressed={i === chosen} onClick={() => onChoose(i)}>
          <span aria-hidden="true">▸</span> {title}
        </button>
      ))}
    </div>
  )
}
