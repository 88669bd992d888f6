import type { LinkFaultView } from '../../board/view.ts'
import { Arrowhead } from '../parts/arrowhead.tsx'
import { memo } from '../parts/memo.tsx'
import {
  computeMessageCurve,
  curveToSvgPath,
  cutLinkMarkerPosition,
  type FigureLayout,
  linkFaultSymbolPosition,
} from './geometry.ts'

interface LinkLayerProps {
  readonly layout: FigureLayout
  readonly faults: readonly LinkFaultView[]
  /** The heads of the chains that are drawn, separated by spaces. No link leads to a head. */
  readonly heads: string
}

/** Draws the links of the chain, the links between coordinators, and the faults of any link. */
export const NetworkLinksSvgLayer = memo(({ layout, faults, heads }: LinkLayerProps) => {
  const { chain, boxes } = layout
  const pairs = chain
    .slice(1)
    .map((name, i) => [chain[i] ?? name, name] as const)
    .filter(([, to]) => !heads.split(' ').includes(to))
  const ensemble = [...boxes].filter(([, box]) => box.row === 0).map(([name]) => name)
  return (
    <svg class="links" width={layout.width} height={layout.height} aria-hidden="true">
      <Arrowhead id="arrow" />
      {ensemble.slice(1).map((name, i) => (
        <path
          key={name}
          class="mesh"
          d={curveToSvgPath(computeMessageCurve(layout, ensemble[i] ?? name, name))}
        />
      ))}
      {pairs.map(([from, to]) => (
        <g key={`${from} ${to}`}>
          <path
            class="chain-link"
            d={curveToSvgPath(computeMessageCurve(layout, from, to))}
            marker-end="url(#arrow)"
          />
          <path
            class="chain-link up"
            d={curveToSvgPath(computeMessageCurve(layout, to, from))}
            marker-end="url(#arrow)"
          />
        </g>
      ))}
      {faults
        .filter((fault) => !isWayBack(fault, faults))
        .map((fault) => (
          <Fault key={`${fault.from} ${fault.to}`} fault={fault} layout={layout} />
        ))}
    </svg>
  )
})

/** A link that is cut both ways is drawn once. */
const isWayBack = ({ from, to, cut }: LinkFaultView, faults: readonly LinkFaultView[]): boolean =>
  cut && from > to && faults.some((other) => other.cut && other.from === to && other.to === from)

function Fault({ fault, layout }: { readonly fault: LinkFaultView; readonly layout: FigureLayout }) {
  const curve = computeMessageCurve(layout, fault.from, fault.to)
  const { x, y } = cutLinkMarkerPosition(layout, fault.from, fault.to)
  const sign = linkFaultSymbolPosition(layout, fault.from, fault.to)
  return (
    <g class={fault.cut ? 'fault-cut' : 'fault-slow'}>
      <path d={curveToSvgPath(curve)} />
      {fault.cut ? (
        <path
          class="cross"
          d="M-5 -5L5 5M5 -5L-5 5"
          transform={`translate(${x} ${y}) scale(${layout.scale})`}
        />
      ) : (
        <text x={sign.x} y={sign.y + 4} text-anchor="middle">
          {layout.brief ? 'slow' : `×${fault.slow}`}
        </text>
      )}
    </g>
  )
}
