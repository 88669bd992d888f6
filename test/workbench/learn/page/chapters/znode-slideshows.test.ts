/**
 * Tests the ZooKeeper slideshows. Z1 and Z2 are the members of the ensemble, and the other nodes are clients.
 * The tests name a frame by some words of its caption.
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

function frameWith(frames: readonly SlideshowFrame[], words: string): SlideshowFrame {
  return frames.find(({ caption }) => caption.includes(words)) ?? expect.fail(`no caption has "${words}"`)
}

/** Lists the labels of the messages that a node receives in a frame. */
const messagesTo = ({ arrows }: SlideshowFrame, id: string) =>
  arrows.flatMap(({ to, label }) => (to === id ? [label] : []))

/** Lists what the box of a node shows: its notes, and the state of its znodes. */
const factsOf = ({ notes, znodes = [] }: SlideshowNode) => [
  ...notes,
  ...znodes.flatMap(({ path, value, watchers, owner }) => [
    ...(value === null ? [] : [`${path} exists`, `${path} = ${value}`]),
    ...(owner === null ? [] : [`${owner} owns ${path}`]),
    ...watchers.map((name) => `${name} watches ${path}`),
  ]),
]

const nodesShowing = ({ nodes }: SlideshowFrame, fact: string) =>
  nodes.filter((node) => factsOf(node).includes(fact)).map(({ id }) => id)

/**
 * Checks all frames of a slideshow, in their order.
 *
 * @param expected - for each frame, some words of its caption, and what `observe` must return for it.
 */
function expectFrames(
  frames: readonly SlideshowFrame[],
  observe: (frame: SlideshowFrame) => object,
  expected: Readonly<Record<string, object>>,
): void {
  expect(frames.map((frame) => ({ caption: frame.caption, ...observe(frame) }))).toEqual(
    Object.entries(expected).map(([words, row]) => ({ caption: expect.stringContaining(words), ...row })),
  )
}

test.each(ZOOKEEPER_CHAPTER.scenarios)('$id has five to eight frames', (scenario) => {
  const frameCount = scenario.kind === 'slideshow' ? scenario.frames().length : 0
  expect(frameCount).toBeGreaterThanOrEqual(5)
  expect(frameCount).toBeLessThanOrEqual(8)
})

test('if two writes expect the same version, the second is refused, and its retry succeeds', () => {
  const frames = znodeCounterSlideshow()
  const observe = (frame: SlideshowFrame) => ({
    toAnn: messagesTo(frame, 'Ann'),
    toBob: messagesTo(frame, 'Bob'),
    is11At: nodesShowing(frame, '/n = 11'),
  })
  expectFrames(frames, observe, {
    'each want to add 1': { toAnn: [], toBob: [], is11At: [] },
    'Both read 10': { toAnn: ['10, version 0'], toBob: ['10, version 0'], is11At: [] },
    'Ann writes 11': { toAnn: ['version 1'], toBob: [], is11At: ['Z1', 'Z2'] },
    'Bob tries the same': { toAnn: [], toBob: ['BadVersion'], is11At: ['Z1', 'Z2'] },
    'Bob starts again': { toAnn: [], toBob: ['11, version 1'], is11At: ['Z1', 'Z2'] },
    'his write succeeds': { toAnn: [], toBob: ['version 2'], is11At: [] },
  })
  // Ann and Bob send the same write, each to their own member.
  const write = 'set /n = 11 if version 0'
  expect(messagesTo(frameWith(frames, 'Ann writes 11'), 'Z1')).toEqual([write])
  expect(messagesTo(frameWith(frames, 'Bob tries the same'), 'Z2')).toEqual([write])
  expect(nodesShowing(frameWith(frames, 'his write succeeds'), '/n = 12')).toEqual(['Z1', 'Z2'])
})

test('a watch is lost with its connection, and reports the missed change when it is set again', () => {
  const observe = (frame: SlideshowFrame) => ({
    watchAt: nodesShowing(frame, 'Bob watches /x'),
    isBAt: nodesShowing(frame, '/x = B'),
    toBob: messagesTo(frame, 'Bob'),
  })
  expectFrames(watchAfterReconnectSlideshow(), observe, {
    'Bob reads /x at Z2 and sets a watch': { watchAt: ['Z2'], isBAt: [], toBob: ['A'] },
    'His connection breaks': { watchAt: [], isBAt: [], toBob: [] },
    'Ann changes /x': { watchAt: [], isBAt: ['Z1', 'Z2'], toBob: [] },
    'Bob continues his session at Z1': { watchAt: [], isBAt: ['Z1', 'Z2'], toBob: [] },
    'resends the watch': { watchAt: [], isBAt: ['Z1', 'Z2'], toBob: ['watch: /x changed', 'ok'] },
    'Bob sets a new one': { watchAt: ['Z1'], isBAt: ['Z1', 'Z2'], toBob: ['B'] },
  })
})

