/**
 * Tests the ZooKeeper slideshows. Z1 and Z2 are coordinators; the others are clients.
 */
import { expect, test } from 'vitest'
import { ZOOKEEPER_CHAPTER } from '../../../../../workbench/learn/page/chapters/13-zookeeper.ts'
import type { SlideshowFrame, SlideshowNode } from '../../../../../workbench/learn/page/slideshow/frame.ts'
import {
  masterAndWorkersSlideshow,
  testAndSetSlideshow,
} from '../../../../../workbench/learn/page/znode-slideshow/applications.ts'
import { znodeCounterSlideshow } from '../../../../../workbench/learn/page/znode-slideshow/counter.ts'
import {
  crashedLockHolderSlideshow,
  lockWithHerdEffectSlideshow,
} from '../../../../../workbench/learn/page/znode-slideshow/locks.ts'
import {
  ScriptedEnsemble,
  ZK_REQUESTS,
} from '../../../../../workbench/learn/page/znode-slideshow/scripted-ensemble.ts'
import { watchAfterReconnectSlideshow } from '../../../../../workbench/learn/page/znode-slideshow/watch-after-reconnect.ts'

/** Lists, for each frame, the messages that one node receives. */
const received = (frames: readonly SlideshowFrame[], id: string) =>
  frames.map(({ arrows }) => arrows.flatMap(({ to, label }) => (to === id ? [label] : [])))

const factsOf = ({ notes, znodes = [] }: SlideshowNode) => [
  ...notes,
  ...znodes.flatMap(({ path, value, watchers, owner }) => [
    `${path} = ${value}`,
    `${owner} owns ${path}`,
    ...watchers.map((name) => `${name} watches ${path}`),
  ]),
]

/** Lists, for each frame, the nodes that show this fact, separated by spaces. */
const nodesShowing = (frames: readonly SlideshowFrame[], fact: string) =>
  frames.map(({ nodes }) =>
    nodes.flatMap((node) => (factsOf(node).includes(fact) ? [node.id] : [])).join(' '),
  )

test.each(ZOOKEEPER_CHAPTER.scenarios)('$id has five to eight frames', (scenario) => {
  const frameCount = scenario.kind === 'slideshow' ? scenario.frames().length : 0
  expect(frameCount).toBeGreaterThanOrEqual(5)
  expect(frameCount).toBeLessThanOrEqual(8)
})

test('if two writes expect the same version, the second is refused, and its retry succeeds', () => {
  const frames = znodeCounterSlideshow()
  expect(received(frames, 'Ann')).toEqual([[], ['10, version 0'], ['version 1'], [], [], []])
  expect(received(frames, 'Bob')).toEqual([
    [],
    ['10, version 0'],
    [],
    ['BadVersion'],
    ['11, version 1'],
    ['version 2'],
  ])
  expect(received(frames, 'Z1')[2]).toEqual(['set /n = 11 if version 0'])
  expect(received(frames, 'Z2')[3]).toEqual(['set /n = 11 if version 0'])
  expect(nodesShowing(frames, '/n = 11')).toEqual(['', '', 'Z1 Z2', 'Z1 Z2', 'Z1 Z2', ''])
  expect(nodesShowing(frames, '/n = 12').at(-1)).toBe('Z1 Z2')
})

test('a watch is lost with its connection, and reports the missed change when it is set again', () => {
  const frames = watchAfterReconnectSlideshow()
  expect(nodesShowing(frames, 'Bob watches /x')).toEqual(['Z2', '', '', '', '', 'Z1'])
  expect(nodesShowing(frames, '/x = B').indexOf('Z1 Z2')).toBe(2)
  expect(received(frames, 'Bob')).toEqual([['A'], [], [], [], ['watch: /x changed', 'ok'], ['B']])
})

