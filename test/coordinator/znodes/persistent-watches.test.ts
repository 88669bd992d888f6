import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { ZnodeChange } from '../../../coordinator/znodes/tree.ts'
import { ConnectionWatchRegistry } from '../../../coordinator/znodes/watches.ts'
import { WATCHER_TYPES, type WatcherTypeCode } from '../../../protocol/zookeeper/ops.ts'
import { WatchList } from '../../models/watch-list.ts'
import { MemberDriver } from './queue-driver.ts'
import { create, OPEN, openTree, remove, setData } from './tree-driver.ts'

/**
 * Returns the events that one change triggers, each as `<connection> <event type> <path>`. The event types
 * are ZooKeeper's: 1 created, 2 deleted, 3 data changed, 4 children changed.
 */
function fired(
  watches: ConnectionWatchRegistry,
  { type, path }: Pick<ZnodeChange, 'type' | 'path'>,
): string[] {
  const events: string[] = []
  watches.fire({ type, path, acl: OPEN, parentAcl: OPEN }, (notification) =>
    events.push(`${notification.connection} ${notification.type} ${notification.path}`),
  )
  return events
}

const firedByEach = (watches: ConnectionWatchRegistry, ...changes: [ZnodeChange['type'], string][]) =>
  changes.map(([type, path]) => fired(watches, { type, path }))

describe('persistent watches', () => {
  test('a persistent watch fires for every change of its znode and of its list of children', () => {
    const watches = new ConnectionWatchRegistry()
    watches.addPersistent('persistent', '/p', 1)
    for (let round = 0; round < 2; round += 1)
      expect(
        firedByEach(
          watches,
          ['created', '/p'],
          ['data-changed', '/p'],
          ['created', '/p/n'],
          ['data-changed', '/p/n'],
          ['created', '/p/n/deeper'],
          ['deleted', '/p/n'],
          ['deleted', '/p'],
        ),
      ).toEqual([['1 1 /p'], ['1 3 /p'], ['1 4 /p'], [], [], ['1 4 /p'], ['1 2 /p']])
  })

  test('a recursive watch fires for every descendant, but never with a children event', () => {
    const watches = new ConnectionWatchRegistry()
    watches.addPersistent('recursive', '/p', 1)
    expect(
      firedByEach(
        watches,
        ['created', '/p/n'],
        ['created', '/p/n/deeper'],
        ['data-changed', '/p'],
        ['deleted', '/p/n/deeper'],
        ['deleted', '/p/n'],
        ['deleted', '/p'],
        ['created', '/pp'],
      ),
    ).toEqual([
      ['1 1 /p/n'],
      ['1 1 /p/n/deeper'],
      ['1 3 /p'],
      ['1 2 /p/n/deeper'],
      ['1 2 /p/n'],
      ['1 2 /p'],
      [],
    ])
  })

  test('both kinds work on the root', () => {
    const watches = new ConnectionWatchRegistry()
    watches.addPersistent('recursive', '/', 1)
    watches.addPersistent('persistent', '/', 2)
    expect(firedByEach(watches, ['created', '/a'], ['created', '/a/b'])).toEqual([
      ['1 1 /a', '2 4 /'],
      ['1 1 /a/b'],
    ])
  })

  test('several matching watches of a connection are one event for each trigger and table', () => {
    const watches = new ConnectionWatchRegistry()
    watches.add('data', '/p/n', 1)
    watches.add('child', '/p/n', 1)
    watches.add('child', '/p', 1)
    watches.addPersistent('persistent', '/p/n', 1)
    for (const path of ['/p/n', '/p', '/']) watches.addPersistent('recursive', path, 1)
    expect(fired(watches, { type: 'deleted', path: '/p/n' })).toEqual(['1 2 /p/n', '1 4 /p'])
    // The one-shot watches have been consumed, but the persistent watches remain.
    expect(fired(watches, { type: 'created', path: '/p/n' })).toEqual(['1 1 /p/n'])
  })

  test('count towards the limits on the number and the bytes of watches', () => {
    // A persistent watch counts as two watches, one for data and one for children. So it exceeds a limit of
    // one.
    expect(new ConnectionWatchRegistry(1).addPersistent('persistent', '/a', 1)).toBe(false)
    // Each connection may have 100 watches, with 10 bytes of paths in all.
    const watches = new ConnectionWatchRegistry(100, 10)
    expect(watches.addPersistent('recursive', '/12345', 1)).toBe(true)
    expect(watches.add('data', '/1234', 1)).toBe(false)
    expect(watches.add('data', '/1234', 2)).toBe(true)
    watches.remove(WATCHER_TYPES.any, '/12345', 1)
    expect(watches.add('data', '/1234', 1)).toBe(true)
  })
})

