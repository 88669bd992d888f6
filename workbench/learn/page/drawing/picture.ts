/**
 * A picture says which machines, links and messages to draw, but not where. Every figure of the page and of
 * the exported guide is a picture: layout.ts places its parts, and draw.ts turns them into SVG.
 */

/** The meaning of a colour. drawing.css uses the same colours for the figures and for words in the text. */
export type Tone =
  | 'plain'
  | 'soft'
  | 'write'
  | 'read'
  | 'ack'
  | 'query'
  | 'lease'
  | 'other'
  | 'clean'
  | 'dirty'
  | 'good'
  | 'bad'
  | `term-${number}`

const TERM_COLOURS = 6

export const toneOfTerm = (term: number): Tone => `term-${term % TERM_COLOURS}`

export interface Picture {
  /**
   * `chain`: servers in a row, with coordinators above and clients below. `tree`: the same with wide servers,
   * which hold znodes. `race`: the same with small servers. `ring`: servers in a circle, beside their logs.
   */
  readonly layout: 'chain' | 'tree' | 'race' | 'ring'
  /** Whether the machines show all their details, and so need wider boxes. */
  readonly isDetailed?: boolean
  readonly machines: readonly Machine[]
  readonly links: readonly Link[]
  readonly messages: readonly Message[]
  /** The first row of the log table, which holds the indexes. Only a ring shows it. */
  readonly logHeader?: Row
}

export type MachineKind = 'server' | 'coordinator' | 'client'

export interface Machine {
  readonly name: string
  readonly kind: MachineKind
  /** The name and the most important state, for screen readers. */
  readonly label: string
  readonly rows: readonly Row[]
  /** Whether the machine is dead, or is not a member. Its outline is then dashed. */
  readonly isOut?: boolean
  readonly isHighlighted?: boolean
  /** The colour of its box. */
  readonly tone?: Tone
  /**
   * The share of its row's free space that lies to the left of its box, from 0 to 1. A race uses this to draw
   * distances to scale. By default, the boxes of a row are evenly spaced.
   */
  readonly place?: number
  /** The share of its election timeout that is left, from 0 to 1. Only a ring shows it. */
  readonly timer?: number
  /** Its rows in the log table. Only a ring shows them. */
  readonly logRows?: readonly Row[]
  readonly control?: Control
}

/** A row wraps if its items do not fit into one line. */
export type Row = readonly Item[]

/** `width` fixes the width of a text or an entry, which otherwise follows its content. */
export type Item = { readonly hint?: string; readonly width?: number } & (
  | { readonly type: 'text'; readonly text: string; readonly tone: Tone; readonly isBold?: boolean }
  /** A value of a key. Its note, such as a version, is written beneath it. */
  | { readonly type: 'value'; readonly text: string; readonly tone: Tone; readonly note?: string }
  | { readonly type: 'entry'; readonly text: string; readonly tone: Tone; readonly mark: LogEntryMark }
  | { readonly type: 'bar'; readonly parts: readonly { readonly share: number; readonly tone: Tone }[] }
  | { readonly type: 'button'; readonly text: string; readonly tone: Tone; readonly control: Control }
  /** Begins a row of a tree. The root has the depth 0. */
  | { readonly type: 'branch'; readonly depth: number }
)

/** `open`: not known to be committed. `dropped`: just deleted. `snapshot`: replaced by a snapshot. */
export type LogEntryMark = 'committed' | 'open' | 'dropped' | 'snapshot'

export interface Link {
  readonly from: string
  readonly to: string
  /** A wire joins neighbours. A trail is a thin, dotted line. */
  readonly shape: 'wire' | 'trail' | 'arrow'
  readonly tone?: Tone
  readonly isCut?: boolean
  /** Lines of text beneath its middle. */
  readonly texts?: readonly string[]
}

type LinkEnds = Pick<Link, 'from' | 'to'>

/** Whether two links join the same two machines, in either direction. */
export const haveSameEnds = (a: LinkEnds, b: LinkEnds): boolean =>
  (a.from === b.from && a.to === b.to) || (a.from === b.to && a.to === b.from)

/** How a message looks. Without a sign, it is a small dot. */
export interface MessageLook {
  readonly tone: Tone
  /** A value, or one character such as `?` or `✓`. */
  readonly sign: string
}

export interface Message extends MessageLook {
  readonly id: number | string
  readonly from: string
  readonly to: string
  /** The share of the curve between its ends that the message has travelled, from 0 to 1. */
  readonly share: number
  /** The whole description, for screen readers and as a tooltip. */
  readonly hint?: string
  /** A short text that is written beside it, if there is room. */
  readonly label?: string
  readonly isHeld?: boolean
  readonly isHighlighted?: boolean
  readonly control?: Control
}

/** Makes a part of a picture a button, for the mouse, the finger and the keyboard. */
export interface Control {
  readonly label: string
  readonly isOn?: boolean
  readonly isDisabled?: boolean
  press(): void
  /** Called when the pointer or the keyboard's focus enters or leaves. */
  hover?(isOver: boolean): void
}

/** Returns a text that is not bold. Its default tone is `soft`, and that of a bold text is `plain`. */
export const plainText = (text: string, tone: Tone = 'soft'): Item => ({ type: 'text', text, tone })
export const boldText = (text: string, tone: Tone = 'plain'): Item => ({
  type: 'text',
  text,
  tone,
  isBold: true,
})

/** Returns one row with these items, or no row if there are none. */
export const rowIfAny = (items: readonly (Item | false)[]): Row[] => {
  const present = items.filter((item) => item !== false)
  return present.length === 0 ? [] : [present]
}
