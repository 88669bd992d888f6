interface CheckboxProps {
  readonly text: string
  readonly on: boolean
  readonly onChange: (on: boolean) => void
}

export function Checkbox({ text, on, onChange }: CheckboxProps) {
  return (
    <label class="check">
      <input type="checkbox" checked={on} onChange={(event) => onChange(event.currentTarget.checked)} />
      {text}
    </label>
  )
}
