import { type ComponentChild, h } from 'preact'
import { useEffect, useMemo, useState } from 'preact/hooks'
import { renderHistoryChart } from '../../../../sim/verdict-page/history-chart.ts'
import type { EditableRaftLogs, SlideshowScenario } from '../../chapters/chapter.ts'
import type { SlideshowFrame, SlideshowNode } from '../../stage/frame.ts'
import { FONT_SIZE_PX } from '../figure/font-scale.ts'
import { Arrowhead } from '../parts/arrowhead.tsx'
import { TextField } from '../parts/field.tsx'
import { usePageStore } from '../run/page.ts'
import { NarrationBar } from './narration-bar.tsx'
import { SlideshowSpaceTimeDiagram } from './stage-space-time.tsx'

const PLAY_MS = 2600
/** High enough for eight messages with their labels. No frame has more. */
const HEIGHT = 226

const rem = (pixels: number): string => `${pixels / FONT_SIZE_PX}rem`

/** Lets the messages of the picture arrive at once. @returns whether any was still moving. */
function finishMoves(): boolean {
  const moves = document.querySelector('.scene')?.getAnimations({ subtree: true }) ?? []
  for (const move of moves) move.finish()
  return moves.length > 0
}

/** Displays a precomputed scenario frame by frame, like slides. */
export function SlideshowView({ scenario }: { readonly scenario: SlideshowScenario }) {
  const [frames, setFrames] = useState<readonly SlideshowFrame[]>(() => scenario.frames())
  const page = usePageStore()
  const [playing, setPlaying] = useState(false)
  const last = frames.length - 1
  const at = Math.min(page.state.picture, last)
  const setAt = (picture: number) => page.set({ picture })
  const frame = frames[at]
  useEffect(() => {
    if (page.state.scenario === scenario && page.state.picture > last) setAt(last)
  })
  useEffect(() => {
    if (!playing) return
    if (at >= last) return setPlaying(false)
    const timer = setTimeout(() => setAt(at + 1), PLAY_MS)
    return () => clearTimeout(timer)
  }, [playing, at, last])
  if (frame === undefined) return null
  const go = (to: number) => setAt(Math.max(0, Math.min(last, to)))
  return (
    <section class="stage" aria-label={scenario.title}>
      <h2 class="stage-title">{scenario.title}</h2>
      <NarrationBar
        at={at}
        count={frames.length}
        onGo={go}
        onSkip={finishMoves}
        playing={playing}
        onPlay={() => setPlaying(!playing)}
        tone={frame.tone}
      >
        {frame.caption} {frame.cites !== null && <cite>{frame.cites}</cite>}
      </NarrationBar>
      <Scene frame={frame} at={at} />
      {frames.every(({ operations }) => operations.length === 0) ? (
        <SlideshowSpaceTimeDiagram frames={frames} at={at} onGo={go} />
      ) : (
        <History frame={frame} until={frames.length} />
      )}
      {scenario.logs !== undefined && (
        <Logs
          logs={scenario.logs}
          onFrames={(made) => {
            setFrames(made)
            setAt(0)
          }}
        />
      )}
    </section>
  )
}

function Logs(props: {
  readonly logs: EditableRaftLogs
  readonly onFrames: (frames: readonly SlideshowFrame[]) => void
}) {
  const { logs, onFrames } = props
  const [texts, setTexts] = useState(logs.initial)
  const [error, setError] = useState<string | null>(null)
  const run = (event: Event) => {
    event.preventDefault()
    try {
      onFrames(logs.frames(texts))
      setError(null)
    } catch (caught) {
      setError(caught instanceof Error ? caught.message : String(caught))
    }
  }
  return (
    <form class="composer" onSubmit={run} aria-label="logs to begin with">
      {Object.entries(texts).map(([name, text]) => (
        <TextField
          key={name}
          label={name}
          value={text}
          onChange={(changed) => setTexts({ ...texts, [name]: changed })}
          wide
          charactersMax={60}
        />
      ))}
      <button type="submit" class="primary">
        With these logs
      </button>
      {error !== null && (
        <p role="alert" class="stage-error">
          {error}
        </p>
      )}
    </form>
  )
}

