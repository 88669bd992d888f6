import type { KvInput, KvOutput } from '../../../sim/checker/operations.ts'
import type {
  SlideshowClientOperation,
  SlideshowFrame,
  SlideshowFrameOptions,
  SlideshowMessageArrow,
  SlideshowNode,
} from './frame.ts'

/** Creates a node in its initial state. */
export const createSlideshowNode = (
  id: string,
  role: string,
  notes: readonly string[] = [],
): SlideshowNode => ({
  id,
  role,
  state: 'up',
  term: null,
  slots: [],
  dropped: [],
  notes,
})

export const createSlideshowArrow = (
  from: string,
  to: string,
  label: string,
  outcome: SlideshowMessageArrow['outcome'] = 'delivered',
): SlideshowMessageArrow => ({ from, to, label, fields: [], outcome })

/** Formats the result of a read, to be appended to the text of the operation. */
const readText = (output: KvOutput): string =>
  'found' in output ? ` → ${output.found === null ? 'nothing' : output.found.value}` : ''

/**
 * Builds the pictures (frames) of a scenario one after another. Each picture shows the state changes, client
 * calls and answers since the previous one.
 */
export class SlideshowBuilder {
  readonly frames: SlideshowFrame[] = []
  readonly #nodes = new Map<string, SlideshowNode>()
  readonly #operations: SlideshowClientOperation[] = []

  constructor(nodes: readonly SlideshowNode[]) {
    for (const node of nodes) this.#nodes.set(node.id, node)
  }

  change(id: string, part: Partial<Omit<SlideshowNode, 'id'>>): void {
    const node = this.#nodes.get(id)
    if (node === undefined) throw new RangeError(`no ${id} on this stage`)
    this.#nodes.set(id, { ...node, ...part })
  }

  /** Records that a client calls an operation in the next frame. @returns the id to pass to `answer`. */
  call(client: string, text: string, input: KvInput): number {
    this.#operations.push({ client, text, input, output: null, from: this.frames.length, to: null })
    return this.#operations.length - 1
  }

  /** Records that an operation is answered in the next frame. */
  answer(id: number, output: KvOutput): void {
    const operation = this.#operations[id]
    if (operation === undefined) throw new RangeError(`no operation ${id} on this stage`)
    this.#operations[id] = {
      ...operation,
      text: `${operation.text}${readText(output)}`,
      output,
      to: this.frames.length,
    }
  }

  draw(caption: string, { arrows = [], tone = 'plain', cites = null }: SlideshowFrameOptions = {}): void {
    const nodes = [...this.#nodes.values()]
    this.frames.push({ caption, cites, nodes, arrows, tone, operations: [...this.#operations] })
  }
}
