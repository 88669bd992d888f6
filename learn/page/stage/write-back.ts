/**
 * The quorum runs of chapter 14: three members run the real ABD core, with or without the write-back of a
 * read. Disk writes take no time, and no timer fires, so a lost message is not repeated during the run.
 */
import { MemoryStore } from '../../../chain/store/memory-store.ts'
import { asKey, asRequestId } from '../../../protocol/ids.ts'
import type { AbdMessage } from '../../../replication/abd/core/messages.ts'
import {
  type AbdEvent,
  type AbdOutbox,
  type AbdState,
  createAbdState,
} from '../../../replication/abd/core/state.ts'
import { step } from '../../../replication/abd/core/step.ts'
import type { TaggedRegister } from '../../../replication/leaderless/register.ts'
import { RegisterStore } from '../../../replication/leaderless/registers.ts'
import type { SlideshowFrame, SlideshowFrameOptions, SlideshowMessageArrow } from './frame.ts'
import { createSlideshowArrow, createSlideshowNode, SlideshowBuilder } from './scene-builder.ts'
import { checkSceneLinearizable } from './verdict.ts'

const NAMES = 'ABC'
const KEY = asKey('x')

const textOf = (value: Uint8Array | null | undefined) => (value ? new TextDecoder().decode(value) : 'nothing')
const tagged = ({ value, tag }: TaggedRegister) => `${textOf(value)}, tag ${tag.counter}`

function labelOf(message: AbdMessage): string {
  if (message.type === 'answer') return `tag ${message.registers[0]?.tag.counter}`
  if (message.type === 'store') return `store ${textOf(message.items[0]?.register.value)}`
  return message.type === 'query' ? 'your tag?' : 'stored'
}

class Quorum {
  readonly story = new SlideshowBuilder([
    createSlideshowNode('Ann', 'client'),
    ...[...NAMES].map((name) => createSlideshowNode(name, 'replica')),
    createSlideshowNode('Bob', 'client'),
  ])
  readonly #members: readonly AbdState[]
  /** The client of each request. The index is the id of the request, and of the story's operation. */
  readonly #clients: string[] = []
  #inFlight: { readonly from: number; readonly to: number; readonly message: AbdMessage }[] = []
  #arrows: SlideshowMessageArrow[] = []

  constructor(writesBack: boolean) {
    const options = { memberCount: NAMES.length, incarnation: 1, isFounder: true, writesBack }
    this.#members = [...NAMES].map((_, self) =>
      createAbdState({ ...options, self, registers: new RegisterStore(new MemoryStore()) }),
    )
  }

  /** A client asks a member to write the value, or to read if there is none. */
  ask(client: string, name: string, value?: string): void {
    const text = value === undefined ? 'get x' : `put x = ${value}`
    const request = asRequestId(
      this.story.call(
        client,
        text,
        value === undefined ? { f: 'get', key: KEY } : { f: 'put', key: KEY, value },
      ),
    )
    this.#clients.push(client)
    this.#arrows.push(createSlideshowArrow(client, name, text))
    this.#step(
      NAMES.indexOf(name),
      value === undefined
        ? { type: 'read', request, key: KEY }
        : { type: 'write', request, key: KEY, value: new TextEncoder().encode(value) },
    )
  }

  /** Delivers or loses the messages in flight, and then those that they cause, `waves` times in all. */
  deliver(waves: number, outcome: SlideshowMessageArrow['outcome'] = 'delivered'): void {
    for (let wave = 0; wave < waves; wave++)
      for (const { from, to, message } of this.#inFlight.splice(0)) {
        // Round 0 is a probe, which only measures the link.
        if (message.stamp.round > 0)
          this.#arrows.push(
            createSlideshowArrow(NAMES.charAt(from), NAMES.charAt(to), labelOf(message), outcome),
          )
        if (outcome === 'delivered') this.#step(to, { type: 'message', from, message })
      }
  }

  draw(caption: string, drawn: SlideshowFrameOptions = {}): void {
    for (const { self, registers } of this.#members)
      this.story.change(NAMES.charAt(self), { notes: [`x = ${tagged(registers.synced(KEY))}`] })
    this.story.draw(caption, { ...drawn, arrows: this.#arrows.splice(0) })
  }

  #step(from: number, event: AbdEvent): void {
    const abd = this.#members[from]
    if (abd === undefined) throw new RangeError(`no member ${from} on this stage`)
    const out: AbdOutbox = {
      send: (to, message) => this.#inFlight.push({ from, to, message }),
      reply: (request, result) => {
        const value = result.type === 'values' ? textOf(result.values[0]?.value) : null
        this.story.answer(request, value === null ? {} : { found: { value } })
        this.#arrows.push(
          createSlideshowArrow(NAMES.charAt(from), this.#clients[request] ?? '', value ?? 'ok'),
        )
      },
      queuedBytes: () => 0,
    }
    step(abd, event, out)
    step(abd, { type: 'flush' }, out)
    for (const { number } of abd.registers.takeRecords()) abd.registers.onDurable(number)
    step(abd, { type: 'durable' }, out)
  }
}

/** A write reaches only A. Bob reads from A and B, and then from B and C. */
export function quorumReadWriteBackScene({
  writesBack,
}: {
  readonly writesBack: boolean
}): readonly SlideshowFrame[] {
  const quorum = new Quorum(writesBack)
  quorum.ask('Ann', 'A', 'old')
  quorum.deliver(2)
  quorum.draw(
    'Three replicas have no leader, and any two are a quorum. Ann writes at A. The value gets a tag: a number above the highest one that A and B have.',
  )
  quorum.deliver(2)
  quorum.draw('A sends the value to the others, and answers Ann as soon as a quorum has stored it.')
  quorum.ask('Ann', 'A', 'new')
  quorum.deliver(2)
  quorum.deliver(1, 'lost')
  quorum.draw(
    'Ann writes again, but both copies are lost on the way. Only A has the new value, and Ann waits.',
  )
  quorum.ask('Bob', 'A')
  quorum.deliver(1)
  quorum.draw('Bob reads at A. A read asks a quorum, here A and B, and takes the value with the highest tag.')
  quorum.deliver(writesBack ? 3 : 1)
  quorum.draw(
    writesBack
      ? 'The tags differ, so A first writes the new value back to the others. It answers Bob only when a quorum has stored it.'
      : 'A has the higher tag, and gives Bob the new value at once. But still no other replica has it.',
  )
  quorum.ask('Bob', 'B')
  quorum.deliver(1)
  quorum.draw('Bob reads again, now at B. This time the quorum is B and C, without A.')
  quorum.deliver(1)
  quorum.draw(
    writesBack
      ? 'B and C have the new value, so Bob gets it again. After the write-back, every quorum would find it.'
      : 'B and C agree on the old value, so Bob gets it, after he has seen the new one. This read is stale.',
  )
  const isLinearizable = checkSceneLinearizable(quorum.story.frames)?.conclusion === 'linearizable'
  quorum.draw(
    isLinearizable
      ? 'The checker says: linearizable. The open write of Ann can take effect before both reads.'
      : 'The checker says: not linearizable. The open write of Ann would have to come before the first read, but after the second.',
    { tone: isLinearizable ? 'good' : 'bad', cites: 'Attiya, Bar-Noy and Dolev, 1995' },
  )
  return quorum.story.frames
}
