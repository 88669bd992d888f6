import type { KvInput, KvOutput } from '../../../sim/checker/operations.ts'
import type { MessageLook } from '../drawing/picture.ts'
import type {
  SlideshowClientOperation,
  SlideshowFrame,
  SlideshowFrameOptions,
  SlideshowLink,
  SlideshowMessageArrow,
  SlideshowNode,
} from './frame.ts'

/** Creates a node in its initial state. */
export const createSlideshowNode = (
  id: string,
  role: string,
  overrides: Partial<SlideshowNode> = {},
): SlideshowNode => ({
  id,
  role,
  state: 'up',
  term: null,
  log: [],
  deletedEntries: [],
  values: [],
  notes: [],
  ...overrides,
})

/** The label and the look of a message. */
export type MessageContent = MessageLook & { readonly label: string }

/** The messages that many slideshows have. */
export const COMMON_MESSAGES = {
  put: (value: string): MessageContent => ({ label: `put x = ${value}`, tone: 'write', sign: value }),
  /** A written value on its way to one of its copies. */
  copy: (value: string): MessageContent => ({ label: `x = ${value}`, tone: 'write', sign: value }),
  ok: { label: 'ok', tone: 'ack', sign: '✓' },
  get: { label: 'get x', tone: 'read', sign: '?' },
  /** The answer to `get`. */
  got: (value: string | null): MessageContent => ({
    label: value === null ? 'nothing' : `x = ${value}`,
    tone: 'read',
    sign: value ?? '∅',
  }),
  heartbeat: { label: 'heartbeat', tone: 'other', sign: '♥' },
  /** A message that carries no value but steers the system, such as a new configuration. */
  control: (label: string): MessageContent => ({ label, tone: 'lease', sign: '!' }),
} as const

export const createSlideshowArrow = (
  from: string,
  to: string,
  { label, tone, sign }: MessageContent,
  outcome: SlideshowMessageArrow['outcome'] = 'delivered',
): SlideshowMessageArrow => ({ from, to, label, tone, sign, fields: [], outcome })

/** Formats the result of a read, to be appended to the text of the operation. */
const readResultText = (output: KvOutput): string =>
  'found' in output ? ` → ${output.found === null ? 'nothing' : output.found.value}` : ''

/**
 * Builds the frames of a slideshow one after another. Each frame shows the state changes, client
 * calls and answers since the previous one.
 */
export class SlideshowBuilder {
  readonly frames: SlideshowFrame[] = []
  readonly #nodes = new Map<string, SlideshowNode>()
  /** The connections that the next frame shows. */
  links: readonly SlideshowLink[] = []
  readonly #operations: SlideshowClientOperation[] = []

  constructor(nodes: readonly SlideshowNode[]) {
    for (const node of nodes) this.#nodes.set(node.id, node)
  }

  /** Changes the state of a node, from the next frame on. */
  change(id: string, changes: Partial<Omit<SlideshowNode, 'id'>>): void {
    const node = this.#nodes.get(id)
    if (node === undefined) throw new RangeError(`no node ${id} in this slideshow`)
    this.#nodes.set(id, { ...node, ...changes })
  }

  /** Records that a client calls an operation in the next frame. Returns the id to pass to `answer`. */
  call(client: string, text: string, input: KvInput): number {
    this.#operations.push({ client, text, input, output: null, from: this.frames.length, to: null })
    return this.#operations.length - 1
  }

  /** Records that an operation is answered in the next frame. */
  answer(id: number, output: KvOutput): void {
    const operation = this.#operations[id]
    if (operation === undefined) throw new RangeError(`no operation ${id} in this slideshow`)
    this.#operations[id] = {
      ...operation,
      text: `${operation.text}${readResultText(output)}`,
      output,
      to: this.frames.length,
    }
  }

  /** Adds a frame with the current state of the nodes, the links and the operations. */
  draw(caption: string, { arrows = [], tone = 'plain', cites = null }: SlideshowFrameOptions = {}): void {
    const nodes = [...this.#nodes.values()].map((node) => this.#withOperationNotes(node))
    const { links } = this
    this.frames.push({ caption, cites, nodes, arrows, links, tone, operations: [...this.#operations] })
  }

  /** Replaces the notes of a client by one note for each of its operations, if it has any. */
  #withOperationNotes(node: SlideshowNode): SlideshowNode {
    const notes = this.#operations.flatMap(({ client, input, output }) => {
      if (client !== node.id) return []
      if (input.f === 'put') return output === null ? `writes ${input.value}…` : `wrote ${input.value}`
      return output === null ? 'reads…' : `got ${('found' in output && output.found?.value) || 'nothing'}`
    })
    return notes.length === 0 ? node : { ...node, notes }
  }
}
