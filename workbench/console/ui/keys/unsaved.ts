/**
 * Keeps what the user has typed and not saved, so that it survives a visit to another key or tab, and the
 * browser's Back and Forward. It is only in memory, so the browser asks before a reload discards it.
 */
import type { EditableValue } from './value-text.ts'

/** The version of a key that the user has seen, and on which a change is conditional. */
export interface SeenVersion {
  readonly version: number
  /** Null if the user has seen that the key was deleted. It must then still be absent. */
  readonly etag: string | null
}

export interface Edit extends SeenVersion {
  readonly type: 'edit'
  readonly original: EditableValue
  readonly wasJson: boolean
  readonly text: string
}

export interface NewKeyForm {
  readonly name: string
  readonly text: string
}

export const unsaved = {
  editsByKey: new Map<string, Edit>(),
  newKey: null as NewKeyForm | null,
}

export function askBeforeDiscardingUnsaved(event: BeforeUnloadEvent): void {
  if (unsaved.editsByKey.size > 0 || unsaved.newKey !== null) event.preventDefault()
}
