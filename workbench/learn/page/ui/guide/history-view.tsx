import { useMemo, useRef } from 'preact/hooks'
import {
  BAR_VALUES,
  BARS_MAX,
  type BarDragHandle,
  checkBarsLinearizable,
  dragOperationBar,
  formatBars,
  formatOperationBarLabel,
  type OperationBarsVerdict,
  type OperationTimeBar,
  parseBars,
  TIME_AXIS_END,
  TIME_AXIS_STEP,
} from '../../chapters/bars.ts'
import type { DraggableHistoryScenario } from '../../chapters/chapter.ts'
import type { Tone } from '../../drawing/picture.ts'
import { Select } from '../parts/select.tsx'
import { usePageStore } from '../run/page-store.ts'
import { useAddressedRun } from '../run/use-addressed-run.ts'
import { ScenarioNotes } from './chapter-text.tsx'
import { NarrationBar } from './narration-bar.tsx'
import '../style/bars.css'

/** The initial value and times of an operation that the visitor adds. It lies near the end of the axis. */
const NEW_BAR = { value: 'A', from: 17, to: 23 }
/** A linearization point is drawn this far down its row, as a share of the row's height. */
const POINT_OFFSET_IN_ROW = 0.82
const AXIS_LABELS = [0, 4, 8, 12, 16, 20, TIME_AXIS_END]
/** The parts of a bar that can be dragged, each with the beginning of its label for screen readers. */
const DRAG_HANDLES = [
  ['from', 'the call of '],
  ['whole', ''],
  ['to', 'the answer of '],
] as const
/** How far a key moves the focused handle along the time axis. */
const MOVE_BY_KEY: Readonly<Record<string, number>> = {
  ArrowLeft: -TIME_AXIS_STEP,
  ArrowRight: TIME_AXIS_STEP,
}
/** The slide has two stops. The first asks whether the history is linearizable, and the second answers. */
const QUESTION_STOP = 0
const VERDICT_STOP = 1

const percentOfAxis = (time: number) => `${(100 * time) / TIME_AXIS_END}%`

/**
 * Draws client operations as bars that the visitor can drag. Whether the history is linearizable stays hidden
 * until the visitor asks or moves a bar.
 */
export function DraggableHistoryView({ scenario }: { readonly scenario: DraggableHistoryScenario }) {
  const [bars, setBars] = useAddressedRun(
    ({ setup }) => (setup['history'] === undefined ? scenario.bars : parseBars(setup['history'])),
    (edited) => (edited === scenario.bars ? {} : { setup: { history: formatBars(edited) } }),
  )
  const page = usePageStore()
  const showsVerdict = page.state.stopIndex >= VERDICT_STOP
  const revealVerdict = () => page.set({ stopIndex: VERDICT_STOP })
  const verdict = useMemo(() => (showsVerdict ? checkBarsLinearizable(bars) : null), [bars, showsVerdict])
  const change = (next: readonly OperationTimeBar[]) => {
    setBars(next)
    if (!showsVerdict) revealVerdict()
  }
  const undo = () => {
    page.keepRunInHistory()
    setBars(scenario.bars)
  }
  const add = (kind: OperationTimeBar['kind']) => {
    // Each new operation gets its own client, with the first free name: R1, R2, … or W1, W2, …
    const letter = kind === 'read' ? 'R' : 'W'
    let number = 1
    while (bars.some(({ client }) => client === `${letter}${number}`)) number++
    change([...bars, { client: `${letter}${number}`, kind, ...NEW_BAR }])
  }
  return (
    <section class="bars" aria-label="a history">
      <div class="scene">
        <HistoryBars bars={bars} verdict={verdict} {...(page.state.details && { onChange: change })} />
      </div>
      <NarrationBar
        at={showsVerdict ? VERDICT_STOP : QUESTION_STOP}
        count={VERDICT_STOP + 1}
        onGo={(stopIndex) => page.set({ stopIndex })}
        tone={toneOf(verdict)}
        detailsTitle="Change the history"
      >
        <VerdictSentence verdict={verdict} />
      </NarrationBar>
      {page.state.details && (
        <div class="details">
          <p class="pills">
            <span class="hint">Drag a bar, or one of its ends.</span>
            {(['read', 'write'] as const).map((kind) => (
              <button key={kind} type="button" disabled={bars.length === BARS_MAX} onClick={() => add(kind)}>
                Add a {kind}
              </button>
            ))}
            <button type="button" disabled={bars === scenario.bars} onClick={undo}>
              Undo all changes
            </button>
          </p>
          <ScenarioNotes />
        </div>
      )}
    </section>
  )
}

interface HistoryBarsProps {
  readonly bars: readonly OperationTimeBar[]
  /** The checker's verdict, or null to hide it. */
  readonly verdict: OperationBarsVerdict | null
  /** Receives the bars after each edit. If it is absent, the bars cannot be edited. */
  readonly onChange?: (bars: readonly OperationTimeBar[]) => void
}

