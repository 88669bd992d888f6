import { Component, type ComponentChildren, type ErrorInfo } from 'preact'
import { useLayoutEffect } from 'preact/hooks'
import { CraqIntroEssay } from './essay/essay.tsx'
import { HighlightedProcessesContext } from './figure/card.tsx'
import { ChainSelector } from './figure/chain-choice.tsx'
import { ClusterFigure } from './figure/figure.tsx'
import { FONT_SIZE_PX, figureFontScale } from './figure/font-scale.ts'
import { areChainsDisjoint } from './figure/geometry.ts'
import { InFlightMessagesLayer } from './figure/message-layer.tsx'
import { filterViewForTutorial } from './figure/tutorial-filter.ts'
import { GuideSidebar } from './guide/guide.tsx'
import { DraggableHistoryView } from './guide/history-view.tsx'
import { LectureTopBar } from './guide/lecture-strip.tsx'
import { SimulationNarrationBar } from './guide/narration-bar.tsx'
import { findChapter } from './guide/open-scenario.ts'
import { Quiz } from './guide/quiz.tsx'
import { SlideshowView } from './guide/stage-view.tsx'
import { LiveClusterDashboard } from './live/live-view.tsx'
import { LastHandlerCaptionBar } from './panels/caption-bar.tsx'
import { ClientOperationForm } from './panels/client-operation-form.tsx'
import { TimelineMarkList } from './panels/notable-event-list.tsx'
import { NewSimulationDialog } from './panels/setup-dialog.tsx'
import { ShareDialog } from './panels/share-dialog.tsx'
import { KeyboardShortcutsDialog } from './panels/shortcuts-dialog.tsx'
import { SourceCodeDialog } from './panels/source-dialog.tsx'
import { SpaceTimeDiagram } from './panels/space-time.tsx'
import { PlaybackControlBar } from './panels/time-bar.tsx'
import { TopBar } from './panels/top-bar.tsx'
import { CheckerVerdictBar } from './panels/verdict-bar.tsx'
import { ZnodesAndSessionsPanel } from './panels/znodes.tsx'
import { Tabs } from './parts/tabs.tsx'
import { ProtocolRaceView } from './race/race-view.tsx'
import {
  type PageStore,
  PageStoreContext,
  showsSimulatedCluster,
  usePageStore,
  useRedrawOnPageChange,
} from './run/page.ts'

const DIALOGS = {
  setup: NewSimulationDialog,
  share: ShareDialog,
  keys: KeyboardShortcutsDialog,
  source: SourceCodeDialog,
} as const
const TABS = { 'space-time': 'Space and time', znodes: 'Znodes and sessions', story: 'What happened' }

export function App({ page }: { readonly page: PageStore }) {
  useRedrawOnPageChange(page)
  const { lecture, embed, guideOpen, dialog, route } = page.state
  const inHall = embed || (lecture && route.type === 'board')
  const hasGuide = guideOpen && !embed && route.type === 'board'
  const scale = figureFontScale(page.state)
  useLayoutEffect(() => {
    document.documentElement.classList.toggle('hall', inHall)
    document.documentElement.style.fontSize = `${FONT_SIZE_PX * scale}px`
  }, [inHall, scale])
  if (route.type === 'essay')
    return (
      <Guarded>
        <CraqIntroEssay />
      </Guarded>
    )
  const board = showsSimulatedCluster(page.state) && !page.runner.loading ? page.runner.board : null
  const view = board?.view ?? null
  const names = view === null ? '' : namesOf([...view.servers, ...view.coordinators, ...view.clients])
  const DialogNow = dialog === null ? null : DIALOGS[dialog]
  return (
    <PageStoreContext.Provider value={page}>
      <button type="button" class="skip" onClick={() => document.getElementById('board')?.focus()}>
        To the board
      </button>
      {!inHall && <TopBar state={page.state} names={names} mutant={board?.options.mutant ?? null} />}
      <div class={`page ${hasGuide ? 'with-guide' : ''}`}>
        {hasGuide && <GuideSidebar state={page.state} />}
        <main id="board" tabIndex={-1}>
          <Guarded>
            {lecture && route.type === 'board' && <LectureTopBar />}
            {route.type === 'board' && <Notice />}
            {route.type === 'live' ? <LiveClusterDashboard /> : <Middle />}
          </Guarded>
        </main>
      </div>
      {DialogNow !== null && <DialogNow onClose={() => page.set({ dialog: null })} />}
    </PageStoreContext.Provider>
  )
}

