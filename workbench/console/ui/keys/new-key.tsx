/** The form for a new key. It never replaces an existing one. */
import { useState } from 'preact/hooks'
import { writeKey } from './api.ts'
import { fromText } from './bytes.ts'
import { Card, Editor, SaveButtons, useWrite } from './key-form.tsx'
import { type NewKeyForm, unsaved } from './unsaved.ts'
import { whyNotJson } from './value-text.ts'

interface NewKeyProps {
  /** The initial text of the field for the key's name. */
  readonly prefix: string
  onCreated(key: string): void
  onCancel(): void
}

export function NewKey({ prefix, onCreated, onCancel }: NewKeyProps) {
  const [{ name, text }, setForm] = useState(unsaved.newKey ?? { name: prefix, text: '' })
  const { problem, isBusy, write } = useWrite()
  const change = (form: NewKeyForm) => {
    unsaved.newKey = form.text === '' ? null : form
    setForm(form)
  }
  const create = async () => {
    const conflict = 'Nothing was written, because this key exists.'
    if (!(await write(() => writeKey(fromText(name), fromText(text), null), conflict))) return
    unsaved.newKey = null
    onCreated(fromText(name))
  }
  const cancel = () => {
    unsaved.newKey = null
    onCancel()
  }
  const looksLikeJson = /^\s*[{[]/.test(text)
  return (
    <Card label="new key" problem={problem}>
      <input
        type="text"
        aria-label="key"
        placeholder="key"
        spellcheck={false}
        autocapitalize="off"
        value={name}
        onInput={({ currentTarget }) => change({ name: currentTarget.value, text })}
      />
      <Editor text={text} onInput={(edited) => change({ name, text: edited })} />
      <SaveButtons
        label="Create"
        isDisabled={isBusy || name === ''}
        text={text}
        findJsonProblem={() => (looksLikeJson ? whyNotJson(text) : null)}
        onSave={() => void create()}
        onCancel={cancel}
      />
    </Card>
  )
}
