import { useRef } from 'preact/hooks'
import type { JumpTargetEventKind } from '../../board/board.ts'
import type { SimulationTimeline, TimelineMarkView } from '../../board/view.ts'
import { memo } from '../parts/memo.tsx'
import { Select } from '../parts/select.tsx'
import { type PageStore, useAnimationPainter, usePageStore } from '../run/page-store.ts'

/** The virtual time that passes in one unit of real time, slowest first. */
export const PLAYBACK_SPEEDS: readonly (readonly [speed: number, label: string])[] = [
  [0.02, '1/50'],
  [0.05, '1/20'],
  [0.1, '1/10'],
  [0.25, '1/4'],
  [1, '1'],
  [10, '10'],
  [100, '100'],
]

interface JumpChoice {
  readonly kind: JumpTargetEventKind
  readonly label: string
  /** The keyboard shortcut. */
  readonly key: string
}

export const JUMP_TO_EVENT_CHOICES: readonly JumpChoice[] = [
  { kind: 'reconfiguration', label: 'reconfiguration', key: 'r' },
  { kind: 'dirty-read', label: 'dirty read', key: 'd' },
  { kind: 'election', label: 'election', key: 'e' },
]

/** Runs to the next event of the chosen kind. If none comes, it tells the visitor how to cause one. */
export async function jumpToNextEvent(page: PageStore, { kind, label }: JumpChoice): Promise<void> {
  const found = await page.player.jump(kind)
  if (!found && page.player.error === null)
    page.player.fail(
      `There is no ${label} in the next minute of this run. Cause one: crash a process, or read a key where it is dirty.`,
    )
}

const MARKS_SHOWN_MAX = 300
/** The x of a mark at the end of the run. It is a little less than the SVG's width, so the mark fits. */
const MARK_X_MAX = 996

/**
 * Rounds up the run's time span to three significant digits, so that the timeline's marks are not redrawn
 * each time the run grows slightly.
 */
function roundUpSpan(spanMs: number): number {
  const stepMs = 10 ** Math.floor(Math.log10(Math.max(1, spanMs))) / 100
  return Math.ceil(spanMs / stepMs) * stepMs
}

const Marks = memo(
  ({ marks, spanMs }: { readonly marks: readonly TimelineMarkView[]; readonly spanMs: number }) => (
    <svg class="scrub-marks" viewBox="0 0 1000 10" preserveAspectRatio="none" aria-hidden="true">
      {marks.slice(-MARKS_SHOWN_MAX).map(({ atMs, kind }, i) => (
        <rect
          key={`${atMs} ${kind} ${i}`}
          class={kind}
          x={spanMs === 0 ? 0 : (atMs / spanMs) * MARK_X_MAX}
          y="0"
          width="2.5"
          height="10"
        />
      ))}
    </svg>
  ),
)

function TimeSlider({ timeline }: { readonly timeline: SimulationTimeline }) {
  const { player } = usePageStore()
  const input = useRef<HTMLInputElement>(null)
  const time = useRef<HTMLOutputElement>(null)
  // The painter remembers here what it last wrote, to skip needless DOM updates. It is registered only once,
  // so it keeps using the variables of the first render.
  let shownSpanMs = -1
  let shownValueText = ''
  useAnimationPainter((nowMs) => {
    const { spanMs } = player.timeline
    if (input.current !== null) {
      if (spanMs !== shownSpanMs) input.current.max = String(Math.max(1, spanMs))
      shownSpanMs = spanMs
      input.current.value = String(nowMs)
      const valueText = `${(nowMs / 1000).toFixed(player.playing ? 0 : 3)} seconds`
      if (valueText !== shownValueText) input.current.setAttribute('aria-valuetext', valueText)
      shownValueText = valueText
    }
    if (time.current !== null) time.current.textContent = `${(nowMs / 1000).toFixed(3)} s`
  }, [])
  return (
    <div class="scrub">
      <output ref={time} class="time" aria-label="virtual time" />
      <div class="scrub-track">
        <Marks marks={timeline.marks} spanMs={roundUpSpan(timeline.spanMs)} />
        <input
          ref={input}
          type="range"
          min="0"
          step="any"
          aria-label="moment that is shown"
          onInput={(event) =>
            void player.goTo(Math.min(event.currentTarget.valueAsNumber, player.timeline.spanMs))
          }
        />
      </div>
    </div>
  )
}

/** The controls that play, pause and step a simulated run, and that move through its time. */
export function TimeBar() {
  const page = usePageStore()
  const { player } = page
  const { playing } = player
  return (
    <fieldset class="time-bar" aria-label="time">
      <button
        type="button"
        class="play"
        aria-label={playing ? 'pause' : 'play'}
        title={`${playing ? 'pause' : 'play'} (space)`}
        onClick={() => player.toggle()}
      >
        <svg viewBox="0 0 20 20" aria-hidden="true">
          <path d={playing ? 'M5 4H8.5V16H5ZM11.5 4H15V16H11.5Z' : 'M6 3.5L16 10L6 16.5Z'} />
        </svg>
      </button>
      <button type="button" title="the next event that matters (.)" onClick={() => void player.step()}>
        Step
      </button>
      <label class="speed">
        <span>speed</span>
        <Select
          value={String(player.speed)}
          title="[ slower, ] faster"
          options={PLAYBACK_SPEEDS.map(([speed, label]) => [String(speed), `${label}×`] as const)}
          onChange={(speed) => player.setSpeed(Number(speed))}
        />
      </label>
      <TimeSlider timeline={player.timeline} />
      {!player.isLive && (
        <button type="button" class="to-now" onClick={() => void player.seek(Number.MAX_SAFE_INTEGER)}>
          To now
        </button>
      )}
      <span class="jumps">
        <span class="jumps-label">to the next</span>
        {JUMP_TO_EVENT_CHOICES.map((choice) => (
          <button
            key={choice.kind}
            type="button"
            title={`run to the next ${choice.label} (${choice.key})`}
            onClick={() => void jumpToNextEvent(page, choice)}
          >
            {choice.label}
          </button>
        ))}
      </span>
    </fieldset>
  )
}
