/**
 * The quorum runs of chapter 14: three members run the real ABD core, with or without the write-back of a
 * read. Disk writes take no time, and no timer fires, so a lost message is not repeated during the run.
 */
import { MemoryStore } from '../../../../chain/store/memory-store.ts'
import { asKey, asRequestId } from '../../../../protocol/ids.ts'
import type { AbdMessage } from '../../../protocols/abd/core/messages.ts'
import {
  type AbdEvent,
  type AbdOutbox,
  type AbdState,
  createAbdState,
} from '../../../protocols/abd/core/state.ts'
import { step } from '../../../protocols/abd/core/step.ts'
import { RegisterStore } from '../../../protocols/leaderless/register-store.ts'
import { describeAbdMessage } from '../board/abd-descriptions.ts'
import type { SlideshowFrame, SlideshowFrameOptions, SlideshowMessageArrow } from './frame.ts'
import {
  COMMON_MESSAGES,
  createSlideshowArrow,
  createSlideshowNode,
  SlideshowBuilder,
} from './slideshow-builder.ts'
import { checkSlideshowLinearizable } from './verdict.ts'

const NAMES = ['n1', 'n2', 'n3']
const nameOf = (member: number) => NAMES[member] ?? ''
const KEY = asKey('x')

const textOf = (value: Uint8Array | null | undefined) => (value ? new TextDecoder().decode(value) : 'nothing')

class ScriptedAbdCluster {
  readonly slideshow = new SlideshowBuilder([
    createSlideshowNode('Ann', 'client'),
    ...NAMES.map((name) => createSlideshowNode(name, 'replica')),
    createSlideshowNode('Bob', 'client'),
  ])
  readonly #members: readonly AbdState[]
  /** The client of each request. The index is the id of the request, and of the slideshow's operation. */
  readonly #clients: string[] = []
  #inFlight: { readonly from: number; readonly to: number; readonly message: AbdMessage }[] = []
  #arrows: SlideshowMessageArrow[] = []

  constructor(writesBack: boolean) {
    const options = { memberCount: NAMES.length, incarnation: 1, isFounder: true, writesBack }
    this.#members = NAMES.map((_, self) =>
      createAbdState({ ...options, self, registers: new RegisterStore(new MemoryStore()) }),
    )
  }

  write(client: string, memberName: string, value: string): void {
    const request = asRequestId(
      this.slideshow.call(client, `put x = ${value}`, { f: 'put', key: KEY, value }),
    )
    this.#clients.push(client)
    this.#arrows.push(createSlideshowArrow(client, memberName, COMMON_MESSAGES.put(value)))
    this.#step(NAMES.indexOf(memberName), {
      type: 'write',
      request,
      key: KEY,
      value: new TextEncoder().encode(value),
    })
  }

  read(client: string, memberName: string): void {
    const request = asRequestId(this.slideshow.call(client, 'get x', { f: 'get', key: KEY }))
    this.#clients.push(client)
    this.#arrows.push(createSlideshowArrow(client, memberName, COMMON_MESSAGES.get))
    this.#step(NAMES.indexOf(memberName), { type: 'read', request, key: KEY })
  }

  /** Delivers or loses the messages in flight, and then those that they cause, `waves` times in all. */
  deliver(waves: number, outcome: SlideshowMessageArrow['outcome'] = 'delivered'): void {
    for (let wave = 0; wave < waves; wave++)
      for (const { from, to, message } of this.#inFlight.splice(0)) {
        // Round 0 is a probe, which only measures the link.
        if (message.header.round > 0)
          this.#arrows.push(
            createSlideshowArrow(nameOf(from), nameOf(to), describeAbdMessage(message), outcome),
          )
        if (outcome === 'delivered') this.#step(to, { type: 'message', from, message })
      }
  }

  draw(caption: string, options: SlideshowFrameOptions = {}): void {
    for (const { self, registers } of this.#members) {
      const { value, tag } = registers.synced(KEY)
      this.slideshow.change(nameOf(self), {
        values: [{ value: value && textOf(value), note: `tag ${tag.counter}` }],
      })
    }
    this.slideshow.draw(caption, { ...options, arrows: this.#arrows.splice(0) })
  }

  /** Runs one event at a member as a whole iteration, in which its disk syncs at once. */
  #step(member: number, event: AbdEvent): void {
    const abd = this.#members[member]
    if (abd === undefined) throw new RangeError(`no member ${member} in this slideshow`)
    const out: AbdOutbox = {
      send: (to, message) => this.#inFlight.push({ from: member, to, message }),
      reply: (request, result) => {
        const value = result.type === 'values' ? textOf(result.values[0]?.value) : null
        this.slideshow.answer(request, value === null ? {} : { found: { value } })
        this.#arrows.push(
          createSlideshowArrow(
            nameOf(member),
            this.#clients[request] ?? '',
            value === null ? COMMON_MESSAGES.ok : COMMON_MESSAGES.got(value),
          ),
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

/** A write reaches only n1. Bob reads from n1 and n2, and then from n2 and n3. */
export function writeBackSlideshow({
  writesBack,
}: {
  readonly writesBack: boolean
}): readonly SlideshowFrame[] {
  const cluster = new ScriptedAbdCluster(writesBack)

  cluster.write('Ann', 'n1', 'A')
  cluster.deliver(2)
  cluster.draw(
    'Three replicas have no leader, and any two are a quorum. Ann writes A at n1. The value gets a tag: a number above the highest one that n1 and n2 have.',
  )
  cluster.deliver(2)
  cluster.draw('n1 sends the value to the others, and answers Ann as soon as a quorum has stored it.')

  cluster.write('Ann', 'n1', 'B')
  cluster.deliver(2)
  cluster.deliver(1, 'lost')
  cluster.draw('Ann writes B, but both copies are lost on the way. Only n1 has B, and Ann waits.')

  cluster.read('Bob', 'n1')
  cluster.deliver(1)
  cluster.draw(
    'Bob reads at n1. A read asks a quorum, here n1 and n2, and takes the value with the highest tag.',
  )
  cluster.deliver(writesBack ? 3 : 1)
  cluster.draw(
    writesBack
      ? 'The tags differ, so n1 first writes B back to the others. It answers Bob only when a quorum has stored it.'
      : 'n1 has the higher tag, and gives Bob B at once. But still no other replica has it.',
  )

  cluster.read('Bob', 'n2')
  cluster.deliver(1)
  cluster.draw('Bob reads again, now at n2. This time the quorum is n2 and n3, without n1.')
  cluster.deliver(1)
  cluster.draw(
    writesBack
      ? 'n2 and n3 have B, so Bob gets it again. After the write-back, every quorum would find it.'
      : 'n2 and n3 agree on A, so Bob gets it, after he has seen B. This read is stale.',
  )
  const isLinearizable = checkSlideshowLinearizable(cluster.slideshow.frames)?.conclusion === 'linearizable'
  cluster.draw(
    isLinearizable
      ? 'The checker says: linearizable. The open write of Ann can take effect before both reads.'
      : 'The checker says: not linearizable. The open write of Ann would have to come before the first read, but after the second.',
    { tone: isLinearizable ? 'good' : 'bad', cites: 'Attiya, Bar-Noy and Dolev, 1995' },
  )
  return cluster.slideshow.frames
}
