/**
 * The scenes of chapter 2, in which the link between a primary and its backup breaks. In the first scene, the
 * backup decides alone that the primary is dead. In the second, a manager decides, and the primary
 * acknowledges only writes that its backup has.
 */
import type { StageFrame } from './frame.ts'
import { arrow, plainNode, Story } from './story.ts'

const note = (x: string) => [`x = ${x}`]

function begin(third: boolean): Story {
  const story = new Story([
    plainNode('Ann', 'client'),
    ...(third ? [plainNode('manager', 'manager', ['1: primary A, backup B'])] : []),
    plainNode('A', 'primary', note('0')),
    plainNode('B', 'backup', note('0')),
    plainNode('Bob', 'client'),
  ])
  story.draw(
    'A is the primary, and sends every write to its backup B. Ann can reach A, and Bob can reach B. x is 0.',
    {
      cites: 'CR §4',
    },
  )
  const first = story.call('Ann', 'put x = 1', { f: 'put', key: 'x', value: '1' })
  story.draw('Ann writes.', { arrows: [arrow('Ann', 'A', 'put x = 1'), arrow('A', 'B', 'x = 1')] })
  story.change('A', { notes: note('1') })
  story.change('B', { notes: note('1') })
  story.answer(first, {})
  story.draw('B has the write, and confirms it. A answers Ann.', {
    arrows: [arrow('B', 'A', 'ok'), arrow('A', 'Ann', 'ok')],
  })
  return story
}

/** Each server decides alone, and assumes that the other one is dead because it is silent. */
export function splitBrain(): readonly StageFrame[] {
  const story = begin(false)
  story.draw(
    'The link between A and B breaks. Both are alive, but neither can tell a dead server from a broken link.',
    {
      arrows: [arrow('A', 'B', 'heartbeat', 'lost'), arrow('B', 'A', 'heartbeat', 'lost')],
      tone: 'bad',
    },
  )
  story.change('B', { role: 'primary' })
  story.draw(
    'B receives nothing for a while, decides that A is dead, and becomes a primary. A decides that B is dead, and continues alone.',
    {
      tone: 'bad',
    },
  )
  const put = story.call('Ann', 'put x = 2', { f: 'put', key: 'x', value: '2' })
  story.change('A', { notes: note('2') })
  story.draw('Ann writes to A.', { arrows: [arrow('Ann', 'A', 'put x = 2')] })
  story.answer(put, {})
  story.draw('A answers at once, because it believes that it has no backup.', {
    arrows: [arrow('A', 'Ann', 'ok')],
  })
  const get = story.call('Bob', 'get x', { f: 'get', key: 'x' })
  story.draw('Bob asks B, which is a primary now.', { arrows: [arrow('Bob', 'B', 'get x')] })
  story.answer(get, { found: { value: '1' } })
  story.draw(
    'Bob gets 1, after Ann was told that 2 is written. Two primaries have different data. This is a split brain.',
    {
      arrows: [arrow('B', 'Bob', 'x = 1')],
      tone: 'bad',
    },
  )
  return story.frames
}

/** A third party, the manager, decides which server is the primary. */
export function managerDecides(): readonly StageFrame[] {
  const story = begin(true)
  story.draw('The link between A and B breaks. Both can still reach the manager.', {
    arrows: [
      arrow('A', 'B', 'heartbeat', 'lost'),
      arrow('A', 'manager', 'alive'),
      arrow('B', 'manager', 'alive'),
    ],
  })
  const put = story.call('Ann', 'put x = 2', { f: 'put', key: 'x', value: '2' })
  story.change('A', { notes: ['x = 1', 'waits for B: x = 2'] })
  story.draw('Ann writes to A. A may not answer before its backup has the write.', {
    arrows: [arrow('Ann', 'A', 'put x = 2'), arrow('A', 'B', 'x = 2', 'lost')],
  })
  const get = story.call('Bob', 'get x', { f: 'get', key: 'x' })
  story.draw('Bob asks B. B is a backup, so it refuses, whatever it believes about A.', {
    arrows: [arrow('Bob', 'B', 'get x', 'refused')],
  })
  story.change('manager', { notes: ['1: primary A, backup B', '2: primary A'] })
  story.change('B', { role: 'removed' })
  story.draw('Both report the broken link. The manager decides: configuration 2 contains only A.', {
    arrows: [
      arrow('A', 'manager', 'B is silent'),
      arrow('manager', 'A', '2: A'),
      arrow('manager', 'B', '2: A'),
    ],
    cites: 'CR §3',
  })
  story.change('A', { notes: note('2') })
  story.answer(put, {})
  story.draw('Now A may answer alone, because configuration 2 has no backup to wait for.', {
    arrows: [arrow('A', 'Ann', 'ok')],
    tone: 'good',
  })
  story.draw('Bob asks A.', { arrows: [arrow('Bob', 'A', 'get x')] })
  story.answer(get, { found: { value: '2' } })
  story.draw('He waited longer, and got the correct value.', {
    arrows: [arrow('A', 'Bob', 'x = 2')],
    tone: 'good',
  })
  return story.frames
}
