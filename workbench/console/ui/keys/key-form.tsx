/** The parts that the forms for an existing key and for a new key share. */
import type { ComponentChildren } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { WithCode } from '../with-code.tsx'

const EDITOR_ROWS = { min: 8, max: 20 }

/**
 * Runs a conditional write, and keeps the sentence that says why it has failed. `attempt` returns false if
 * its condition does not hold. `write` returns whether the write is known to be applied.
 */
export function useWrite() {
  const [problem, setProblem] = useState<string | null>(null)
  const [isBusy, setIsBusy] = useState(false)
  const write = async (attempt: () => Promise<boolean>, conflictMessage: string): Promise<boolean> => {
    setIsBusy(true)
    try {
      const isApplied = await attempt()
      setProblem(isApplied ? null : conflictMessage)
      return isApplied
    } catch (error) {
      setProblem((error as Error).message)
      return false
    } finally {
      setIsBusy(false)
    }
  }
  return { problem, isBusy, write }
}

export function Card(props: {
  readonly label: string
  readonly problem: string | null
  readonly children: ComponentChildren
}) {
  const card = useRef<HTMLElement>(null)
  // On a phone, the card is above the list, and could open outside the screen.
  useEffect(() => void card.current?.scrollIntoView({ block: 'nearest' }), [])
  return (
    <section class="keys-card" aria-label={props.label} ref={card}>
      {props.children}
      {props.problem !== null && (
        <p class="notice" role="alert">
          <WithCode text={props.problem} />
        </p>
      )}
    </section>
  )
}

export const Editor = ({ text, onInput }: { readonly text: string; onInput(text: string): void }) => (
  <textarea
    aria-label="value"
    placeholder="value"
    rows={Math.max(EDITOR_ROWS.min, text.split('\n', EDITOR_ROWS.max).length)}
    spellcheck={false}
    autocapitalize="off"
    value={text}
    onInput={({ currentTarget }) => onInput(currentTarget.value)}
  />
)

interface SaveButtonsProps {
  readonly label: string
  readonly isDisabled: boolean
  /** The text in the editor. When it changes, the question about invalid JSON disappears. */
  readonly text: string
  /** Returns why the text is not valid JSON. Returns null if it is valid, or does not have to be JSON. */
  findJsonProblem(): string | null
  onSave(): void
  onCancel(): void
}

/** The buttons below an editor. They ask before they save invalid JSON. */
export function SaveButtons({
  label,
  isDisabled,
  text,
  findJsonProblem,
  onSave,
  onCancel,
}: SaveButtonsProps) {
  const [question, setQuestion] = useState<{ readonly text: string; readonly problem: string } | null>(null)
  const saveOrAsk = () => {
    const problem = findJsonProblem()
    setQuestion(problem === null ? null : { text, problem })
    if (problem === null) onSave()
  }
  // The question is below the buttons, so that a double click cannot answer it.
  return (
    <>
      <p class="keys-tools">
        <button type="button" class="primary" disabled={isDisabled} onClick={saveOrAsk}>
          {label}
        </button>
        <button type="button" onClick={onCancel}>
          Cancel
        </button>
      </p>
      {question?.text === text && (
        <JsonQuestion
          problem={question.problem}
          onAnswer={(isConfirmed) => {
            setQuestion(null)
            if (isConfirmed) onSave()
          }}
        />
      )}
    </>
  )
}

function JsonQuestion({
  problem,
  onAnswer,
}: {
  readonly problem: string
  onAnswer(isConfirmed: boolean): void
}) {
  const safeButton = useRef<HTMLButtonElement>(null)
  useEffect(() => safeButton.current?.focus(), [])
  return (
    <div class="notice keys-question" role="alertdialog" aria-label="invalid JSON">
      <p>
        <b>This is not valid JSON.</b> Applications that read the key as JSON would fail. Save it anyway?
      </p>
      <p class="hint">{problem}</p>
      <p class="keys-tools">
        <button type="button" ref={safeButton} onClick={() => onAnswer(false)}>
          Keep editing
        </button>
        <button type="button" class="danger" onClick={() => onAnswer(true)}>
          Save anyway
        </button>
      </p>
    </div>
  )
}
