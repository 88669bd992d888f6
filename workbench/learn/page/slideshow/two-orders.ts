/** The slideshow of chapter 3 in which clients write directly to two copies. */
import type { SlideshowFrame } from './frame.ts'
import {
  COMMON_MESSAGES,
  createSlideshowArrow,
  createSlideshowNode,
  SlideshowBuilder,
} from './slideshow-builder.ts'

const COPIES = ['n1', 'n2'] as const
type Copy = (typeof COPIES)[number]

/**
 * The order in which each copy receives the writes. The network does not order messages from different
 * senders.
 */
const ARRIVALS: readonly { readonly copy: Copy; readonly from: string; readonly value: string }[] = [
  { copy: 'n1', from: 'Ann', value: 'A' },
  { copy: 'n2', from: 'Bob', value: 'B' },
  { copy: 'n1', from: 'Bob', value: 'B' },
  { copy: 'n2', from: 'Ann', value: 'A' },
]

export function twoOrdersSlideshow(): readonly SlideshowFrame[] {
  const valueAt: Record<Copy, string> = { n1: '', n2: '' }
  const slideshow = new SlideshowBuilder([
    createSlideshowNode('Ann', 'client'),
    ...COPIES.map((copy) => createSlideshowNode(copy, 'copy')),
    createSlideshowNode('Bob', 'client'),
  ])
  slideshow.draw('There are two copies of x. Clients write to both, and wait for both answers.')
  const puts = {
    Ann: slideshow.call('Ann', 'put x = A', { f: 'put', key: 'x', value: 'A' }),
    Bob: slideshow.call('Bob', 'put x = B', { f: 'put', key: 'x', value: 'B' }),
  }
  slideshow.draw('Ann writes A, and Bob writes B, at the same time.')
  for (const { copy, from, value } of ARRIVALS) {
    valueAt[copy] = value
    slideshow.change(copy, { values: [{ value }] })
    slideshow.draw(`${copy} gets ${value} from ${from}.`, {
      arrows: [createSlideshowArrow(from, copy, COMMON_MESSAGES.copy(value))],
    })
  }
  slideshow.answer(puts.Ann, {})
  slideshow.answer(puts.Bob, {})
  slideshow.draw(
    `Both writes are answered with ok. n1 has ${valueAt.n1}, and n2 has ${valueAt.n2}: each copy keeps the write that arrived last.`,
    { tone: 'bad' },
  )
  for (const [client, copy] of [
    ['Ann', 'n1'],
    ['Ann', 'n2'],
    ['Bob', 'n2'],
    ['Bob', 'n1'],
  ] as const) {
    const get = slideshow.call(client, `get x at ${copy}`, { f: 'get', key: 'x' })
    slideshow.draw(`${client} reads at ${copy}.`, {
      arrows: [createSlideshowArrow(client, copy, COMMON_MESSAGES.get)],
    })
    slideshow.answer(get, { found: { value: valueAt[copy] } })
    slideshow.draw(`${client} gets ${valueAt[copy]}.`, {
      arrows: [createSlideshowArrow(copy, client, COMMON_MESSAGES.got(valueAt[copy]))],
    })
  }
  slideshow.draw(
    'Ann sees B and then A. Bob sees A and then B. No server has failed, but the copies stay different for ever.',
    { tone: 'bad' },
  )
  return slideshow.frames
}
