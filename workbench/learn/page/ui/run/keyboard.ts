import { CHAPTERS } from '../../chapters/chapters.ts'
import { openChapter } from '../guide/navigation.ts'
import { JUMP_TO_EVENT_CHOICES, jumpToNextEvent, PLAYBACK_SPEEDS } from '../panels/time-bar.tsx'
import { setLectureMode } from '../panels/top-bar.tsx'
import { type PageStore, showsBoard } from './page-store.ts'

/** Selects the next slower (-1) or the next faster (1) playback speed. */
function changeSpeed(page: PageStore, by: -1 | 1): void {
  const index = PLAYBACK_SPEEDS.findIndex(([speed]) => speed >= page.player.speed)
  const newSpeed = PLAYBACK_SPEEDS[Math.max(0, Math.min(PLAYBACK_SPEEDS.length - 1, index + by))]?.[0]
  if (newSpeed !== undefined) page.player.setSpeed(newSpeed)
}

const BUTTON = 'button, [role=button]'
const TEXT_INPUT_OR_DIALOG = 'input:not([type=range], [type=checkbox]), textarea, dialog'
/** Presentation remotes send Page Up and Page Down. */
const DIRECTION_BY_KEY: Readonly<Record<string, -1 | 1>> = {
  ArrowLeft: -1,
  PageUp: -1,
  ArrowRight: 1,
  PageDown: 1,
}

/** Handles the keys that control the simulated cluster. Returns whether `key` is one of them. */
function handleBoardKey(page: PageStore, key: string): boolean {
  const jump = JUMP_TO_EVENT_CHOICES.find((choice) => choice.key === key)
  if (jump !== undefined) void jumpToNextEvent(page, jump)
  else if (key === ' ') page.player.toggle()
  else if (key === '.') void page.player.step()
  else if (key === '[') changeSpeed(page, -1)
  else if (key === ']') changeSpeed(page, 1)
  else return false
  return true
}

/** Returns whether the key was handled. An embedded scene handles only the keys for playback. */
function handleKey(page: PageStore, key: string): boolean {
  const { playbackKeys, state } = page
  const direction = DIRECTION_BY_KEY[key]
  if (showsBoard(state) && handleBoardKey(page, key)) return true
  if (direction !== undefined && playbackKeys !== null) playbackKeys.move(direction)
  else if (key === ' ' && playbackKeys?.toggle) playbackKeys.toggle()
  else if (state.embed) return false
  else if (direction === 1 && state.lecture && state.chapter === null)
    void openChapter(page, CHAPTERS[0]?.id ?? null)
  else if (key === 'n' && playbackKeys !== null) playbackKeys.openNextSlide()
  else if (key === 'f') setLectureMode(page, !state.lecture)
  else if (key === 'i') page.set({ details: !state.details })
  else if (key === '?') page.set({ dialog: 'shortcuts' })
  else if (key === 'Escape') page.set({ pinned: null })
  else return false
  return true
}

/** True if the control needs this key itself. A presentation remote works wherever the focus is. */
function controlNeedsKey(control: Element, key: string): boolean {
  if (control.matches('select')) return !key.startsWith('Page')
  if (control.matches('[type=range]')) return key.startsWith('Arrow')
  return key === ' ' && control.matches(`${BUTTON}, [type=checkbox], summary`)
}

/**
 * Handles keyboard shortcuts for the whole page, except in text fields and dialogs. The focused control keeps
 * the keys that operate it. The exception is a button that has the focus only because it was clicked: Space
 * then plays or pauses, and does not press that button again.
 * @returns a function that stops listening.
 */
export function listenForShortcuts(page: PageStore): () => void {
  let clicked: Element | null = null
  const onPointer = ({ target }: Event) => {
    clicked = (target as Element).closest(BUTTON)
  }
  const onFocus = ({ target }: Event) => {
    if (target !== clicked) clicked = null
  }
  const onKey = (event: KeyboardEvent) => {
    if (event.ctrlKey || event.metaKey || event.altKey || page.state.route.type !== 'board') return
    const target = event.target as HTMLElement
    if (event.defaultPrevented || target.closest(TEXT_INPUT_OR_DIALOG) !== null) return
    if ((target === clicked || !controlNeedsKey(target, event.key)) && handleKey(page, event.key))
      event.preventDefault()
  }
  const listening = new AbortController()
  const { signal } = listening
  document.addEventListener('keydown', onKey, { signal })
  document.addEventListener('pointerdown', onPointer, { signal })
  document.addEventListener('focusin', onFocus, { signal })
  return () => listening.abort()
}
