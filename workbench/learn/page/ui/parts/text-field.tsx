interface TextFieldProps {
  readonly label: string
  readonly value: string
  readonly onChange: (value: string) => void
  readonly placeholder?: string
  readonly wide?: boolean
  readonly charactersMax?: number
}

/** An input field for a short text. */
export function TextField({
  label,
  value,
  onChange,
  placeholder = '',
  wide = false,
  charactersMax = 40,
}: TextFieldProps) {
  return (
    <label class={wide ? 'field wide' : 'field'}>
      <span>{label}</span>
      <input
        type="text"
        value={value}
        placeholder={placeholder}
        maxLength={charactersMax}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
    </label>
  )
}
