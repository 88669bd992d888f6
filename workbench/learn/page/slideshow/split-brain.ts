/**
 * The slideshows of chapter 2, in which the link between a primary and its backup breaks. In the first
 * slideshow, the backup decides alone that the primary is dead. In the second, a manager decides, and the
 * primary acknowledges only writes that its backup has.
 */
import type { SlideshowFrame } from './frame.ts'
import {
  COMMON_MESSAGES,
  createSlideshowArrow,
  createSlideshowNode,
  SlideshowBuilder,
} from './slideshow-builder.ts'

const holding = (value: string) => ({ values: [{ value }] })
const serverLinks = ({ isCut }: { readonly isCut: boolean }) => [{ from: 'n1', to: 'n2', isCut }]

/** Draws the frames that both slideshows share, and then cuts the link. */
function drawFirstWriteAndCutLink({ hasManager }: { readonly hasManager: boolean }): SlideshowBuilder {
  const slideshow = new SlideshowBuilder([
    createSlideshowNode('Ann', 'client'),
    ...(hasManager
      ? [createSlideshowNode('manager', 'manager', { notes: ['1: primary n1, backup n2'] })]
      : []),
    createSlideshowNode('n1', 'primary'),
    createSlideshowNode('n2', 'backup'),
    createSlideshowNode('Bob', 'client'),
  ])
  slideshow.links = serverLinks({ isCut: false })
  slideshow.draw(
    'n1 is the primary, and sends every write to its backup n2. Ann can reach n1, and Bob can reach n2. x has no value yet.',
    { cites: 'CR §4' },
  )

  const firstPut = slideshow.call('Ann', 'put x = A', { f: 'put', key: 'x', value: 'A' })
  slideshow.draw('Ann writes.', {
    arrows: [
      createSlideshowArrow('Ann', 'n1', COMMON_MESSAGES.put('A')),
      createSlideshowArrow('n1', 'n2', COMMON_MESSAGES.copy('A')),
    ],
  })

  slideshow.change('n1', holding('A'))
  slideshow.change('n2', holding('A'))
  slideshow.answer(firstPut, {})
  slideshow.draw('n2 has the write, and confirms it. n1 answers Ann.', {
    arrows: [
      createSlideshowArrow('n2', 'n1', COMMON_MESSAGES.ok),
      createSlideshowArrow('n1', 'Ann', COMMON_MESSAGES.ok),
    ],
  })

  slideshow.links = serverLinks({ isCut: true })
  return slideshow
}

/** Each server decides alone, and assumes that the other one is dead because it is silent. */
export function splitBrainSlideshow(): readonly SlideshowFrame[] {
  const slideshow = drawFirstWriteAndCutLink({ hasManager: false })
  slideshow.draw(
    'The link between n1 and n2 breaks. Both are alive, but neither can tell a dead server from a broken link.',
    {
      arrows: [
        createSlideshowArrow('n1', 'n2', COMMON_MESSAGES.heartbeat, 'lost'),
        createSlideshowArrow('n2', 'n1', COMMON_MESSAGES.heartbeat, 'lost'),
      ],
      tone: 'bad',
    },
  )

  slideshow.change('n2', { role: 'primary' })
  slideshow.draw(
    'n2 receives nothing for a while, decides that n1 is dead, and becomes a primary. n1 decides that n2 is dead, and continues alone.',
    { tone: 'bad' },
  )

  const put = slideshow.call('Ann', 'put x = B', { f: 'put', key: 'x', value: 'B' })
  slideshow.change('n1', holding('B'))
  slideshow.draw('Ann writes to n1.', {
    arrows: [createSlideshowArrow('Ann', 'n1', COMMON_MESSAGES.put('B'))],
  })

  slideshow.answer(put, {})
  slideshow.draw('n1 answers at once, because it believes that it has no backup.', {
    arrows: [createSlideshowArrow('n1', 'Ann', COMMON_MESSAGES.ok)],
  })

  const get = slideshow.call('Bob', 'get x', { f: 'get', key: 'x' })
  slideshow.draw('Bob asks n2, which is a primary now.', {
    arrows: [createSlideshowArrow('Bob', 'n2', COMMON_MESSAGES.get)],
  })

  slideshow.answer(get, { found: { value: 'A' } })
  slideshow.draw(
    'Bob gets A, after Ann was told that B is written. Two primaries have different data. This is a split brain.',
    {
      arrows: [createSlideshowArrow('n2', 'Bob', COMMON_MESSAGES.got('A'))],
      tone: 'bad',
    },
  )
  return slideshow.frames
}

/** A third party, the manager, decides which server is the primary. */
export function managerPicksPrimarySlideshow(): readonly SlideshowFrame[] {
  const slideshow = drawFirstWriteAndCutLink({ hasManager: true })
  slideshow.draw('The link between n1 and n2 breaks. Both can still reach the manager.', {
    arrows: [
      createSlideshowArrow('n1', 'n2', COMMON_MESSAGES.heartbeat, 'lost'),
      createSlideshowArrow('n1', 'manager', { ...COMMON_MESSAGES.heartbeat, label: 'alive' }),
      createSlideshowArrow('n2', 'manager', { ...COMMON_MESSAGES.heartbeat, label: 'alive' }),
    ],
  })

  const put = slideshow.call('Ann', 'put x = B', { f: 'put', key: 'x', value: 'B' })
  slideshow.change('n1', { values: [{ value: 'A' }, { value: 'B', isDirty: true }] })
  slideshow.draw('Ann writes to n1. n1 may not answer before its backup has the write.', {
    arrows: [
      createSlideshowArrow('Ann', 'n1', COMMON_MESSAGES.put('B')),
      createSlideshowArrow('n1', 'n2', COMMON_MESSAGES.copy('B'), 'lost'),
    ],
  })

  const get = slideshow.call('Bob', 'get x', { f: 'get', key: 'x' })
  slideshow.draw('Bob asks n2. n2 is a backup, so it refuses, whatever it believes about n1.', {
    arrows: [
      createSlideshowArrow('Bob', 'n2', COMMON_MESSAGES.get),
      createSlideshowArrow('n2', 'Bob', { label: 'not the primary', tone: 'bad', sign: '✕' }, 'refused'),
    ],
  })

  slideshow.change('manager', { notes: ['1: primary n1, backup n2', '2: primary n1'] })
  slideshow.change('n2', { role: 'removed' })
  slideshow.draw('Both report the broken link. The manager decides: configuration 2 contains only n1.', {
    arrows: [
      createSlideshowArrow('n1', 'manager', COMMON_MESSAGES.control('n2 is silent')),
      createSlideshowArrow('manager', 'n1', COMMON_MESSAGES.control('2: n1')),
      createSlideshowArrow('manager', 'n2', COMMON_MESSAGES.control('2: n1')),
    ],
    cites: 'CR §3',
  })

  slideshow.change('n1', holding('B'))
  slideshow.answer(put, {})
  slideshow.draw('Now n1 may answer alone, because configuration 2 has no backup to wait for.', {
    arrows: [createSlideshowArrow('n1', 'Ann', COMMON_MESSAGES.ok)],
    tone: 'good',
  })

  slideshow.draw('Bob asks n1.', { arrows: [createSlideshowArrow('Bob', 'n1', COMMON_MESSAGES.get)] })

  slideshow.answer(get, { found: { value: 'B' } })
  slideshow.draw('He waited longer, and got the correct value.', {
    arrows: [createSlideshowArrow('n1', 'Bob', COMMON_MESSAGES.got('B'))],
    tone: 'good',
  })
  return slideshow.frames
}
