import { type ComponentChild, h } from 'preact'
import { useEffect, useMemo, useState } from 'preact/hooks'
import { renderHistoryChart } from '../../../../sim/verdict-page/history-chart.ts'
import type { EditableRaftLogs, SlideshowScenario } from '../../chapters/chapter.ts'
import { framePicture, transcriptOf, wavesOf } from '../../drawing/frame-picture.ts'
import { READING_MS_PER_CHARACTER } from '../../essay/playback.ts'
import type { SlideshowFrame } from '../../slideshow/frame.ts'
import { Figure } from '../figure/figure.tsx'
import { prefersReducedMotion, useAnimationFrames } from '../parts/animation.ts'
import { StopSentence } from '../parts/stop-sentence.tsx'
import { TextField } from '../parts/text-field.tsx'
import { usePageStore } from '../run/page-store.ts'
import { useAddressedRun } from '../run/use-addressed-run.ts'
import { ScenarioNotes } from './chapter-text.tsx'
import { NarrationBar } from './narration-bar.tsx'
import { SlideshowSpaceTimeDiagram } from './slideshow-space-time.tsx'

/** A frame is animated in waves (`SlideshowWave`). A wave in which messages travel takes this long. */
const MESSAGE_WAVE_MS = 900
/** A wave without messages, in which timers run down, takes this long. */
const TIMER_WAVE_MS = 1800
/** Playback rests at each frame for long enough to read its caption, and at least for this long. */
const REST_MS_MIN = 2600

const LOG_TEXT_CHARACTERS_MAX = 60

type Logs = EditableRaftLogs['initial']

interface FrameAnimation {
  readonly frameIndex: number
  /** The number of waves that have been played. Its fraction is the progress of the current wave. */
  readonly wavesPlayed: number
}

/** Displays a precomputed scenario frame by frame. Each frame is one stop of the narration bar. */
export function SlideshowView({ scenario }: { readonly scenario: SlideshowScenario }) {
  const initialLogs = scenario.logs?.initial ?? {}
  const [{ logs, frames }, setRun] = useAddressedRun(
    ({ setup }) => {
      const texts = Object.fromEntries(
        Object.entries(initialLogs).map(([id, text]) => [id, setup[id] ?? text]),
      )
      return { logs: texts, frames: scenario.logs?.frames(texts) ?? scenario.frames() }
    },
    (run) => ({
      setup: Object.fromEntries(Object.entries(run.logs).filter(([id, text]) => text !== initialLogs[id])),
    }),
  )
  const pictures = useMemo(() => frames.map((each) => framePicture(each)), [frames])
  const page = usePageStore()
  const [playing, setPlaying] = useState(false)
  const [animation, setAnimation] = useState<FrameAnimation | null>(null)
  const lastIndex = frames.length - 1
  const frameIndex = Math.min(page.state.stopIndex, lastIndex)
  const frame = frames[frameIndex]
  const waves = frame === undefined ? [] : wavesOf(frame)
  // A frame that is not being animated is shown after all its waves.
  const wavesPlayed = animation?.frameIndex === frameIndex ? animation.wavesPlayed : Infinity
  const isAnimating = wavesPlayed < waves.length
  const go = (to: number) => {
    const isAnimated = to === frameIndex + 1 && !prefersReducedMotion()
    setAnimation(isAnimated ? { frameIndex: to, wavesPlayed: 0 } : null)
    page.set({ stopIndex: Math.max(0, Math.min(lastIndex, to)) })
  }
  useAnimationFrames(isAnimating, (realMs) => {
    const waveMs = waves[Math.floor(wavesPlayed)]?.arrows.length === 0 ? TIMER_WAVE_MS : MESSAGE_WAVE_MS
    setAnimation({ frameIndex, wavesPlayed: wavesPlayed + realMs / waveMs })
  })
  // Going back from the next slide, or a URL, may ask for a stop after the last. Store the real index.
  useEffect(() => {
    if (page.state.scenario === scenario && page.state.stopIndex > lastIndex)
      page.set({ stopIndex: lastIndex })
  })
  useEffect(() => {
    if (!playing || isAnimating) return
    if (frameIndex >= lastIndex) return setPlaying(false)
    const restMs = Math.max(REST_MS_MIN, (frame?.caption.length ?? 0) * READING_MS_PER_CHARACTER)
    const timer = setTimeout(() => go(frameIndex + 1), restMs)
    return () => clearTimeout(timer)
  }, [playing, isAnimating, frameIndex, lastIndex])
  if (frame === undefined) return null
  const skipAnimation = () => {
    setAnimation(null)
    return isAnimating
  }
  return (
    <section class="stage" aria-label={scenario.title}>
      <div class="scene" data-moves={isAnimating}>
        <Figure
          picture={framePicture(frame, wavesPlayed)}
          relatedPictures={pictures}
          label={scenario.title}
        />
      </div>
      <ol class="transcript" aria-label="messages">
        {transcriptOf(frame).map(({ who, text, tone }, i) => (
          <li key={i}>
            {who}: <span class={`word is-${tone}`}>{text}</span>
          </li>
        ))}
      </ol>
      <NarrationBar
        at={frameIndex}
        count={frames.length}
        onGo={go}
        onSkipAnimation={skipAnimation}
        playing={playing}
        onTogglePlaying={() => setPlaying(!playing)}
        tone={frame.tone}
        detailsTitle="Details"
      >
        <StopSentence isAtStop={!isAnimating}>
          {frame.caption} {frame.cites !== null && <cite>{frame.cites}</cite>}
        </StopSentence>
      </NarrationBar>
      {scenario.logs !== undefined && (
        <LogEditor
          logs={scenario.logs}
          shown={logs}
          onChange={(run) => {
            setRun(run)
            go(0)
          }}
        />
      )}
      {page.state.details && (
        <div class="details">
          <ScenarioNotes />
          {frames.every(({ operations }) => operations.length === 0) ? (
            <SlideshowSpaceTimeDiagram frames={frames} currentIndex={frameIndex} onGo={go} />
          ) : (
            <HistoryChart frame={frame} frameCount={frames.length} />
          )}
        </div>
      )}
    </section>
  )
}

