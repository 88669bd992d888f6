interface SliderProps {
  readonly label: string
  /** The values that can be chosen, in ascending order. They need not be evenly spaced. */
  readonly values: readonly number[]
  readonly value: number
  /** The value as it is shown and read aloud, with its unit. */
  readonly valueText: string
  readonly onChange: (value: number) => void
}

/** A slider with its label and its value above it. */
export function Slider({ label, values, value, valueText, onChange }: SliderProps) {
  return (
    <label class="slider">
      <span>
        {label}: <b>{valueText}</b>
      </span>
      <input
        type="range"
        aria-label={label}
        aria-valuetext={valueText}
        min={0}
        max={values.length - 1}
        value={values.indexOf(value)}
        onInput={(event) => onChange(values[event.currentTarget.valueAsNumber] ?? value)}
      />
    </label>
  )
}
