/**
 * The scenes of chapter 2, in which the link between a primary and its backup breaks. In the first scene, the
 * backup decides alone that the primary is dead. In the second, a manager decides, and the primary
 * acknowledges only writes that its backup has.
 */
import type { SlideshowFrame } from './frame.ts'
import { createSlideshowArrow, createSlideshowNode, SAYS, SlideshowBuilder } from './scene-builder.ts'

const holding = (value: string) => ({ values: [{ value }] })
const link = (isCut: boolean) => [{ from: 'n1', to: 'n2', isCut }]

function begin(third: boolean): SlideshowBuilder {
  const story = new SlideshowBuilder([
    createSlideshowNode('Ann', 'client'),
    ...(third ? [createSlideshowNode('manager', 'manager', { notes: ['1: primary n1, backup n2'] })] : []),
    createSlideshowNode('n1', 'primary'),
    createSlideshowNode('n2', 'backup'),
    createSlideshowNode('Bob', 'client'),
  ])
  story.links = link(false)
  story.draw(
    'n1 is the primary, and sends every write to its backup n2. Ann can reach n1, and Bob can reach n2. x has no value yet.',
    {
      cites: 'CR §4',
    },
  )
  const first = story.call('Ann', 'put x = A', { f: 'put', key: 'x', value: 'A' })
  story.draw('Ann writes.', {
    arrows: [
      createSlideshowArrow('Ann', 'n1', SAYS.put('A')),
      createSlideshowArrow('n1', 'n2', SAYS.copy('A')),
    ],
  })
  story.change('n1', holding('A'))
  story.change('n2', holding('A'))
  story.answer(first, {})
  story.draw('n2 has the write, and confirms it. n1 answers Ann.', {
    arrows: [createSlideshowArrow('n2', 'n1', SAYS.ok), createSlideshowArrow('n1', 'Ann', SAYS.ok)],
  })
  story.links = link(true)
  return story
}

/** Each server decides alone, and assumes that the other one is dead because it is silent. */
export function splitBrainScene(): readonly SlideshowFrame[] {
  const story = begin(false)
  story.draw(
    'The link between n1 and n2 breaks. Both are alive, but neither can tell a dead server from a broken link.',
    {
      arrows: [
        createSlideshowArrow('n1', 'n2', SAYS.heartbeat, 'lost'),
        createSlideshowArrow('n2', 'n1', SAYS.heartbeat, 'lost'),
      ],
      tone: 'bad',
    },
  )
  story.change('n2', { role: 'primary' })
  story.draw(
    'n2 receives nothing for a while, decides that n1 is dead, and becomes a primary. n1 decides that n2 is dead, and continues alone.',
    {
      tone: 'bad',
    },
  )
  const put = story.call('Ann', 'put x = B', { f: 'put', key: 'x', value: 'B' })
  story.change('n1', holding('B'))
  story.draw('Ann writes to n1.', { arrows: [createSlideshowArrow('Ann', 'n1', SAYS.put('B'))] })
  story.answer(put, {})
  story.draw('n1 answers at once, because it believes that it has no backup.', {
    arrows: [createSlideshowArrow('n1', 'Ann', SAYS.ok)],
  })
  const get = story.call('Bob', 'get x', { f: 'get', key: 'x' })
  story.draw('Bob asks n2, which is a primary now.', {
    arrows: [createSlideshowArrow('Bob', 'n2', SAYS.get)],
  })
  story.answer(get, { found: { value: 'A' } })
  story.draw(
    'Bob gets A, after Ann was told that B is written. Two primaries have different data. This is a split brain.',
    {
      arrows: [createSlideshowArrow('n2', 'Bob', SAYS.got('A'))],
      tone: 'bad',
    },
  )
  return story.frames
}

/** A third party, the manager, decides which server is the primary. */
export function managerPicksPrimaryScene(): readonly SlideshowFrame[] {
  const story = begin(true)
  story.draw('The link between n1 and n2 breaks. Both can still reach the manager.', {
    arrows: [
      createSlideshowArrow('n1', 'n2', SAYS.heartbeat, 'lost'),
      createSlideshowArrow('n1', 'manager', { ...SAYS.heartbeat, label: 'alive' }),
      createSlideshowArrow('n2', 'manager', { ...SAYS.heartbeat, label: 'alive' }),
    ],
  })
  const put = story.call('Ann', 'put x = B', { f: 'put', key: 'x', value: 'B' })
  story.change('n1', { values: [{ value: 'A' }, { value: 'B', isDirty: true }] })
  story.draw('Ann writes to n1. n1 may not answer before its backup has the write.', {
    arrows: [
      createSlideshowArrow('Ann', 'n1', SAYS.put('B')),
      createSlideshowArrow('n1', 'n2', SAYS.copy('B'), 'lost'),
    ],
  })
  const get = story.call('Bob', 'get x', { f: 'get', key: 'x' })
  story.draw('Bob asks n2. n2 is a backup, so it refuses, whatever it believes about n1.', {
    arrows: [
      createSlideshowArrow('Bob', 'n2', SAYS.get),
      createSlideshowArrow('n2', 'Bob', { label: 'I am no primary', tone: 'bad', sign: '✕' }, 'refused'),
    ],
  })
  story.change('manager', { notes: ['1: primary n1, backup n2', '2: primary n1'] })
  story.change('n2', { role: 'removed' })
  story.draw('Both report the broken link. The manager decides: configuration 2 contains only n1.', {
    arrows: [
      createSlideshowArrow('n1', 'manager', SAYS.other('n2 is silent')),
      createSlideshowArrow('manager', 'n1', SAYS.other('2: n1')),
      createSlideshowArrow('manager', 'n2', SAYS.other('2: n1')),
    ],
    cites: 'CR §3',
  })
  story.change('n1', holding('B'))
  story.answer(put, {})
  story.draw('Now n1 may answer alone, because configuration 2 has no backup to wait for.', {
    arrows: [createSlideshowArrow('n1', 'Ann', SAYS.ok)],
    tone: 'good',
  })
  story.draw('Bob asks n1.', { arrows: [createSlideshowArrow('Bob', 'n1', SAYS.get)] })
  story.answer(get, { found: { value: 'B' } })
  story.draw('He waited longer, and got the correct value.', {
    arrows: [createSlideshowArrow('n1', 'Bob', SAYS.got('B'))],
    tone: 'good',
  })
  return story.frames
}
