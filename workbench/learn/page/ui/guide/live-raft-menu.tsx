import type { Layout } from '../../drawing/layout.ts'
import { messageChoices, serverChoices } from '../../raft-board/choices.ts'
import type { LiveRaftAction } from '../../raft-board/live-raft-cluster.ts'
import type { SlideshowFrame } from '../../slideshow/frame.ts'
import { Popover } from '../figure/figure.tsx'
import { MenuItem, MenuPanel } from '../parts/menu.tsx'

/**
 * The thing that a menu acts on: a server, or all messages from one server to another. These messages share
 * one menu, because they cover each other in the figure.
 */
export type MenuSubject = { readonly type: 'server'; readonly server: string } | MessagesSubject

interface MessagesSubject {
  readonly type: 'messages'
  readonly from: string
  readonly to: string
}

/** Returns the name of a menu for screen readers. Two subjects are equal if their labels are. */
export const menuLabelOf = (subject: MenuSubject): string =>
  subject.type === 'server'
    ? `actions of ${subject.server}`
    : `messages from ${subject.from} to ${subject.to}`

interface LiveRaftMenuProps {
  readonly subject: MenuSubject
  readonly frame: SlideshowFrame
  readonly layout: Layout
  readonly onChoose: (action: LiveRaftAction) => void
  readonly onClose: () => void
}

/** The distance from the middle of a server, or of a link, down to its menu, in the layout's units. */
const MENU_OFFSET = 20

/** Offers what the visitor can do to a server or a message of a live Raft cluster. */
export function LiveRaftMenu({ subject, frame, layout, onChoose, onClose }: LiveRaftMenuProps) {
  const { from, to } = subject.type === 'server' ? { from: subject.server, to: subject.server } : subject
  const start = layout.boxes.get(from)
  const end = layout.boxes.get(to)
  if (start === undefined || end === undefined) return null
  const choices =
    subject.type === 'server' ? serverChoices(subject.server, frame) : messageChoices(subject, frame)
  return (
    <Popover
      class="live-raft-menu"
      label={menuLabelOf(subject)}
      at={{ x: (start.x + end.x) / 2, y: (start.y + end.y) / 2 + MENU_OFFSET }}
      layout={layout}
    >
      <MenuPanel onClose={onClose}>
        {choices.map(({ text, detail, action }, i) => (
          <MenuItem key={i} onChoose={() => onChoose(action)}>
            {text}
            {detail !== undefined && <small>{detail}</small>}
          </MenuItem>
        ))}
      </MenuPanel>
    </Popover>
  )
}
