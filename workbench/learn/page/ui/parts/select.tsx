interface SelectProps<Value extends string> {
  readonly value: Value
  /** The options: each is a value, or a pair of a value and its display text. */
  readonly options: readonly (Value | readonly [Value, string])[]
  readonly onChange: (value: Value) => void
  /** The name for screen readers, if there is no visible label. */
  readonly name?: string
  readonly title?: string
}

/** A drop-down list for choosing one of several values. */
export function Select<Value extends string>({ value, options, onChange, name, title }: SelectProps<Value>) {
  return (
    <select
      aria-label={name}
      title={title}
      value={value}
      onChange={(event) => onChange(event.currentTarget.value as Value)}
    >
      {options.map((option) => {
        const [each, text] = typeof option === 'string' ? [option, option] : option
        return (
          <option key={each} value={each}>
            {text}
          </option>
        )
      })}
    </select>
  )
}
