import { Component, type ComponentChildren, type ErrorInfo } from 'preact'
import { useLayoutEffect } from 'preact/hooks'
import { Essay } from './essay/essay.tsx'
import { LookContext } from './figure/card.tsx'
import { ChainChoice } from './figure/chain-choice.tsx'
import { Figure } from './figure/figure.tsx'
import { areApart } from './figure/geometry.ts'
import { MessageLayer } from './figure/message-layer.tsx'
import { toldView } from './figure/told-view.ts'
import { TYPE_PX, typeScale } from './figure/type-scale.ts'
import { Guide } from './guide/guide.tsx'
import { HistoryView } from './guide/history-view.tsx'
import { LectureStrip } from './guide/lecture-strip.tsx'
import { chapterOf } from './guide/open-scenario.ts'
import { Quiz } from './guide/quiz.tsx'
import { StageView } from './guide/stage-view.tsx'
import { BoardStops } from './guide/stop-bar.tsx'
import { LiveView } from './live/live-view.tsx'
import { CaptionBar } from './panels/caption-bar.tsx'
import { Composer } from './panels/composer.tsx'
import { KeysDialog } from './panels/keys-dialog.tsx'
import { SetupDialog } from './panels/setup-dialog.tsx'
import { ShareDialog } from './panels/share-dialog.tsx'
import { SourceDialog } from './panels/source-dialog.tsx'
import { SpaceTime } from './panels/space-time.tsx'
import { Story } from './panels/story.tsx'
import { TimeBar } from './panels/time-bar.tsx'
import { TopBar } from './panels/top-bar.tsx'
import { VerdictBar } from './panels/verdict-bar.tsx'
import { Znodes } from './panels/znodes.tsx'
import { Tabs } from './parts/tabs.tsx'
import { RaceView } from './race/race-view.tsx'
import { type Page, PageContext, showsBoard, useEveryChange, usePage } from './run/page.ts'

const DIALOGS = { setup: SetupDialog, share: ShareDialog, keys: KeysDialog, source: SourceDialog } as const
const TABS = { 'space-time': 'Space and time', znodes: 'Znodes and sessions', story: 'What happened' }

export function App({ page }: { readonly page: Page }) {
  useEveryChange(page)
  const { lecture, embed, guideOpen, dialog, route } = page.state
  const inHall = embed || (lecture && route.type === 'board')
  const hasGuide = guideOpen && !embed && route.type === 'board'
  const scale = typeScale(page.state)
  useLayoutEffect(() => {
    document.documentElement.classList.toggle('hall', inHall)
    document.documentElement.style.fontSize = `${TYPE_PX * scale}px`
  }, [inHall, scale])
  if (route.type === 'essay')
    return (
      <Guarded>
        <Essay />
      </Guarded>
    )
  const board = showsBoard(page.state) && !page.runner.loading ? page.runner.board : null
  const view = board?.view ?? null
  const names = view === null ? '' : namesOf([...view.servers, ...view.coordinators, ...view.clients])
  const DialogNow = dialog === null ? null : DIALOGS[dialog]
  return (
    <PageContext.Provider value={page}>
      <button type="button" class="skip" onClick={() => document.getElementById('board')?.focus()}>
        To the board
      </button>
      {!inHall && <TopBar state={page.state} names={names} mutant={board?.options.mutant ?? null} />}
      <div class={`page ${hasGuide ? 'with-guide' : ''}`}>
        {hasGuide && <Guide state={page.state} />}
        <main id="board" tabIndex={-1}>
          <Guarded>
            {lecture && route.type === 'board' && <LectureStrip />}
            {route.type === 'board' && <Notice />}
            {route.type === 'live' ? <LiveView /> : <Middle />}
          </Guarded>
        </main>
      </div>
      {DialogNow !== null && <DialogNow onClose={() => page.set({ dialog: null })} />}
    </PageContext.Provider>
  )
}

const namesOf = (processes: readonly { readonly name: string }[]): string =>
  processes.map(({ name }) => name).join(' ')

function Notice() {
  const { runner } = usePage()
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
  const { scenario, quiz, chapter: id } = usePage().state
  const chapter = chapterOf(id)
  if (quiz !== null && chapter !== null) return <Quiz chapter={chapter} />
  if (scenario?.kind === 'stage') return <StageView key={scenario.id} scenario={scenario} />
  if (scenario?.kind === 'race') return <RaceView key={scenario.id} scenario={scenario} />
  if (scenario?.kind === 'history') return <HistoryView key={scenario.id} scenario={scenario} />
  return <Run />
}

const NOTHING: readonly string[] = []

function Run() {
  const page = usePage()
  const { runner, state } = page
  const { board, told } = runner
  if (board === null || runner.loading)
    return <p class="loading">{runner.error === null ? 'The cluster starts…' : ''}</p>
  const { verdict, history } = board
  const view = toldView(page, board.view)
  const look = (runner.isAtStop ? told?.stops[runner.stop]?.look : null) ?? NOTHING
  const inHall = state.lecture || state.embed
  const brief = inHall || state.scenario !== null
  return (
    <>
      <BoardStops />
      {!(brief && areApart(view.configs)) && <ChainChoice configs={view.configs} />}
      <LookContext.Provider value={look}>
        <Figure
          view={view}
          chain={state.chain}
          culprits={verdict.culprits}
          brief={brief}
          over={(layout) => (
            <MessageLayer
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
      </LookContext.Provider>
      <VerdictBar verdict={verdict} clients={view.clients} />
      {(!inHall || state.scenario === null) && <TimeBar />}
      {!inHall && (
        <>
          <Composer clients={namesOf(view.clients)} servers={namesOf(view.servers)} chosen={state.client} />
          <CaptionBar caption={view.caption} />
          <Tabs label="more" tabs={TABS} chosen={state.tab} onChoose={(tab) => page.set({ tab })} />
          <div class="tab" role="tabpanel">
            {state.tab === 'space-time' && <SpaceTime view={view} verdict={verdict} />}
            {state.tab === 'znodes' && <Znodes view={view} />}
            {state.tab === 'story' && <Story marks={history.marks} />}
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
