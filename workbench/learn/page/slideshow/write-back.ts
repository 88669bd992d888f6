/**
 * The quorum slideshows of chapter 14. Three members run the real ABD core, with or without the write-back of
 * a read. Disk writes take no time. No timer fires, so a lost message is never sent again.
 */
import { MemoryStore } from '../../../../chain/store/memory-store.ts'
import { asKey, asRequestId } from '../../../../protocol/ids.ts'
import type { AbdMessage } from '../../../protocols/abd/core/messages.ts'
import { PROBE_ROUND } from '../../../protocols/abd/core/rounds.ts'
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

const MEMBER_NAMES = ['n1', 'n2', 'n3']
/** Returns the name of a member, which the ABD core knows only by its index. */
const nameOf = (member: number) => MEMBER_NAMES[member] ?? ''
const KEY = asKey('x')

const textOf = (value: Uint8Array | null | undefined) => (value ? new TextDecoder().decode(value) : 'nothing')

/** An ABD cluster whose messages move only when the script delivers them. It records a slideshow. */
class ScriptedAbdCluster {
  readonly slideshow = new SlideshowBuilder([
    createSlideshowNode('Ann', 'client'),
    ...MEMBER_NAMES.map((name) => createSlideshowNode(name, 'replica')),
    createSlideshowNode('Bob', 'client'),
  ])
  readonly #members: readonly AbdState[]
  /** The client of each request. The index is the id of the request, and of the slideshow's operation. */
  readonly #clients: string[] = []
  readonly #inFlight: { readonly from: number; readonly to: number; readonly message: AbdMessage }[] = []
  /** The arrows of the next frame. */
  readonly #arrows: SlideshowMessageArrow[] = []

  constructor({ writesBack }: { readonly writesBack: boolean }) {
    const options = { memberCount: MEMBER_NAMES.length, incarnation: 1, isFounder: true, writesBack }
    this.#members = MEMBER_NAMES.map((_, self) =>
      createAbdState({ ...options, self, registers: new RegisterStore(new MemoryStore()) }),
    )
  }

  write(client: string, memberName: string, value: string): void {
    const request = asRequestId(
      this.slideshow.call(client, `put x = ${value}`, { f: 'put', key: KEY, value }),
    )
    this.#clients.push(client)
    this.#arrows.push(createSlideshowArrow(client, memberName, COMMON_MESSAGES.put(value)))
    this.#step(MEMBER_NAMES.indexOf(memberName), {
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
    this.#step(MEMBER_NAMES.indexOf(memberName), { type: 'read', request, key: KEY })
  }

  /** Delivers or loses the messages that are in flight now. The messages that they cause stay in flight. */
  transmit(outcome: 'delivered' | 'lost' = 'delivered'): void {
    for (const { from, to, message } of this.#inFlight.splice(0)) {
      // A probe only measures the link, so it is not drawn.
      if (message.header.round !== PROBE_ROUND)
        this.#arrows.push(
          createSlideshowArrow(nameOf(from), nameOf(to), describeAbdMessage(message), outcome),
        )
      if (outcome === 'delivered') this.#step(to, { type: 'message', from, message })
    }
  }

  /** Delivers the requests that are in flight, and then their replies. */
  roundTrip(): void {
    this.transmit()
    this.transmit()
  }

  /** Adds a frame that shows each member's value, and the messages since the previous frame. */
  draw(caption: string, options: SlideshowFrameOptions = {}): void {
    for (const { self, registers } of this.#members) {
      const { value, tag } = registers.synced(KEY)
      this.slideshow.change(nameOf(self), {
        values: [{ value: value && textOf(value), note: `tag ${tag.counter}` }],
      })
    }
    this.slideshow.draw(caption, { ...options, arrows: this.#arrows.splice(0) })
  }

  /** Lets a member handle one event, send its messages, and sync its disk at once. */
  #step(member: number, event: AbdEvent): void {
    const abd = this.#members[member]
    if (abd === undefined) throw new RangeError(`no member ${member} in this slideshow`)
    const out: AbdOutbox = {
      send: (to, message) => this.#inFlight.push({ from: member, to, message }),
      reply: (request, result) => {
        // The value is null for a write. No request of this slideshow fails.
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

/**
 * Returns the frames in which Ann's write of B reaches only n1. Bob then reads from the quorum of n1 and n2,
 * and after that from the quorum of n2 and n3. Without the write-back, his second read is stale.
 */
export function writeBackSlideshow({
  writesBack,
}: {
  readonly writesBack: boolean
}): readonly SlideshowFrame[] {
  const cluster = new ScriptedAbdCluster({ writesBack })

  cluster.write('Ann', 'n1', 'A')
  cluster.roundTrip()
  cluster.draw(
    'Three replicas have no leader, and any two are a quorum. Ann writes A at n1. The value gets a tag: a number above the highest one that n1 and n2 have.',
  )
  cluster.roundTrip()
  cluster.draw('n1 sends the value to the others, and answers Ann as soon as a quorum has stored it.')

  cluster.write('Ann', 'n1', 'B')
  cluster.roundTrip()
  cluster.transmit('lost')
  cluster.draw('Ann writes B, but both copies are lost on the way. Only n1 has B, and Ann waits.')

  cluster.read('Bob', 'n1')
  cluster.transmit()
  cluster.draw(
    'Bob reads at n1. A read asks a quorum, here n1 and n2, and takes the value with the highest tag.',
  )
  cluster.transmit()
  if (writesBack) cluster.roundTrip()
  cluster.draw(
    writesBack
      ? 'The tags differ, so n1 first writes B back to the others. It answers Bob only when a quorum has stored it.'
      : 'n1 has the higher tag, and gives Bob B at once. But still no other replica has it.',
  )

  cluster.read('Bob', 'n2')
  cluster.transmit()
  cluster.draw('Bob reads again, now at n2. This time the quorum is n2 and n3, without n1.')
  cluster.transmit()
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