const namesOf = (processes: readonly { readonly name: string }[]): string =>
  processes.map(({ name }) => name).join(' ')

function Notice() {
  const { runner } = usePageStore()
  if (runner.error === null) return null
  return (
    <p class="notice" role="alert">
      {runner.error}{' '}
      <button type="button" onClick={() => runner.dismiss()}>
        All right
      </button>
    </p>
  )
}

function Middle() {
  const { scenario, quiz, chapter: id } = usePageStore().state
  const chapter = findChapter(id)
  if (quiz !== null && chapter !== null) return <Quiz chapter={chapter} />
  if (scenario?.kind === 'stage') return <SlideshowView key={scenario.id} scenario={scenario} />
  if (scenario?.kind === 'race') return <ProtocolRaceView key={scenario.id} scenario={scenario} />
  if (scenario?.kind === 'history') return <DraggableHistoryView key={scenario.id} scenario={scenario} />
  return <Run />
}

const NOTHING: readonly string[] = []

function Run() {
  const page = usePageStore()
  const { runner, state } = page
  const { board, told } = runner
  if (board === null || runner.loading)
    return <p class="loading">{runner.error === null ? 'The cluster starts…' : ''}</p>
  const { verdict, history } = board
  const view = filterViewForTutorial(page, board.view)
  const look = (runner.isAtStop ? told?.stops[runner.stop]?.look : null) ?? NOTHING
  const inHall = state.lecture || state.embed
  const brief = inHall || state.scenario !== null
  return (
    <>
      <SimulationNarrationBar />
      {!(brief && areChainsDisjoint(view.configs)) && <ChainSelector configs={view.configs} />}
      <HighlightedProcessesContext.Provider value={look}>
        <ClusterFigure
          view={view}
          chain={state.chain}
          culprits={verdict.culprits}
          brief={brief}
          over={(layout) => (
            <InFlightMessagesLayer
              // Messages that are drawn close together get a single label, from the first of them in this
              // list. In the tutorial, put the newest message first, because the explanations refer to it.
              messages={told === null ? view.messages : view.messages.toReversed()}
              hidden={view.messagesHidden}
              look={look}
              faults={view.links}
              layout={layout}
            />
          )}
        />
      </HighlightedProcessesContext.Provider>
      <CheckerVerdictBar verdict={verdict} clients={view.clients} />
      {(!inHall || state.scenario === null) && <PlaybackControlBar />}
      {!inHall && (
        <>
          <ClientOperationForm
            clients={namesOf(view.clients)}
            servers={namesOf(view.servers)}
            chosen={state.client}
          />
          <LastHandlerCaptionBar caption={view.caption} />
          <Tabs label="more" tabs={TABS} chosen={state.tab} onChoose={(tab) => page.set({ tab })} />
          <div class="tab" role="tabpanel">
            {state.tab === 'space-time' && <SpaceTimeDiagram view={view} verdict={verdict} />}
            {state.tab === 'znodes' && <ZnodesAndSessionsPanel view={view} />}
            {state.tab === 'story' && <TimelineMarkList marks={history.marks} />}
          </div>
        </>
      )}
    </>
  )
}

/**
 * An error boundary: it displays the error if a part cannot be drawn, and the rest of the page keeps working.
 */
class Guarded extends Component<{ readonly children: ComponentChildren }, { readonly error: string | null }> {
  override state = { error: null }

  override componentDidCatch(error: Error, _info: ErrorInfo): void {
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
