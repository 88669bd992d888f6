import { Component, type ComponentChildren } from 'preact'
import { useLayoutEffect } from 'preact/hooks'
import { DocumentView } from './document-view.tsx'
import { CraqIntroEssay } from './essay/essay.tsx'
import { isPhone } from './figure/figure.tsx'
import { ChapterText } from './guide/chapter-text.tsx'
import { DraggableHistoryView } from './guide/history-view.tsx'
import { LiveRaft } from './guide/live-raft.tsx'
import { findChapter } from './guide/navigation.ts'
import { Quiz } from './guide/quiz.tsx'
import { RunView } from './guide/run-view.tsx'
import { SlideshowView } from './guide/slideshow-view.tsx'
import { MapView } from './map/map-view.tsx'
import { SetupDialog } from './panels/setup-dialog.tsx'
import { ShareDialog } from './panels/share-dialog.tsx'
import { ShortcutsDialog } from './panels/shortcuts-dialog.tsx'
import { SourceDialog } from './panels/source-dialog.tsx'
import { TopBar } from './panels/top-bar.tsx'
import { RaceView } from './race/race-view.tsx'
import {
  type PageState,
  type PageStore,
  PageStoreContext,
  usePageStore,
  useRedrawOnPageChange,
} from './run/page-store.ts'

const DIALOGS = {
  setup: SetupDialog,
  share: ShareDialog,
  shortcuts: ShortcutsDialog,
  source: SourceDialog,
} as const

const FONT_SIZE_PX = 14
const FULL_HD = { width: 1920, height: 1080 }
/**
 * The factors by which `FONT_SIZE_PX` is multiplied in a lecture or an embedded page, for a slide and for a
 * document. The factor is `atFullHd` in a window of `FULL_HD`. It follows the window's size, down to `min`.
 */
const SLIDE_TEXT_SCALE = { atFullHd: 2, min: 0.75 }
const DOCUMENT_TEXT_SCALE = { atFullHd: 1.5, min: 1 }

/**
 * Returns the size of the text. In a lecture, and when the page is embedded in another site, the text
 * grows with the window, so that a slide fills it.
 */
function fontSizePx({ lecture, embed, route }: PageState): number {
  if ((!lecture && !embed) || isPhone() || route.type === 'essay') return FONT_SIZE_PX
  const windowScale = Math.min(innerWidth / FULL_HD.width, innerHeight / FULL_HD.height)
  const { atFullHd, min } = route.type === 'board' ? SLIDE_TEXT_SCALE : DOCUMENT_TEXT_SCALE
  return FONT_SIZE_PX * Math.max(min, atFullHd * windowScale)
}

export function App({ page }: { readonly page: PageStore }) {
  useRedrawOnPageChange(page)
  const { lecture, embed, dialog, route } = page.state
  // The route `board` also covers every slide of the course.
  const isPresenting = embed || (lecture && route.type === 'board')
  const sizePx = fontSizePx(page.state)
  useLayoutEffect(() => {
    document.documentElement.classList.toggle('presenting', isPresenting)
    document.documentElement.classList.toggle('embedded', embed)
    document.documentElement.style.fontSize = `${sizePx}px`
  }, [isPresenting, embed, sizePx])
  const OpenDialog = dialog === null ? null : DIALOGS[dialog]
  return (
    <PageStoreContext.Provider value={page}>
      {route.type === 'essay' ? (
        <ErrorBoundary>
          <CraqIntroEssay route={route} />
        </ErrorBoundary>
      ) : (
        <>
          {!embed && <TopBar state={page.state} />}
          <main class="page">
            <ErrorBoundary>
              {route.type === 'document' && <DocumentView {...route.document} />}
              {route.type === 'board' && <Slide isPresenting={isPresenting} />}
            </ErrorBoundary>
          </main>
        </>
      )}
      {OpenDialog !== null && <OpenDialog onClose={() => page.set({ dialog: null })} />}
    </PageStoreContext.Provider>
  )
}

/** A slide of the course with the text of its chapter, or the board, which belongs to no chapter. */
function Slide({ isPresenting }: { readonly isPresenting: boolean }) {
  const chapter = findChapter(usePageStore().state.chapter)
  return (
    <>
      <ErrorNotice />
      <SlideContent />
      {chapter !== null && !isPresenting && <ChapterText key={chapter.id} chapter={chapter} />}
    </>
  )
}

/** Shows the player's error, such as why an action was refused, until the visitor dismisses it. */
function ErrorNotice() {
  const { player } = usePageStore()
  if (player.error === null) return null
  return (
    <p class="notice" role="alert">
      {player.error}{' '}
      <button type="button" onClick={() => player.dismissError()}>
        All right
      </button>
    </p>
  )
}

function SlideContent() {
  const { scenario, quiz, chapter: chapterId } = usePageStore().state
  const chapter = findChapter(chapterId)
  // Two chapters may have a scenario with the same id.
  const key = `${chapterId}/${scenario?.id}`
  if (quiz !== null && chapter !== null) return <Quiz chapter={chapter} />
  if (scenario?.kind === 'slideshow' && scenario.live !== undefined)
    return <LiveRaft key={key} setup={scenario.live} title={scenario.title} />
  if (scenario?.kind === 'slideshow') return <SlideshowView key={key} scenario={scenario} />
  if (scenario?.kind === 'race') return <RaceView key={key} scenario={scenario} />
  if (scenario?.kind === 'history') return <DraggableHistoryView key={key} scenario={scenario} />
  if (scenario?.kind === 'map') return <MapView />
  return <RunView />
}

/** Displays the error if a child cannot be drawn, so that the rest of the page keeps working. */
class ErrorBoundary extends Component<
  { readonly children: ComponentChildren },
  { readonly error: string | null }
> {
  override state = { error: null }

  override componentDidCatch(error: Error): void {
    console.error(error)
    this.setState({ error: error.message })
  }

  override render() {
    const { error } = this.state
    if (error === null) return this.props.children
    return (
      <p class="notice" role="alert">
        This could not be drawn: {error}{' '}
        <button type="button" onClick={() => this.setState({ error: null })}>
          Try again
        </button>
      </p>
    )
  }
}
