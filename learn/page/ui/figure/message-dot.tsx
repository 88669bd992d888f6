import type { MessageView } from '../../board/view.ts'

/** Estimated text sizes in a label, in pixels. Measuring each label would cost more than drawing it. */
export const LABEL_TEXT_METRICS_PX = { character: 6.6, line: 13, halo: 4 } as const

export const DOT_SVG_PATHS_BY_MESSAGE_PLANE: Readonly<Record<MessageView['plane'], string>> = {
  chain: 'M-6 0A6 6 0 1 0 6 0A6 6 0 1 0 -6 0Z',
  client: 'M-5 -5H5V5H-5Z',
  raft: 'M0 -7L7 0L0 7L-7 0Z',
  zookeeper: 'M0 -6L6 5H-6Z',
}

function describe({ label, from, to, held }: MessageView): string {
  const how = held === null ? '' : held === 'visitor' ? ', held' : `, ${held}`
  return `${label}, ${from} to ${to}${how}`
}

const LINE = '1.09em'
/** Returns the vertical offset of the first line, in lines, that centres a label of `count` lines. */
const firstLine = (count: number): number => 1.09 * (0.81 - count / 2)

interface MessageDotProps {
  readonly message: MessageView
  /** The lines of the label. Empty if the dot has no label. */
  readonly lines: readonly string[]
  readonly pinned: boolean
  readonly lookedAt: boolean
  readonly scale: number
  /**
   * Receives the SVG element. The caller uses it to move the dot, position the label, and show the count of
   * hidden messages.
   */
  readonly hold: (group: SVGGElement | null) => void
  readonly onHover: (on: boolean) => void
  readonly onPin: () => void
}

export function MessageDot(props: MessageDotProps) {
  const { message, lines, pinned, lookedAt, scale, hold, onHover, onPin } = props
  const { plane, held, routine } = message
  return (
    // biome-ignore lint/a11y/useSemanticElements: there is no button inside a drawing
    <g
      ref={hold}
      class={`dot ${plane} ${held === null ? '' : 'held'} ${pinned ? 'pinned' : ''} ${routine ? 'routine' : ''} ${lookedAt ? 'looked-at' : ''}`}
      role="button"
      tabindex={0}
      aria-pressed={pinned}
      aria-label={describe(message)}
      onPointerEnter={() => onHover(true)}
      onPointerLeave={() => onHover(false)}
      onFocus={() => onHover(true)}
      onBlur={() => onHover(false)}
      onClick={onPin}
      onKeyDown={(event) => {
        if (event.key !== 'Enter') return
        event.preventDefault()
        event.stopPropagation()
        onPin()
      }}
    >
      <g transform={`scale(${scale})`}>
        <circle class="reach" r={lookedAt ? 10 : 13} />
        <path class="shape" d={DOT_SVG_PATHS_BY_MESSAGE_PLANE[plane]} />
        {held !== null && held !== 'connecting' && <path class="bars" d="M-2 -3V3M2 -3V3" />}
      </g>
      {!routine && (
        <text class="label" text-anchor="middle">
          {lines.map((line, i) => (
            <tspan key={`${i} ${line}`} x="0" dy={i === 0 ? `${firstLine(lines.length)}em` : LINE}>
              {line}
            </tspan>
          ))}
          <tspan class="more" x="0" dy={lines.length === 0 ? `${firstLine(1)}em` : LINE} />
        </text>
      )}
    </g>
  )
}