function Node({ node }: { readonly node: SlideshowNode }) {
  const { id, role, state, term, slots, dropped, notes } = node
  return (
    <section class={`stage-node ${state === 'up' ? '' : 'off'}`} aria-label={`${id}, ${role}, ${state}`}>
      <p>
        <b>{id}</b> {role === id || role === state ? '' : role}{' '}
        {term !== null && <span class="epoch">term {term}</span>}
        {state !== 'up' && <span class="fault"> {state}</span>}
      </p>
      {slots.length > 0 && (
        <div class="raft-log">
          {slots.map(({ index, text, mark }) => (
            <span
              key={index}
              class={`term-slot ${mark === 'plain' ? 'open' : mark}`}
              title={`slot ${index}, ${mark}`}
            >
              {text}
            </span>
          ))}
        </div>
      )}
      {dropped.length > 0 && (
        <div class="raft-log dropped">
          {dropped.map(({ index, text }) => (
            <s key={index} class="term-slot">
              {text}
            </s>
          ))}
        </div>
      )}
      {notes.map((note) => (
        <p key={note} class="note">
          {note}
        </p>
      ))}
    </section>
  )
}

function History({ frame, until }: { readonly frame: SlideshowFrame; readonly until: number }) {
  if (frame.operations.length === 0) return null
  const operations = frame.operations.map((operation, id) => ({ id, ...operation }))
  return renderHistoryChart<ComponentChild>(h, { operations, culprits: new Set(), until })
}

/**
 * Draws one picture of a scenario: a column for each machine, and an arrow between the columns for each
 * message. The arrows of each picture are new elements, so that their animation starts again.
 */
function Scene({ frame, at }: { readonly frame: SlideshowFrame; readonly at: number }) {
  const { nodes, arrows } = frame
  const positions = useMemo(() => new Map(nodes.map(({ id }, i) => [id, (i + 0.5) / nodes.length])), [nodes])
  const height = arrows.length === 0 ? 24 : Math.max(60, Math.min(HEIGHT, 34 + arrows.length * 24))
  return (
    <div class="scene">
      <div class="stage-nodes" style={{ gridTemplateColumns: `repeat(${nodes.length}, minmax(0, 1fr))` }}>
        {nodes.map((node) => (
          <Node key={node.id} node={node} />
        ))}
      </div>
      <svg
        class="stage-arrows"
        viewBox={`0 0 1000 ${height}`}
        style={{ height: rem(height) }}
        preserveAspectRatio="none"
        role="img"
        aria-label={`${arrows.length} messages`}
      >
        <Arrowhead id="stage-arrow" size={11.2} />
        {arrows.map(({ from, to, outcome }, i) => {
          const [a, b] = [(positions.get(from) ?? 0) * 1000, (positions.get(to) ?? 0) * 1000]
          const y = 20 + ((height - 34) * (i + 0.5)) / arrows.length
          const end = outcome === 'delivered' ? b : (a + b) / 2
          return (
            <line
              key={`${at} ${i}`}
              class={outcome}
              style={{ transformOrigin: `${a}px 0`, '--order': i / arrows.length }}
              x1={a}
              x2={end}
              y1={y}
              y2={y}
              marker-end="url(#stage-arrow)"
            />
          )
        })}
      </svg>
      <ol class="stage-labels" style={{ height: rem(height) }}>
        {arrows.map(({ from, to, label, fields, outcome }, i) => {
          const middle = ((positions.get(from) ?? 0) + (positions.get(to) ?? 0)) / 2
          const top = 20 + ((height - 34) * (i + 0.5)) / arrows.length
          return (
            <li
              key={`${at} ${i}`}
              class={outcome}
              style={{
                left: `${middle * 100}%`,
                top: rem(top - 9),
                '--from': `${(positions.get(from) ?? 0) * 100}%`,
                '--order': i / arrows.length,
              }}
              title={fields.join('\n')}
            >
              <span class="sr">
                {from} to {to}:{' '}
              </span>
              {label}
              {outcome === 'delivered' ? '' : ` ✕ ${outcome}`}
            </li>
          )
        })}
      </ol>
    </div>
  )
}
