import { type ComponentChild, type ComponentChildren, h } from 'preact'
import { useMemo } from 'preact/hooks'
import { drawPicture, type MakeElement } from '../../drawing/draw.ts'
import { type Heights, heightsForAll, type Layout, layOut } from '../../drawing/layout.ts'
import type { Picture } from '../../drawing/picture.ts'

/** A window that is narrower than this gets the layout for phones. */
const PHONE_BELOW_PX = 700

export const isPhone = (): boolean => innerWidth < PHONE_BELOW_PX

interface FigureProps {
  readonly picture: Picture
  /** The description of the picture, for screen readers. */
  readonly label: string
  /** Whether to use the layout that needs little width. By default, only phones use it. */
  readonly isNarrow?: boolean
  /** The other pictures of the same run. The box of each machine is made tall enough for all of them. */
  readonly relatedPictures?: readonly Picture[] | undefined
  /** The initial heights of the boxes. They replace those computed from `relatedPictures`. */
  readonly heights?: Heights
  /** Draws something on top of the picture, such as a menu. */
  readonly renderOverlay?: (layout: Layout) => ComponentChildren
}

/**
 * Shows a picture as large as figure.css allows. The box of a machine grows with its content but does not
 * shrink again, so that the figure does not jump during playback.
 */
export function Figure({
  picture,
  label,
  isNarrow = isPhone(),
  relatedPictures,
  heights,
  renderOverlay,
}: FigureProps) {
  // Each render stores its heights in this object, so boxes only grow. A changed dependency resets them.
  const tallest = useMemo(
    () => ({ heights: heights ?? heightsForAll(relatedPictures ?? [], isNarrow) }),
    [relatedPictures, heights, isNarrow, picture.isDetailed],
  )
  const layout = layOut(picture, { isNarrow, heights: tallest.heights })
  tallest.heights = layout.heights
  // `drawPicture` does not depend on Preact, so it takes `h` under a simpler type than Preact's overloads.
  const makeElement = h as MakeElement<ComponentChild>
  return (
    <div class="figure" style={{ '--width': layout.width, '--height': layout.height }}>
      {drawPicture(makeElement, picture, layout, label)}
      {renderOverlay?.(layout)}
    </div>
  )
}

/** A panel on top of a figure, for use in `renderOverlay`. It stays inside the figure's width. */
export function Popover(props: {
  /** The position of the panel, in the coordinates of `layout`. */
  readonly at: { readonly x: number; readonly y: number }
  readonly layout: Layout
  /** The name of the panel, for screen readers. */
  readonly label: string
  readonly class: string
  readonly children: ComponentChildren
}) {
  const { at, layout } = props
  const style = { '--x': `${(100 * at.x) / layout.width}%`, top: `${(100 * at.y) / layout.height}%` }
  return (
    <aside class={`popover ${props.class}`} style={style} aria-label={props.label}>
      {props.children}
    </aside>
  )
}
