/** The simulated cluster on the page: a guided run of a chapter, or the board. */
import { useMemo } from 'preact/hooks'
import type { InteractiveSimulation } from '../../board/board.ts'
import { getMutantDemoScenario } from '../../board/mutants.ts'
import { highlightsCoordinators } from '../../board/stop.ts'
import { layersOfChapter, picturesOfStops } from '../../drawing/chapter-layers.ts'
import { ALL_LAYERS, areChainsDisjoint } from '../../drawing/cluster-picture.ts'
import { ChainSelector } from '../figure/chain-choice.tsx'
import { RunFigure } from '../figure/run-figure.tsx'
import { LastHandlerCaptionBar } from '../panels/caption-bar.tsx'
import { ClientOperationForm } from '../panels/client-operation-form.tsx'
import { TimelineMarkList } from '../panels/notable-event-list.tsx'
import { RunButtons } from '../panels/run-buttons.tsx'
import { SpaceTimeDiagram } from '../panels/space-time.tsx'
import { PlaybackControlBar } from '../panels/time-bar.tsx'
import { VerdictDetails, VerdictLine } from '../panels/verdict-bar.tsx'
import { ZnodesAndSessionsPanel } from '../panels/znodes.tsx'
import { Tabs } from '../parts/tabs.tsx'
import { usePageStore } from '../run/page.ts'
import { TouchFigure } from '../touch/touch-figure.tsx'
import { ScenarioNotes } from './chapter-text.tsx'
import { DetailsButton, SimulationNarrationBar } from './narration-bar.tsx'
import { findChapter } from './open-scenario.ts'

const TABS = { 'space-time': 'Space and time', znodes: 'Znodes and sessions', story: 'What happened' }

export function RunView() {
  const page = usePageStore()
  const { runner, state } = page
  const { board } = runner
  const number = state.scenario === null ? undefined : findChapter(state.chapter)?.number
  if (board === null || (runner.loading && (number !== undefined || runner.told !== null)))
    return <p class="loading">{runner.error === null ? 'The servers start…' : ''}</p>
  const { configs } = board.view
  return (
    <>
      {!areChainsDisjoint(configs) && (
        <ChainSelector configs={configs} chosen={state.chain} onChoose={(chain) => page.set({ chain })} />
      )}
      {number === undefined ? (
        <>
          <TouchFigure isDetailed={state.details} />
          <p class="pills">
            <DetailsButton title="Details" />
          </p>
        </>
      ) : (
        <ToldRun board={board} number={number} />
      )}
      {state.details && (
        <Details
          board={board}
          hidesCoordinators={number !== undefined && !layersOfChapter(number).coordinators}
        />
      )}
    </>
  )
}

function ToldRun({ board, number }: { readonly board: InteractiveSimulation; readonly number: number }) {
  const { runner, state } = usePageStore()
  const { told, nowMs } = runner
  const { mutant } = board.options
  const layers = useMemo(() => {
    const own = layersOfChapter(number)
    const { coordinators: _, ...all } = ALL_LAYERS
    return state.details ? { ...all, ...own } : own
  }, [number, state.details])
  const alike = useMemo(() => (told === null ? [] : picturesOfStops(told, layers)), [told, layers])
  const stop = told?.stops[runner.stop]
  return (
    <>
      <p class="mutant" title={mutant === null ? undefined : getMutantDemoScenario(mutant).tryThis}>
        {mutant !== null && `Deliberate bug: ${getMutantDemoScenario(mutant).bug}`}
      </p>
      <div class="scene" data-moves={runner.playing}>
        <RunFigure
          label={state.scenario?.title ?? ''}
          layers={layers}
          alike={alike}
          chain={state.chain}
          look={(runner.isAtStop && stop?.look) || []}
          showsCoordinatorMessages={
            state.routine || highlightsCoordinators(told?.stops.find(({ atMs }) => atMs >= nowMs))
          }
        />
      </div>
      <VerdictLine verdict={board.verdict} />
      <SimulationNarrationBar />
    </>
  )
}

const namesOf = (processes: readonly { readonly name: string }[]): string =>
  processes.map(({ name }) => name).join(' ')

function Details({
  board,
  hidesCoordinators,
}: {
  readonly board: InteractiveSimulation
  readonly hidesCoordinators: boolean
}) {
  const page = usePageStore()
  const { tab, client } = page.state
  const { view, verdict, history } = board
  return (
    <div class="details">
      <PlaybackControlBar />
      <ScenarioNotes />
      <VerdictDetails verdict={verdict} clients={view.clients} />
      <ClientOperationForm clients={namesOf(view.clients)} servers={namesOf(view.servers)} chosen={client} />
      <RunButtons names={namesOf([...view.servers, ...view.coordinators, ...view.clients])} />
      <LastHandlerCaptionBar caption={view.caption} />
      <Tabs label="more" tabs={TABS} chosen={tab} onChoose={(tab) => page.set({ tab })} />
      <div class="tab" role="tabpanel">
        {tab === 'space-time' && (
          <SpaceTimeDiagram
            view={hidesCoordinators ? { ...view, coordinators: [] } : view}
            verdict={verdict}
          />
        )}
        {tab === 'znodes' && <ZnodesAndSessionsPanel view={view} />}
        {tab === 'story' && <TimelineMarkList marks={history.marks} />}
      </div>
    </div>
  )
}
