import type { ComponentChildren } from 'preact'
import { useMemo } from 'preact/hooks'
import type { SimulatedClusterView } from '../../board/view.ts'
import { useElementWidth } from '../parts/use-width.ts'
import { usePageStore } from '../run/page.ts'
import type { ProcessCardBounds } from './card.tsx'
import { ClientCard } from './client-card.tsx'
import { CoordinatorCard } from './coordinator-card.tsx'
import { figureFontScale } from './font-scale.ts'
import {
  areChainsDisjoint,
  type ExtraRowHeightFunction,
  type FigureLayout,
  layOutFigure,
  membersAndJoiningServer,
  orderServersLeftToRight,
} from './geometry.ts'
import { NetworkLinksSvgLayer } from './link-layer.tsx'
import { ServerCard } from './server-card.tsx'
import { cssClassesHidingLaterConcepts } from './tutorial-filter.ts'

const USUAL: ExtraRowHeightFunction = () => 0
/** A server's card of this width has room for the word "epoch". */
const WIDE = 175
const NOWHERE: ProcessCardBounds = { x: 0, y: 0, width: 0, height: 0 }

const joined = (all: readonly { readonly name: string }[]): string => all.map(({ name }) => name).join(' ')
const split = (names: string): readonly string[] => names.split(' ').filter((name) => name !== '')

interface FigureProps {
  readonly view: Pick<SimulatedClusterView, 'servers' | 'coordinators' | 'clients' | 'configs' | 'links'>
  /** The chain to draw, or null for the first chain. */
  readonly chain: string | null
  /** The ids of the operations that the checker reports as contradictory. */
  readonly culprits?: readonly number[]
  /**
   * If true, the cards of the processes are smaller, and show only what the tutorial's scenarios refer to.
   */
  readonly brief?: boolean
  readonly taller?: ExtraRowHeightFunction
  /** Draws the top layer, with the messages between the cards. */
  readonly over: (layout: FigureLayout) => ComponentChildren
}

/**
 * Draws a simulated or real cluster: coordinators at the top, the chain from left to right, and clients at
 * the bottom.
 */
export function ClusterFigure(props: FigureProps) {
  const { view, chain: wanted, culprits = [], taller = USUAL, brief = false, over } = props
  const page = usePageStore()
  const { root, width } = useElementWidth<HTMLDivElement>()
  const config = view.configs.find(({ chain }) => chain === wanted) ?? view.configs[0] ?? null
  const chain = config?.chain ?? view.servers[0]?.replicas[0]?.chain ?? ''
  const shown =
    brief && areChainsDisjoint(view.configs) ? view.configs : view.configs.filter((each) => each === config)
  const configOf = (name: string) =>
    shown.find((each) => membersAndJoiningServer(each).includes(name)) ?? config
  const scale = figureFontScale(page.state)
  const layout = useLayout(view, shown, { width, scale, taller, brief })
  const at = (name: string) => layout.boxes.get(name) ?? NOWHERE
  return (
    <div
      class={`figure ${brief ? `brief ${cssClassesHidingLaterConcepts(page)}` : ''} ${layout.upright ? 'upright' : ''}`}
      ref={root}
      style={{ height: `${layout.height}px` }}
    >
      {width > 0 && (
        <>
          <NetworkLinksSvgLayer
            layout={layout}
            faults={view.links}
            heads={shown.map(({ members }) => members[0]?.server).join(' ')}
          />
          {view.coordinators.map((each) => (
            <CoordinatorCard key={each.name} coordinator={each} at={at(each.name)} />
          ))}
          {view.servers.map((each) => (
            <ServerCard
              key={each.name}
              server={each}
              chain={configOf(each.name)?.chain ?? chain}
              isWide={brief && at(each.name).width >= WIDE * scale}
              namesChain={shown.length > 1}
              epoch={configOf(each.name)?.epoch ?? 0}
              at={at(each.name)}
            />
          ))}
          {view.clients.map((each) => (
            <ClientCard
              key={each.name}
              client={each}
              selected={each.name === page.state.client}
              culprits={culprits.join(',')}
              at={at(each.name)}
            />
          ))}
          {over(layout)}
        </>
      )}
    </div>
  )
}

/** Recomputes the layout only when the names, their order or the available space have changed. */
function useLayout(
  view: FigureProps['view'],
  shown: SimulatedClusterView['configs'],
  {
    width,
    scale,
    taller,
    brief,
  }: { width: number; scale: number; taller: ExtraRowHeightFunction; brief: boolean },
): FigureLayout {
  const names = {
    coordinators: joined(view.coordinators),
    servers: orderServersLeftToRight(view.servers, shown).join(' '),
    chain: shown.flatMap(({ members }) => members.map(({ server }) => server)).join(' '),
    clients: joined(view.clients),
  }
  return useMemo(
    () =>
      layOutFigure({
        width,
        scale,
        taller,
        brief,
        coordinators: split(names.coordinators),
        servers: split(names.servers),
        chain: split(names.chain),
        clients: split(names.clients),
      }),
    [width, scale, taller, brief, names.coordinators, names.servers, names.chain, names.clients],
  )
}
