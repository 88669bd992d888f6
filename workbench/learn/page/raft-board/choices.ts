/** The actions that the reader can choose at one step of a live Raft cluster. */
import { haveSameEnds } from '../drawing/picture.ts'
import type { SlideshowFrame } from '../slideshow/frame.ts'
import type { LiveRaftAction } from './live-raft-cluster.ts'

interface Choice {
  readonly text: string
  readonly detail?: string
  readonly action: LiveRaftAction
}

export function serverChoices(server: string, { nodes, links }: SlideshowFrame): Choice[] {
  const { state, role } = nodes.find(({ id }) => id === server) ?? {}
  if (state === 'down') return [{ text: `Start ${server}`, action: { type: 'start', server } }]
  const isCut = (other: string) =>
    links.some((link) => link.isCut && haveSameEnds(link, { from: server, to: other }))
  const linkChoice = (other: string): Choice =>
    isCut(other)
      ? { text: `Heal the link to ${other}`, action: { type: 'heal', server, other } }
      : { text: `Cut the link to ${other}`, action: { type: 'cut', server, other } }
  return [
    { text: `Stop ${server}`, action: { type: 'stop', server } },
    role === 'leader'
      ? { text: 'Submit a command here', action: { type: 'submit', server } }
      : { text: 'Let its timer run out', action: { type: 'time-out', server } },
    ...nodes.filter(({ id }) => id !== server).map(({ id }) => linkChoice(id)),
  ]
}

export function messageChoices(
  subject: { readonly from: string; readonly to: string },
  { arrows }: SlideshowFrame,
): Choice[] {
  return arrows.flatMap(({ from, to, label, fields }, index): Choice[] =>
    from === subject.from && to === subject.to
      ? [{ text: `Drop “${label}” to ${to}`, detail: fields.join(', '), action: { type: 'drop', index } }]
      : [],
  )
}

export const possibleActions = (frame: SlideshowFrame): LiveRaftAction[] =>
  [
    ...frame.nodes.flatMap(({ id }) => serverChoices(id, frame)),
    ...frame.arrows.flatMap((arrow) => messageChoices(arrow, frame)),
  ].map(({ action }) => action)