/** Lets the visitor edit the logs. The frames are recomputed whenever the edited logs are valid in Raft. */
function LogEditor(props: {
  readonly logs: EditableRaftLogs
  /** The logs of the frames that are shown. */
  readonly shown: Logs
  readonly onChange: (run: { logs: Logs; frames: readonly SlideshowFrame[] }) => void
}) {
  const { logs, shown, onChange } = props
  // An edit that is not valid yet. It is dropped as soon as other logs are shown.
  const [draft, setDraft] = useState<{ editedFrom: Logs; texts: Logs; error: string } | null>(null)
  const { texts, error } = draft?.editedFrom === shown ? draft : { texts: shown, error: null }
  const change = (changed: Logs) => {
    try {
      onChange({ logs: changed, frames: logs.frames(changed) })
    } catch (caught) {
      setDraft({
        editedFrom: shown,
        texts: changed,
        error: caught instanceof Error ? caught.message : String(caught),
      })
    }
  }
  return (
    <fieldset class="pills own-logs" aria-label="initial logs">
      {Object.entries(texts).map(([name, text]) => (
        <TextField
          key={name}
          label={name}
          value={text}
          onChange={(to) => change({ ...texts, [name]: to })}
          charactersMax={LOG_TEXT_CHARACTERS_MAX}
        />
      ))}
      {error !== null && (
        <p role="alert" class="word is-bad">
          {error}
        </p>
      )}
    </fieldset>
  )
}

/** Draws the clients' operations up to `frame` as bars, on a time axis that spans the whole slideshow. */
function HistoryChart({
  frame,
  frameCount,
}: {
  readonly frame: SlideshowFrame
  readonly frameCount: number
}) {
  if (frame.operations.length === 0) return null
  const operations = frame.operations.map((operation, id) => ({ id, ...operation }))
  return renderHistoryChart<ComponentChild>(h, { operations, culprits: new Set(), until: frameCount })
}
