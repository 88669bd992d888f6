/** The figure of the simulated cluster that the page is running. */
import { useEffect, useState } from 'preact/hooks'
import type { SimulatedClusterView } from '../../board/view.ts'
import { type ClusterPictureOptions, clusterPicture } from '../../drawing/cluster-picture.ts'
import { curveBetween, type Heights, type Layout, pointOnCurve } from '../../drawing/layout.ts'
import type { Control, Item, Machine, Message, Picture } from '../../drawing/picture.ts'
import { usePageStore, useShownTime } from '../run/page-store.ts'
import { FaultMenu } from './fault-menu.tsx'
import { Figure, Popover } from './figure.tsx'
import { MessageInspector } from './message-inspector.tsx'

/** The distance from the middle of a link down to the inspector of its message, in the layout's units. */
const INSPECTOR_OFFSET = 30

/** `label`, `isNarrow`, `relatedPictures` and `heights` are passed on to `Figure`. */
interface RunFigureProps extends Omit<ClusterPictureOptions, 'nowMs' | 'culprits' | 'showsRoutine'> {
  readonly label: string
  readonly isNarrow?: boolean
  readonly relatedPictures?: readonly Picture[] | undefined
  readonly heights?: Heights
  /** Returns the machine with the caller's buttons added. */
  readonly withControls?: (machine: Machine, view: SimulatedClusterView) => Machine
  /** Returns what pressing a message does. The detailed view ignores it, and opens the inspector instead. */
  readonly messageControl?: (message: Message) => Control
}

/** Draws the cluster at the displayed moment. The detailed view adds fault menus and a message inspector. */
export function RunFigure(props: RunFigureProps) {
  const { layers, withControls = (machine) => machine, messageControl } = props
  const page = usePageStore()
  const { board } = page.player
  const { pinned: pinnedId, routine: wantsRoutineMessages } = page.state
  const nowMs = useShownTime()
  const [hoveredId, setHoveredId] = useState<number | null>(null)
  // The name of the process whose fault menu is open.
  const [menuOwner, setMenuOwner] = useState<string | null>(null)
  const findMessage = (id: number | null) => board?.view.messages.find((message) => message.id === id)
  // Unpin a message that is no longer in flight.
  useEffect(() => {
    if (pinnedId !== null && findMessage(pinnedId) === undefined) page.set({ pinned: null })
  })
  if (board === null) return null
  const { view, verdict } = board
  // Only the detailed view has the `logs` layer.
  const isDetailed = layers.logs === true
  const showsRoutine = wantsRoutineMessages && isDetailed
  const basePicture = clusterPicture(view, { ...props, nowMs, culprits: verdict.culprits, showsRoutine })

  /** Makes a client selectable as the sender of requests. Any other machine gets a button for its faults. */
  const withDetailControls = (machine: Machine): Machine => {
    const { name, kind, label, rows } = machine
    if (kind === 'client') {
      const press = () => page.set({ client: name })
      const isOn = name === page.state.client
      return { ...machine, control: { label: `send the next request from ${label}`, isOn, press } }
    }
    const control = {
      label: `${name}: faults`,
      isOn: menuOwner === name,
      press: () => setMenuOwner(menuOwner === name ? null : name),
    }
    const button: Item = { type: 'button', text: 'faults…', tone: 'soft', control }
    const lastRow = rows.at(-1) ?? []
    const endsWithButtons = lastRow[0]?.type === 'button'
    return {
      ...machine,
      rows: endsWithButtons ? rows.with(-1, [...lastRow, button]) : [...rows, [button]],
    }
  }
  const inspectorControl = ({ id, hint = '' }: Message): Control => ({
    label: hint,
    isOn: id === pinnedId,
    press: () => page.set({ pinned: id === pinnedId ? null : Number(id) }),
    hover: (isOver) => setHoveredId(isOver ? Number(id) : null),
  })
  const controlOf = isDetailed ? inspectorControl : messageControl
  const picture: Picture = {
    ...basePicture,
    machines: basePicture.machines
      .map((each) => withControls(each, view))
      .map((each) => (isDetailed ? withDetailControls(each) : each)),
    messages: basePicture.messages.map((message) =>
      controlOf ? { ...message, control: controlOf(message) } : message,
    ),
  }

  const renderPopovers = (layout: Layout) => {
    const message = findMessage(pinnedId) ?? findMessage(hoveredId)
    const from = layout.boxes.get(message?.from ?? '')
    const to = layout.boxes.get(message?.to ?? '')
    const middle = from && to && pointOnCurve(curveBetween(layout, from, to), 0.5)
    const menuTarget = [...view.servers, ...view.coordinators].find(({ name }) => name === menuOwner)
    const box = layout.boxes.get(menuOwner ?? '')
    return (
      <>
        {message && middle && (
          <Popover
            class={message.id === pinnedId ? 'inspector pinned' : 'inspector'}
            label={`message ${message.id}`}
            at={{ x: middle.x, y: middle.y + INSPECTOR_OFFSET }}
            layout={layout}
          >
            <MessageInspector
              message={message}
              messagesInFlight={view.messages}
              isPinned={message.id === pinnedId}
            />
          </Popover>
        )}
        {menuTarget && box && (
          <Popover
            class="faults"
            label={`faults of ${menuTarget.name}`}
            at={{ x: box.x, y: box.y + box.height / 2 }}
            layout={layout}
          >
            <FaultMenu
              key={menuTarget.name}
              target={menuTarget}
              isServer={box.machine.kind === 'server'}
              onClose={() => setMenuOwner(null)}
            />
          </Popover>
        )}
        {view.messagesHidden > 0 && <p class="hint">{view.messagesHidden} more messages are not drawn.</p>}
      </>
    )
  }
  return <Figure {...props} picture={picture} {...(isDetailed && { renderOverlay: renderPopovers })} />
}