test('with the herd effect, all waiting clients wake up, and one of them gets the lock', () => {
  const { frames } = lockWithHerdEffectSlideshow()
  const observe = (frame: SlideshowFrame) => ({
    holders: nodesShowing(frame, 'has the lock'),
    woken: nodesShowing(frame, 'wakes up'),
  })
  expectFrames(frames, observe, {
    'only Ann succeeds': { holders: ['Ann'], woken: [] },
    'The other three set a watch': { holders: ['Ann'], woken: [] },
    'Ann deletes /lock': { holders: [], woken: ['Bob', 'Cy', 'Dan'] },
    'Bob gets the lock': { holders: ['Bob'], woken: [] },
    'Bob deletes /lock': { holders: [], woken: ['Cy', 'Dan'] },
    'Cy gets the lock': { holders: ['Cy'], woken: [] },
    'Dan gets the lock': { holders: ['Dan'], woken: [] },
    '3 clients had to wait': { holders: ['Dan'], woken: [] },
  })
  // Each client that fails to get the lock sets a watch: first three clients, then two, then one.
  const requests = frames.flatMap((frame) => messagesTo(frame, 'Z1'))
  expect(requests.filter((label) => label === 'exists /lock, watch')).toHaveLength(3 + 2 + 1)
})

test('the lock of a dead holder ends with its session, and its half-done work stays', () => {
  const frames = crashedLockHolderSlideshow()
  expectFrames(frames, (frame) => ({ annsLockAt: nodesShowing(frame, 'Ann owns /lock') }), {
    'Ann takes the lock': { annsLockAt: ['Z1'] },
    'Ann changes /a': { annsLockAt: ['Z1'] },
    'Ann dies before she has changed /b': { annsLockAt: ['Z1'] },
    'Her session times out': { annsLockAt: [] },
    'Bob has the lock': { annsLockAt: [] },
  })
  expect(messagesTo(frameWith(frames, 'Her session times out'), 'Bob')).toEqual(['watch: /lock deleted'])
  // Bob takes the lock, and then reads /a and /b.
  const [created, a, b, ...others] = messagesTo(frameWith(frames, 'Bob has the lock'), 'Bob')
  expect({ created, a, b, others }).toEqual({ created: 'created /lock', a: 'new', b: 'old', others: [] })
})

test('if two clients both read that a znode is absent, only one can create it', () => {
  const frames = testAndSetSlideshow()
  const observe = (frame: SlideshowFrame) => ({
    toPrimary: messagesTo(frame, 'primary'),
    toBackup: messagesTo(frame, 'backup'),
    existsAt: nodesShowing(frame, '/active exists'),
  })
  expectFrames(frames, observe, {
    'have lost contact': { toPrimary: [], toBackup: [], existsAt: [] },
    'Both see that it is absent': { toPrimary: ['NoNode'], toBackup: ['NoNode'], existsAt: [] },
    'The primary is first': { toPrimary: ['created /active'], toBackup: [], existsAt: ['Z1'] },
    'Z2 has not applied that change': { toPrimary: [], toBackup: ['NoNode'], existsAt: ['Z1'] },
    'its create fails': { toPrimary: [], toBackup: ['NodeExists'], existsAt: ['Z1', 'Z2'] },
  })
  expect(nodesShowing(frameWith(frames, 'its create fails'), 'stops')).toEqual(['backup'])
})

test('a master learns of a dead worker, and the next master finds the assignment of the task', () => {
  const frames = masterAndWorkersSlideshow()
  const observe = (frame: SlideshowFrame) => ({
    masters: nodesShowing(frame, 'master'),
    busyWorkers: nodesShowing(frame, 'does the task'),
    annsWatchAt: nodesShowing(frame, 'Ann watches /workers'),
  })
  expectFrames(frames, observe, {
    'Ann wins': { masters: ['Ann'], busyWorkers: [], annsWatchAt: [] },
    'Each worker announces itself': { masters: ['Ann'], busyWorkers: [], annsWatchAt: ['Z1'] },
    'Cy shall do it': { masters: ['Ann'], busyWorkers: ['Cy'], annsWatchAt: ['Z1'] },
    'Cy dies': { masters: ['Ann'], busyWorkers: [], annsWatchAt: [] },
    'gives the task to Dan': { masters: ['Ann'], busyWorkers: ['Dan'], annsWatchAt: ['Z1'] },
    'the master dies': { masters: [], busyWorkers: ['Dan'], annsWatchAt: [] },
    'Bob becomes the master': { masters: ['Bob'], busyWorkers: ['Dan'], annsWatchAt: [] },
  })
  expect(messagesTo(frameWith(frames, 'Cy dies'), 'Ann')).toEqual(['watch: /workers has other children'])
  expect(messagesTo(frameWith(frames, 'the master dies'), 'Bob')).toEqual(['watch: /master deleted'])
  expect(messagesTo(frameWith(frames, 'Bob becomes the master'), 'Bob')).toEqual([
    'created /master',
    'Dan', // the children of /workers
    'Dan', // the value of /task
  ])
})

/** Returns an ensemble in which /x is `old` at both members. Ann is connected to Z1, and Bob to Z2. */
function ensembleWithOldValue(): ScriptedEnsemble {
  const ensemble = new ScriptedEnsemble({ members: ['Z1', 'Z2'], clients: ['Ann', 'Bob'] })
  ensemble.send('Ann', ZK_REQUESTS.create('/x', 'old'))
  ensemble.apply('Z1')
  ensemble.apply('Z2')
  return ensemble
}
const takeBobsReplies = (ensemble: ScriptedEnsemble) => ensemble.takeReplies('Bob').map(({ text }) => text)

test('repeated reads at a lagging member return the old value, until a sync lets it catch up', () => {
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
  expect(takeBobsReplies(ensemble), 'the read waits for the first write').toEqual([])
  ensemble.apply('Z2')
  expect(takeBobsReplies(ensemble)).toEqual(['version 1', 'A', 'version 2'])
})
