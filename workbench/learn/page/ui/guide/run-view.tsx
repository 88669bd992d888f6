/** The simulated cluster on the page: a guided run of a chapter, or a run that the visitor controls. */
import { useMemo } from 'preact/hooks'
import type { Board } from '../../board/board.ts'
import { missingRule, ruleTitle } from '../../board/rules.ts'
import { highlightsCoordinators } from '../../board/stop.ts'
import { layersOfChapter, picturesOfStops } from '../../drawing/chapter-layers.ts'
import { ALL_LAYERS, areChainsDisjoint } from '../../drawing/cluster-picture.ts'
import { ChainSelector } from '../figure/chain-selector.tsx'
import { RunFigure } from '../figure/run-figure.tsx'
import { CaptionBar } from '../panels/caption-bar.tsx'
import { ClientOperationForm } from '../panels/client-operation-form.tsx'
import { RunButtons } from '../panels/run-buttons.tsx'
import { SpaceTimeDiagram } from '../panels/space-time.tsx'
import { TimeBar } from '../panels/time-bar.tsx'
import { TimelineMarkList } from '../panels/timeline-mark-list.tsx'
import { VerdictDetails, VerdictLine } from '../panels/verdict.tsx'
import { ZnodesAndSessionsPanel } from '../panels/znodes.tsx'
import { Tabs } from '../parts/tabs.tsx'
import { usePageStore } from '../run/page-store.ts'
import { TouchFigure } from '../touch/touch-figure.tsx'
import { RuleComparisonPanel } from '../what-if/rule-comparison.tsx'
import { RuleMenu } from '../what-if/rule-menu.tsx'
import { ScenarioNotes } from './chapter-text.tsx'
import { DetailsButton, SimulationNarrationBar } from './narration-bar.tsx'
import { findChapter } from './navigation.ts'

const TABS = { 'space-time': 'Space and time', znodes: 'Znodes and sessions', marks: 'What happened' }

export function RunView() {
  const page = usePageStore()
  const { player, state } = page
  const { board } = player
  const chapterNumber = findChapter(state.chapter)?.number
  const isGuided = state.scenario !== null && chapterNumber !== undefined
  // While a run loads, the player still holds the previous one. Keep showing it only if it has the same script.
  const script = state.scenario?.kind === 'board' ? state.scenario.actions : null
  const shownScript = player.run?.script ?? []
  const isOtherSlide = script === null ? shownScript.length > 0 : shownScript !== script
  if (board === null || (player.loading && isOtherSlide))
    return <p class="loading">{player.error === null ? 'The servers start…' : ''}</p>
  const { configs } = board.view
  return (
    <>
      {/* Chains that share no server are drawn together, so there is nothing to choose. */}
      {!areChainsDisjoint(configs) && (
        <ChainSelector configs={configs} chosen={state.chain} onChoose={(chain) => page.set({ chain })} />
      )}
      {isGuided ? (
        <GuidedRunView board={board} chapterNumber={chapterNumber} />
      ) : (
        <>
          <TouchFigure isDetailed={state.details} />
          <p class="pills">
            <DetailsButton title="Details" />
          </p>
        </>
      )}
      {state.details && (
        <Details board={board} hidesCoordinators={isGuided && !layersOfChapter(chapterNumber).coordinators} />
      )}
    </>
  )
}

function GuidedRunView({ board, chapterNumber }: { readonly board: Board; readonly chapterNumber: number }) {
  const { player, state } = usePageStore()
  const { guidedRun, nowMs, run } = player
  const missing = missingRule(board.options)
  const layers = useMemo(() => {
    const chapterLayers = layersOfChapter(chapterNumber)
    // Even with details, the coordinators appear only in the chapters that speak of them.
    const { coordinators: _, ...detailLayers } = ALL_LAYERS
    return state.details ? { ...detailLayers, ...chapterLayers } : chapterLayers
  }, [chapterNumber, state.details])
  const relatedPictures = useMemo(
    () => (guidedRun === null ? [] : picturesOfStops(guidedRun, layers)),
    [guidedRun, layers],
  )
  const stop = guidedRun?.stops[player.stopIndex]
  const upcomingStop = guidedRun?.stops.find(({ atMs }) => atMs >= nowMs)
  const showsCoordinatorMessages = state.routine || highlightsCoordinators(upcomingStop)
  return (
    <>
      {state.details && run !== null ? (
        <p class="pills">
          <RuleMenu run={run} />
        </p>
      ) : (
        <p class="mutant">{missing !== null && `Deliberate bug: ${ruleTitle(missing)}`}</p>
      )}
      <div class="scene" data-moves={player.playing}>
        <RunFigure
          label={state.scenario?.title ?? ''}
          layers={layers}
          relatedPictures={relatedPictures}
          chain={state.chain}
          highlights={player.isAtStop ? (stop?.highlights ?? []) : []}
          showsCoordinatorMessages={showsCoordinatorMessages}
        />
      </div>
      <VerdictLine verdict={board.verdict} />
      {run?.comparedRule && <RuleComparisonPanel run={run} rule={run.comparedRule} />}
      <SimulationNarrationBar />
    </>
  )
}

/**
 * Joins the names of processes with spaces, for a prop of a `memo` component. `memo` compares props with
 * `===`, so a new array would cause a redraw each time.
 */
const joinNames = (processes: readonly { readonly name: string }[]): string =>
  processes.map(({ name }) => name).join(' ')

/** The controls and panels that the Details button opens below the figure. */
function Details({
  board,
  hidesCoordinators,
}: {
  readonly board: Board
  readonly hidesCoordinators: boolean
}) {
  const page = usePageStore()
  const { tab, client } = page.state
  const { view, verdict, timeline } = board
  return (
    <div class="details">
      <TimeBar />
      <ScenarioNotes />
      <VerdictDetails verdict={verdict} clients={view.clients} />
      <ClientOperationForm
        clients={joinNames(view.clients)}
        servers={joinNames(view.servers)}
        chosenClient={client}
      />
      <RunButtons processes={joinNames([...view.servers, ...view.coordinators, ...view.clients])} />
      <CaptionBar caption={view.caption} />
      <Tabs label="more" tabs={TABS} chosen={tab} onChoose={(chosen) => page.set({ tab: chosen })} />
      <div class="tab" role="tabpanel">
        {tab === 'space-time' && (
          <SpaceTimeDiagram
            view={hidesCoordinators ? { ...view, coordinators: [] } : view}
            verdict={verdict}
          />
        )}
        {tab === 'znodes' && <ZnodesAndSessionsPanel view={view} />}
        {tab === 'marks' && <TimelineMarkList marks={timeline.marks} />}
      </div>
    </div>
  )
}