test('with the herd effect, all waiting clients wake up, and one of them gets the lock', () => {
  const { frames } = lockWithHerdEffectSlideshow()
  expect(nodesShowing(frames, 'has the lock')).toEqual(['Ann', 'Ann', '', 'Bob', '', 'Cy', 'Dan', 'Dan'])
  expect(nodesShowing(frames, 'wakes up')).toEqual(['', '', 'Bob Cy Dan', '', 'Cy Dan', '', '', ''])
  // Each client that fails to get the lock sets a watch: first three clients, then two, then one.
  expect(
    received(frames, 'Z1')
      .flat()
      .filter((label) => label === 'exists /lock, watch'),
  ).toHaveLength(3 + 2 + 1)
})

test('the lock of a dead holder ends with its session, and its half-done work stays', () => {
  const frames = crashedLockHolderSlideshow()
  expect(nodesShowing(frames, 'Ann owns /lock')).toEqual(['Z1', 'Z1', 'Z1', '', ''])
  expect(received(frames, 'Bob').slice(3)).toEqual([
    ['watch: /lock deleted'],
    ['created /lock', 'new', 'old'],
  ])
})

test('if two clients both read that a znode is absent, only one can create it', () => {
  const frames = testAndSetSlideshow()
  expect(received(frames, 'primary')).toEqual([[], ['NoNode'], ['created /active'], [], []])
  expect(received(frames, 'backup')).toEqual([[], ['NoNode'], [], ['NoNode'], ['NodeExists']])
  expect(nodesShowing(frames, '/active = ')).toEqual(['', '', 'Z1', 'Z1', 'Z1 Z2'])
  expect(nodesShowing(frames, 'stops').at(-1)).toBe('backup')
})

test('a master learns of a dead worker, and its successor finds the assignment of the task', () => {
  const frames = masterAndWorkersSlideshow()
  expect(nodesShowing(frames, 'master')).toEqual(['Ann', 'Ann', 'Ann', 'Ann', 'Ann', '', 'Bob'])
  expect(nodesShowing(frames, 'does the task')).toEqual(['', '', 'Cy', '', 'Dan', 'Dan', 'Dan'])
  expect(nodesShowing(frames, 'Ann watches /workers')).toEqual(['', 'Z1', 'Z1', '', 'Z1', '', ''])
  expect(received(frames, 'Ann')[3]).toEqual(['watch: /workers has other children'])
  expect(received(frames, 'Bob').slice(5)).toEqual([
    ['watch: /master deleted'],
    ['created /master', 'Dan', 'Dan'],
  ])
})

function ensembleWithOldValue(): ScriptedEnsemble {
  const ensemble = new ScriptedEnsemble({ members: ['Z1', 'Z2'], clients: ['Ann', 'Bob'] })
  ensemble.send('Ann', ZK_REQUESTS.create('/x', 'old'))
  ensemble.apply('Z1')
  ensemble.apply('Z2')
  return ensemble
}
const takeBobsReplies = (ensemble: ScriptedEnsemble) => ensemble.takeReplies('Bob').map(({ text }) => text)

test('a repeated read returns the old value for as long as the member lags', () => {
  const ensemble = ensembleWithOldValue()
  ensemble.send('Ann', ZK_REQUESTS.set('/x', 'new'))
  ensemble.apply('Z1')
  for (const request of [
    ZK_REQUESTS.get('/x'),
    ZK_REQUESTS.get('/x'),
    ZK_REQUESTS.sync('/x'),
    ZK_REQUESTS.get('/x'),
  ])
    ensemble.send('Bob', request)
  expect(takeBobsReplies(ensemble)).toEqual(['old', 'old', 'ok', 'new'])
})

test('a pipelined read sees the write before it, and not the write after it', () => {
  const ensemble = ensembleWithOldValue()
  for (const request of [ZK_REQUESTS.set('/x', 'A'), ZK_REQUESTS.get('/x'), ZK_REQUESTS.set('/x', 'B')])
    ensemble.send('Bob', request)
  expect(takeBobsReplies(ensemble)).toEqual([])
  ensemble.apply('Z2')
  expect(takeBobsReplies(ensemble)).toEqual(['version 1', 'A', 'version 2'])
})
