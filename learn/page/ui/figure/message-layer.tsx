import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { LinkFaultView, MessageView } from '../../board/view.ts'
import { useAnimationPainter, usePageStore } from '../run/page.ts'
import {
  arrangeMessageDotsAndLabels,
  type LabelSide,
  type MessageDotLayout,
  type Rect,
  rectCentredOn,
  type Size,
  type UnplacedMessageDot,
  wrapLabelText,
} from './arrange.ts'
import {
  areCardsAdjacent,
  computeMessageCurve,
  curveToSvgPath,
  cutLinkMarkerPosition,
  dotPositionOnCurve,
  type FigureLayout,
  linkFaultSymbolPosition,
  type Point,
  type QuadraticBezierCurve,
} from './geometry.ts'
import { MessageInspector } from './inspector.tsx'
import { LABEL_TEXT_METRICS_PX, MessageDot } from './message-dot.tsx'

/** With more messages than this, labels are omitted because they would only flicker. */
const LABELS_MAX = 24
const LINES_MAX = 3
const LINE_CHARACTERS = 24
/** The number of characters in a text such as `+99`, which counts the messages hidden behind a dot. */
const MORE_CHARACTERS = 3
/** If the reader prefers reduced motion, a message is drawn at the middle of its path. */
const STILL = 0.5
const STUCK = 0.12
/**
 * Messages that are held back on one link are drawn side by side, up to this many. Further messages are
 * hidden behind the last one.
 */
const BESIDE_MAX = 4
const BESIDE = 15
/** The gap between a label and the cards at both sides. */
const EDGE = 2
const FAULT_SIGN = { width: 34, height: 15 } as const

const CALM = matchMedia('(prefers-reduced-motion: reduce)')

function progress({ sentMs, dueMs, held }: MessageView, nowMs: number): number {
  if (held === 'cut' || held === 'connecting') return STUCK
  if (dueMs === null || held !== null) return STILL
  return dueMs <= sentMs ? 1 : Math.max(0, Math.min(1, (nowMs - sentMs) / (dueMs - sentMs)))
}

interface Drawn {
  readonly message: MessageView
  readonly way: string
  readonly curve: QuadraticBezierCurve
  /** The offset that keeps a held message from covering other messages. */
  readonly aside: Point
  readonly lines: readonly string[]
  readonly sides: readonly LabelSide[]
  readonly between: UnplacedMessageDot['between']
}

function drawnOf(messages: readonly MessageView[], layout: FigureLayout): readonly Drawn[] {
  const counts = new Map<string, number>()
  const labelled = messages.length <= LABELS_MAX
  return messages.map((message) => {
    const { from, to, held, label } = message
    const way = `${from} ${to} ${held}`
    const count = counts.get(way) ?? 0
    counts.set(way, count + 1)
    const curve = computeMessageCurve(layout, from, to)
    const along = areCardsAdjacent(layout, from, to)
    const beside = held === null ? 0 : Math.min(count, BESIDE_MAX - 1) * BESIDE * layout.scale
    const gap = Math.abs(curve.to.x - curve.from.x) - 2 * EDGE
    const characters = along
      ? Math.floor((gap - LABEL_TEXT_METRICS_PX.halo) / (LABEL_TEXT_METRICS_PX.character * layout.scale))
      : LINE_CHARACTERS
    return {
      message,
      way,
      curve,
      aside: along ? { x: 0, y: beside } : { x: beside, y: 0 },
      lines: labelled && !message.routine ? wrapLabelText(label, { characters, linesMax: LINES_MAX }) : [],
      sides: sidesOf(curve, along),
      between: along
        ? [Math.min(curve.from.x, curve.to.x) + EDGE, Math.max(curve.from.x, curve.to.x) - EDGE]
        : null,
    }
  })
}

/**
 * Returns the sides of a message on which its label may be drawn. Within a row, the label is above a message
 * that moves right and below one that moves left, so that labels of the two directions do not collide.
 * Between rows, the label is beside the message.
 */
function sidesOf(curve: QuadraticBezierCurve, along: boolean): readonly LabelSide[] {
  if (!along) return ['right', 'left', 'above', 'below']
  return curve.from.x > curve.to.x ? ['below'] : ['above']
}

/** Returns the size of the label, including the line with the count of hidden messages. */
function sizeOf({ lines, message }: Drawn, several: boolean, scale: number): Size | null {
  const count = lines.length + (several ? 1 : 0)
  if (count === 0 || message.routine) return null
  const longest = Math.max(several ? MORE_CHARACTERS : 0, ...lines.map((line) => line.length))
  return {
    width: longest * LABEL_TEXT_METRICS_PX.character * scale + LABEL_TEXT_METRICS_PX.halo,
    height: count * LABEL_TEXT_METRICS_PX.line * scale,
  }
}

/** An element with the values that were last set on it, to avoid redundant DOM updates. */
interface Held {
  readonly group: SVGGElement
  said: string
}