/** Draws each operation as a bar from its call to its answer, above a time axis. */
export function HistoryBars({ bars, verdict, onChange }: HistoryBarsProps) {
  return (
    <div class="history">
      <div class="bars-rows">
        {bars.map((bar, index) => (
          <BarRow
            key={index}
            bar={bar}
            isCulprit={verdict?.culprits.includes(index) ?? false}
            onChange={onChange && ((next) => onChange(bars.with(index, next)))}
            onRemove={bars.length > 1 ? () => onChange?.(bars.toSpliced(index, 1)) : null}
          />
        ))}
        <LinearizationLine points={verdict?.points ?? []} rowCount={bars.length} />
      </div>
      <p class="bars-axis" aria-hidden="true">
        {AXIS_LABELS.map((time) => (
          <span key={time}>{time}</span>
        ))}
      </p>
    </div>
  )
}

function toneOf(verdict: OperationBarsVerdict | null): Tone {
  if (verdict === null) return 'plain'
  return verdict.isLinearizable ? 'good' : 'bad'
}

function VerdictSentence({ verdict }: { readonly verdict: OperationBarsVerdict | null }) {
  if (verdict === null)
    return <>Is this history linearizable? Decide first. Then press Next to ask the checker.</>
  return (
    <>
      <b>{verdict.isLinearizable ? '✓ Linearizable' : '✕ Not linearizable'}</b>: {verdict.why}.
    </>
  )
}

interface BarRowProps {
  readonly bar: OperationTimeBar
  /** Whether the operation is one of those that contradict each other. */
  readonly isCulprit: boolean
  readonly onChange: ((bar: OperationTimeBar) => void) | undefined
  /** Null disables the button that removes the bar. A history must keep at least one bar. */
  readonly onRemove: (() => void) | null
}

function BarRow({ bar, isCulprit, onChange, onRemove }: BarRowProps) {
  const track = useRef<HTMLDivElement>(null)
  const dragStart = useRef({ bar, x: 0 })
  const name = `${formatOperationBarLabel(bar)} by ${bar.client}`
  const onKey = (event: KeyboardEvent, handle: BarDragHandle) => {
    const by = MOVE_BY_KEY[event.key]
    if (by === undefined) return
    event.preventDefault()
    onChange?.(dragOperationBar(bar, handle, by))
  }
  return (
    <div class="bars-row">
      <span class="bars-who">
        <span>
          {bar.client} <i>{bar.kind}s</i>
        </span>
        {onChange && (
          <Select
            name={`the value of ${name}`}
            value={bar.value}
            options={BAR_VALUES}
            onChange={(value) => onChange({ ...bar, value })}
          />
        )}
      </span>
      <div class="bars-line" ref={track}>
        <div
          class={`bars-bar is-${isCulprit ? 'bad' : bar.kind}`}
          style={{ left: percentOfAxis(bar.from), width: percentOfAxis(bar.to - bar.from) }}
        >
          {onChange === undefined && formatOperationBarLabel(bar)}
          {onChange &&
            DRAG_HANDLES.map(([handle, labelPrefix]) => (
              <span
                key={handle}
                role="slider"
                tabIndex={0}
                data-handle={handle}
                aria-label={labelPrefix + name}
                aria-valuemax={TIME_AXIS_END}
                aria-valuenow={handle === 'to' ? bar.to : bar.from}
                onKeyDown={(event) => onKey(event, handle)}
                onPointerDown={(event) => {
                  event.currentTarget.setPointerCapture(event.pointerId)
                  dragStart.current = { bar, x: event.clientX }
                }}
                onPointerMove={(event) => {
                  if (track.current === null || !event.currentTarget.hasPointerCapture(event.pointerId))
                    return
                  const by =
                    ((event.clientX - dragStart.current.x) / track.current.clientWidth) * TIME_AXIS_END
                  onChange?.(dragOperationBar(dragStart.current.bar, handle, by))
                }}
              >
                {handle === 'whole' && formatOperationBarLabel(bar)}
              </span>
            ))}
        </div>
      </div>
      {onChange && (
        <button
          type="button"
          class="quiet"
          aria-label={`remove ${name}`}
          disabled={onRemove === null}
          onClick={() => onRemove?.()}
        >
          ✕
        </button>
      )}
    </div>
  )
}

/**
 * Draws the linearization that the checker found, as a line through the operations' bars. The line never goes
 * back in time.
 */
function LinearizationLine({
  points,
  rowCount,
}: Pick<OperationBarsVerdict, 'points'> & { readonly rowCount: number }) {
  const positions = points.map(({ index, at }) => ({
    x: percentOfAxis(at),
    y: `${(100 * (index + POINT_OFFSET_IN_ROW)) / rowCount}%`,
  }))
  return (
    <svg class="bars-order" aria-hidden="true">
      {positions.map(({ x, y }, i) => (
        <g key={y}>
          <line x1={x} y1={y} x2={positions[i + 1]?.x ?? x} y2={positions[i + 1]?.y ?? y} />
          <circle cx={x} cy={y} r="0.33em" />
        </g>
      ))}
    </svg>
  )
}