test('setWatches2 restores persistent watches, and reports missed changes only for one-time watches', () => {
  const { driver, write } = openTree()
  write(create('/p'))
  write(create('/p/n'))
  write(setData('/p'))
  write(remove('/p/n'))
  const watches = new ConnectionWatchRegistry()
  const events: string[] = []
  const restored = watches.restore(
    driver.tree,
    1,
    {
      type: 'setWatches2',
      relativeZxid: 1,
      data: ['/p'],
      exist: ['/p'],
      child: ['/p'],
      persistent: ['/p', '/gone'],
      persistentRecursive: ['/'],
    },
    (notification) => events.push(`${notification.type} ${notification.path}`),
  )
  expect(restored).toBe(true)
  expect(events).toEqual(['3 /p', '1 /p', '4 /p'])
  // The two persistent watches count twice each, and the recursive one once.
  expect(watches.countOf(1)).toBe(5)
  expect(fired(watches, { type: 'created', path: '/gone' })).toEqual(['1 1 /gone'])
})

test('addWatch, removeWatches and checkWatches answer according to the type of watch', () => {
  const member = new MemberDriver([])
  member.open(1)
  member.take()
  // Returns the request's name if it succeeds, and otherwise the error. The watcher types are 1 children, 2
  // data, 3 any, 4 persistent and 5 recursive.
  const ask = (type: 'removeWatches' | 'checkWatches', watcherType: number) =>
    member.request(1, 1, { type, path: '/p', watcherType })[0]?.split('zxid=1 ')[1]
  // Returns the reply's last 15 characters, which cuts the M off `MarshallingError`. Mode 0 is persistent, 1
  // is recursive, and 2 is invalid.
  const add = (mode: number) => member.request(1, 1, { type: 'addWatch', path: '/p', mode })[0]?.slice(-15)
  expect(add(2)).toBe('arshallingError')
  expect(ask('checkWatches', 3)).toBe('NoWatcher')
  for (const mode of [0, 1]) expect(add(mode)).toBe('zxid=1 addWatch')
  expect([1, 2, 3, 4, 5, 6, 0].map((type) => ask('checkWatches', type))).toEqual([
    'NoWatcher',
    'NoWatcher',
    'checkWatches',
    'checkWatches',
    'checkWatches',
    'MarshallingError',
    'MarshallingError',
  ])
  expect([4, 4, 5, 3].map((type) => ask('removeWatches', type))).toEqual([
    'removeWatches',
    'NoWatcher',
    'removeWatches',
    'NoWatcher',
  ])
})

const PATHS = ['/', '/a', '/a/b', '/a/b/c', '/ab', '/c']
const path = fc.constantFrom(...PATHS)
const connection = fc.integer({ min: 1, max: 3 })
const watcherType = fc.constantFrom<WatcherTypeCode>(1, 2, 3, 4, 5)
const step = fc.oneof(
  fc.record({ f: fc.constantFrom('data', 'child', 'persistent', 'recursive', 'drop'), path, connection }),
  fc.record({ f: fc.constantFrom('remove', 'has'), path, connection, watcherType }),
  fc.record({
    f: fc.constant('fire' as const),
    type: fc.constantFrom<ZnodeChange['type']>('created', 'deleted', 'data-changed'),
    path: fc.constantFrom(...PATHS.slice(1)),
  }),
)

/** Sorts the events of each trigger, because the order of their connections is not defined. */
function sortedTriggers(events: readonly string[]): string[] {
  const trigger = (event: string) => event.slice(event.indexOf(' '))
  const triggers = [...new Set(events.map(trigger))]
  return triggers.flatMap((one) => events.filter((event) => trigger(event) === one).sort())
}

test('the registry fires the same events as a plain list in random walks', () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (walk) => {
      const watches = new ConnectionWatchRegistry()
      const model = new WatchList()
      for (const each of walk) {
        if (each.f === 'fire') expect(sortedTriggers(fired(watches, each))).toEqual(model.fire(each))
        else if ('watcherType' in each) {
          const of = [each.watcherType, each.path, each.connection] as const
          if (each.f === 'remove') expect(watches.remove(...of)).toBe(model.remove(...of))
          else expect(watches.has(...of)).toBe(model.has(...of))
        } else addOrDrop(each, watches, model)
      }
      for (const each of [1, 2, 3]) expect(watches.countOf(each)).toBe(model.countOf(each))
      for (const each of [1, 2, 3]) watches.drop(each)
      expect(watches.count).toBe(0)
    }),
    { numRuns: 500 },
  )
})

function addOrDrop(
  { f, path: at, connection: connectionId }: { f: string; path: string; connection: number },
  watches: ConnectionWatchRegistry,
  model: WatchList,
): void {
  switch (f) {
    case 'data':
    case 'child':
      watches.add(f, at, connectionId)
      model.add('standard', at, connectionId, [f])
      break
    case 'persistent':
      watches.addPersistent(f, at, connectionId)
      model.add(f, at, connectionId, ['data', 'child'])
      break
    case 'recursive':
      watches.addPersistent(f, at, connectionId)
      model.add(f, at, connectionId, ['data'])
      break
    default:
      watches.drop(connectionId)
      model.drop(connectionId)
  }
}