function paint(
  held: Held | undefined,
  at: Point,
  { behind, label }: MessageDotLayout,
  { brief, scale }: FigureLayout,
): void {
  if (held === undefined) return
  const { group } = held
  group.setAttribute('transform', `translate(${at.x} ${at.y})`)
  const said = `${behind} ${label?.x} ${label?.y}`
  if (said === held.said) return
  held.said = said
  // In the tutorial's scenarios (`brief`), do not show how many messages are hidden behind this dot. Their
  // sentences refer to a single message, so the count would only confuse the reader.
  const several = !brief && behind !== null && behind > 0
  group.classList.toggle('behind', behind === null)
  group.classList.toggle('several', several)
  const text = group.querySelector('.label')
  if (text === null) return
  text.classList.toggle('nowhere', label === null)
  const more = text.querySelector('.more')
  if (more !== null) more.textContent = several ? `+${behind}` : ''
  const up = several && text.childElementCount > 1 ? (LABEL_TEXT_METRICS_PX.line * scale) / 2 : 0
  if (label !== null) text.setAttribute('transform', `translate(${label.x} ${label.y - up})`)
}

interface MessageLayerProps {
  readonly messages: readonly MessageView[]
  readonly hidden: number
  /** The directions whose messages are highlighted, such as `n2>n1`. */
  readonly look: readonly string[]
  readonly faults: readonly LinkFaultView[]
  readonly layout: FigureLayout
}

export function InFlightMessagesLayer({ messages, hidden, look, faults, layout }: MessageLayerProps) {
  const page = usePageStore()
  const [hovered, setHovered] = useState<number | null>(null)
  const { routine, pinned } = page.state
  const drawn = useMemo(
    () => drawnOf(routine ? messages : messages.filter((message) => !message.routine), layout),
    [messages, layout, routine],
  )
  const find = (id: number | null) => drawn.find(({ message }) => message.id === id) ?? null
  const chosen = find(pinned) ?? find(hovered)
  const groups = useMovingDots(drawn, chosen, { layout, faults })
  useEffect(() => {
    if (pinned !== null && find(pinned) === null) page.set({ pinned: null })
  })
  return (
    <>
      {/* biome-ignore lint/a11y/useSemanticElements: there is no fieldset inside a drawing */}
      <svg
        class="messages"
        width={layout.width}
        height={layout.height}
        aria-label="messages on their way"
        role="group"
      >
        <Ways look={look} layout={layout} />
        {chosen !== null && <path class="way" d={curveToSvgPath(chosen.curve)} />}
        {drawn.map(({ message, lines }) => (
          <MessageDot
            key={message.id}
            message={message}
            lines={lines}
            pinned={message.id === pinned}
            lookedAt={look.includes(`${message.from}>${message.to}`)}
            scale={layout.scale}
            hold={(group) => {
              if (group === null) groups.current.delete(message.id)
              else groups.current.set(message.id, { group, said: '' })
            }}
            onHover={(on) => setHovered(on ? message.id : null)}
            onPin={() => page.set({ pinned: message.id === pinned ? null : message.id })}
          />
        ))}
      </svg>
      {chosen !== null && (
        <MessageInspector
          message={chosen.message}
          others={drawn.filter(({ way }) => way === chosen.way).map(({ message }) => message)}
          at={dotPositionOnCurve(chosen.curve, STILL)}
          layout={layout}
          pinned={chosen.message.id === pinned}
        />
      )}
      {hidden > 0 && <p class="hidden-messages">and {hidden} more messages, not drawn</p>}
    </>
  )
}

/** Moves the dots and their labels in each frame. @returns the map into which each dot puts its element. */
function useMovingDots(
  drawn: readonly Drawn[],
  chosen: Drawn | null,
  { layout, faults }: Pick<MessageLayerProps, 'layout' | 'faults'>,
) {
  const groups = useRef(new Map<number, Held>())
  const obstacles = useMemo(() => obstaclesOf(layout, faults), [layout, faults])
  const still = CALM.matches
  useAnimationPainter(
    (nowMs) => {
      const dots = drawn.map((each): UnplacedMessageDot => {
        const { message, way, curve, aside, sides, between } = each
        const { x, y } = dotPositionOnCurve(
          curve,
          still && message.held === null ? STILL : progress(message, nowMs),
          layout.scale,
        )
        const label = (several: boolean) => sizeOf(each, several && !layout.brief, layout.scale)
        const isChosen = message === chosen?.message
        return { x: x + aside.x, y: y + aside.y, way, label, sides, between, chosen: isChosen }
      })
      for (const [i, position] of arrangeMessageDotsAndLabels(
        dots,
        obstacles,
        layout.width,
        layout.scale,
      ).entries()) {
        const dot = dots[i]
        if (dot !== undefined) paint(groups.current.get(drawn[i]?.message.id ?? -1), dot, position, layout)
      }
    },
    [drawn, obstacles, still, chosen?.message],
  )
  return groups
}

/**
 * Draws the message paths that the current step of the tutorial highlights. They show in which direction a
 * message moves, even while playback is paused.
 */
function Ways({ look, layout }: Pick<MessageLayerProps, 'look' | 'layout'>) {
  return look.map((way) => {
    const [from = '', to] = way.split('>')
    return (
      to && <path key={way} class="way looked-at" d={curveToSvgPath(computeMessageCurve(layout, from, to))} />
    )
  })
}

/** The boxes that no label may cover. */
const obstaclesOf = (layout: FigureLayout, faults: readonly LinkFaultView[]): readonly Rect[] => [
  ...[...layout.boxes.values()].map(({ x, y, width, height }) => ({
    left: x,
    right: x + width,
    top: y,
    bottom: y + height,
  })),
  ...faults.map(({ from, to, cut }) =>
    rectCentredOn(
      (cut ? cutLinkMarkerPosition : linkFaultSymbolPosition)(layout, from, to),
      FAULT_SIGN[cut ? 'height' : 'width'] * layout.scale,
      FAULT_SIGN.height * layout.scale,
    ),
  ),
]
