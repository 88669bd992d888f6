import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { ZnodeChange } from '../../../coordinator/znodes/tree.ts'
import { ConnectionWatchRegistry } from '../../../coordinator/znodes/watches.ts'
import {
  ADD_WATCH_MODES,
  WATCH_EVENT_TYPES,
  WATCHER_TYPES,
  type WatcherTypeCode,
} from '../../../protocol/zookeeper/ops.ts'
import { WatchList } from '../../models/watch-list.ts'
import { QueueDriver } from './queue-driver.ts'
import { create, OPEN, openTree, remove, setData } from './tree-driver.ts'

// The number after a watch's path is the connection that sets the watch. `add` sets a one-shot watch, and
// `addPersistent` one that stays after it fires. Both return false if they refuse the watch.

const EVENT_NAMES = new Map<number, string>(
  Object.entries(WATCH_EVENT_TYPES).map(([name, code]) => [code, name]),
)

/** Announces one change, and returns the events that it triggers, as `<connection> <event> <path>`. */
function fire(
  watches: ConnectionWatchRegistry,
  { type, path }: Pick<ZnodeChange, 'type' | 'path'>,
  formatType = (code: number) => EVENT_NAMES.get(code),
): string[] {
  const events: string[] = []
  watches.fire({ type, path, acl: OPEN, parentAcl: OPEN }, (notification) =>
    events.push(`${notification.connection} ${formatType(notification.type)} ${notification.path}`),
  )
  return events
}

/** Applies the changes in turn, and expects each to trigger exactly its `events`. */
function expectEvents(
  watches: ConnectionWatchRegistry,
  rows: readonly (Pick<ZnodeChange, 'type' | 'path'> & { events: string[] })[],
): void {
  for (const { events, ...change } of rows)
    expect(fire(watches, change), `${change.type} ${change.path}`).toEqual(events)
}

describe('persistent watches', () => {
  test('a persistent watch fires for every change of its znode and of its list of children', () => {
    const watches = new ConnectionWatchRegistry()
    watches.addPersistent('persistent', '/p', 1)
    // The second round shows that the watch outlives the deletion of its znode.
    for (let round = 0; round < 2; round += 1)
      expectEvents(watches, [
        { type: 'created', path: '/p', events: ['1 created /p'] },
        { type: 'data-changed', path: '/p', events: ['1 dataChanged /p'] },
        { type: 'created', path: '/p/n', events: ['1 childrenChanged /p'] },
        { type: 'data-changed', path: '/p/n', events: [] },
        { type: 'created', path: '/p/n/deeper', events: [] },
        { type: 'deleted', path: '/p/n', events: ['1 childrenChanged /p'] },
        { type: 'deleted', path: '/p', events: ['1 deleted /p'] },
      ])
  })

  test('a recursive watch fires for every descendant, but never with a children event', () => {
    const watches = new ConnectionWatchRegistry()
    watches.addPersistent('recursive', '/p', 1)
    expectEvents(watches, [
      { type: 'created', path: '/p/n', events: ['1 created /p/n'] },
      { type: 'created', path: '/p/n/deeper', events: ['1 created /p/n/deeper'] },
      { type: 'data-changed', path: '/p', events: ['1 dataChanged /p'] },
      { type: 'deleted', path: '/p/n/deeper', events: ['1 deleted /p/n/deeper'] },
      { type: 'deleted', path: '/p/n', events: ['1 deleted /p/n'] },
      { type: 'deleted', path: '/p', events: ['1 deleted /p'] },
      { type: 'created', path: '/pp', events: [] },
    ])
  })

  test('both kinds work on the root', () => {
    const watches = new ConnectionWatchRegistry()
    watches.addPersistent('recursive', '/', 1)
    watches.addPersistent('persistent', '/', 2)
    expectEvents(watches, [
      { type: 'created', path: '/a', events: ['1 created /a', '2 childrenChanged /'] },
      { type: 'created', path: '/a/b', events: ['1 created /a/b'] },
    ])
  })

  test('a connection gets each event once, however many of its watches match', () => {
    const watches = new ConnectionWatchRegistry()
    watches.add('data', '/p/n', 1)
    watches.add('child', '/p/n', 1)
    watches.add('child', '/p', 1)
    watches.addPersistent('persistent', '/p/n', 1)
    for (const path of ['/p/n', '/p', '/']) watches.addPersistent('recursive', path, 1)
    expect(fire(watches, { type: 'deleted', path: '/p/n' })).toEqual([
      '1 deleted /p/n',
      '1 childrenChanged /p',
    ])
    // The one-shot watch on the children of /p is used up, but the watches that are persistent remain.
    expect(fire(watches, { type: 'created', path: '/p/n' })).toEqual(['1 created /p/n'])
  })

  test('a persistent watch counts towards the limit on the number of watches', () => {
    // A persistent watch counts as two watches, one for data and one for children.
    const watches = new ConnectionWatchRegistry({ watchesPerConnectionMax: 1 })
    expect(watches.addPersistent('persistent', '/a', 1)).toBe(false)
    expect(watches.count, 'a refused watch leaves nothing behind').toBe(0)
    watches.add('data', '/a', 1)
    expect(watches.addPersistent('persistent', '/a', 1)).toBe(false)
    expect(watches.has(WATCHER_TYPES.persistent, '/a', 1)).toBe(false)
    expect(watches.has(WATCHER_TYPES.data, '/a', 1), 'an earlier watch stays').toBe(true)
  })

  test('a recursive watch counts towards the limit on the bytes of a connection’s watched paths', () => {
    const watches = new ConnectionWatchRegistry({ watchBytesPerConnectionMax: 10 })
    // The two paths have 6 and 5 bytes, so one connection cannot watch both.
    expect(watches.addPersistent('recursive', '/12345', 1)).toBe(true)
    expect(watches.add('data', '/1234', 1)).toBe(false)
    expect(watches.add('data', '/1234', 2)).toBe(true)
    watches.remove(WATCHER_TYPES.any, '/12345', 1)
    expect(watches.add('data', '/1234', 1)).toBe(true)
  })
})

test('setWatches2 restores persistent watches, and reports missed changes only for one-shot watches', () => {
  const { driver, write } = openTree()
  write(create('/p'))
  write(create('/p/n'))
  write(setData('/p'))
  write(remove('/p/n'))
  const watches = new ConnectionWatchRegistry()
  const events: string[] = []
  const connectionId = 1
  const restored = watches.restore(
    driver.tree,
    connectionId,
    {
      type: 'setWatches2',
      relativeZxid: 1, // the client has seen only the opening of its session
      data: ['/p'],
      exist: ['/p'],
      child: ['/p'],
      persistent: ['/p', '/gone'],
      persistentRecursive: ['/'],
    },
    (notification) => events.push(`${EVENT_NAMES.get(notification.type)} ${notification.path}`),
  )
  expect(restored).toBe(true)
  expect(events).toEqual([
    'dataChanged /p', // for `data`
    'created /p', // for `exist`
    'childrenChanged /p', // for `child`
  ])
  // The two persistent watches count twice each, and the recursive one once.
  expect(watches.countOf(connectionId)).toBe(5)
  expect(fire(watches, { type: 'created', path: '/gone' })).toEqual(['1 created /gone'])
})

test('addWatch, removeWatches and checkWatches answer according to the type of watch', () => {
  const member = new QueueDriver([])
  // All requests use one connection and the same request id.
  const [connectionId, xid] = [1, 1]
  member.open(connectionId)
  /**
   * Returns the last word of a reply such as `reply 1 xid=1 zxid=1 addWatch`: the request's type if it has
   * succeeded, or else the error.
   */
  const outcomeOf = ([reply]: readonly string[]) => reply?.split(' ').at(-1)
  const addWatch = (mode: number) =>
    outcomeOf(member.request(connectionId, xid, { type: 'addWatch', path: '/p', mode }))
  const checkWatches = (watcherType: number) =>
    outcomeOf(member.request(connectionId, xid, { type: 'checkWatches', path: '/p', watcherType }))
  const removeWatches = (watcherType: number) =>
    outcomeOf(member.request(connectionId, xid, { type: 'removeWatches', path: '/p', watcherType }))

  const unknownMode = 2
  expect(addWatch(unknownMode)).toBe('MarshallingError')
  expect(checkWatches(WATCHER_TYPES.any)).toBe('NoWatcher')

  // Set a persistent and a recursive watch. The types `children` and `data` match only one-shot watches.
  for (const mode of Object.values(ADD_WATCH_MODES)) expect(addWatch(mode)).toBe('addWatch')
  expect(checkWatches(WATCHER_TYPES.children)).toBe('NoWatcher')
  expect(checkWatches(WATCHER_TYPES.data)).toBe('NoWatcher')
  expect(checkWatches(WATCHER_TYPES.any)).toBe('checkWatches')
  expect(checkWatches(WATCHER_TYPES.persistent)).toBe('checkWatches')
  expect(checkWatches(WATCHER_TYPES.persistentRecursive)).toBe('checkWatches')
  for (const unknownType of [6, 0]) expect(checkWatches(unknownType)).toBe('MarshallingError')

  expect(removeWatches(WATCHER_TYPES.persistent)).toBe('removeWatches')
  expect(removeWatches(WATCHER_TYPES.persistent)).toBe('NoWatcher')
  expect(removeWatches(WATCHER_TYPES.persistentRecursive)).toBe('removeWatches')
  expect(removeWatches(WATCHER_TYPES.any)).toBe('NoWatcher')
})

const PATHS = ['/', '/a', '/a/b', '/a/b/c', '/ab', '/c']
const path = fc.constantFrom(...PATHS)
const CONNECTIONS = [1, 2, 3]
const connection = fc.constantFrom(...CONNECTIONS)
const watcherType = fc.constantFrom<WatcherTypeCode>(...Object.values(WATCHER_TYPES))
const anyStep = fc.oneof(
  fc.record({
    action: fc.constantFrom('data', 'child', 'persistent', 'recursive', 'drop'),
    path,
    connection,
  }),
  fc.record({ action: fc.constantFrom('remove', 'has'), path, connection, watcherType }),
  fc.record({
    action: fc.constant('fire' as const),
    type: fc.constantFrom<ZnodeChange['type']>('created', 'deleted', 'data-changed'),
    path: fc.constantFrom(...PATHS.filter((at) => at !== '/')),
  }),
)

/** Sorts events of the same type and path, because the order of their connections is not defined. */
function sortedByConnection(events: readonly string[]): string[] {
  const typeAndPath = (event: string) => event.slice(event.indexOf(' '))
  const groups = [...new Set(events.map(typeAndPath))]
  return groups.flatMap((group) => events.filter((event) => typeAndPath(event) === group).sort())
}

test('the registry agrees with a model, a plain list of watches, in random steps', async () => {
  await fc.assert(
    fc.property(fc.array(anyStep, { maxLength: 60 }), (steps) => {
      const watches = new ConnectionWatchRegistry()
      const model = new WatchList()
      for (const step of steps) {
        // The model prints event types as numbers.
        if (step.action === 'fire')
          expect(sortedByConnection(fire(watches, step, String))).toEqual(model.fire(step))
        else if ('watcherType' in step) {
          const watch = [step.watcherType, step.path, step.connection] as const
          if (step.action === 'remove') expect(watches.remove(...watch)).toBe(model.remove(...watch))
          else expect(watches.has(...watch)).toBe(model.has(...watch))
        } else addOrDrop(step, watches, model)
      }
      for (const id of CONNECTIONS) expect(watches.countOf(id)).toBe(model.countOf(id))
      for (const id of CONNECTIONS) watches.drop(id)
      expect(watches.count).toBe(0)
    }),
    { numRuns: 500 },
  )
})

/**
 * Adds a watch to both the registry and the model, or drops all watches of a connection. The model also needs
 * the tables that the watch enters: that of data watches, that of child watches, or both.
 */
function addOrDrop(
  { action, path: at, connection: connectionId }: { action: string; path: string; connection: number },
  watches: ConnectionWatchRegistry,
  model: WatchList,
): void {
  switch (action) {
    case 'data':
    case 'child':
      watches.add(action, at, connectionId)
      model.add('standard', at, connectionId, [action])
      break
    case 'persistent':
      watches.addPersistent(action, at, connectionId)
      model.add(action, at, connectionId, ['data', 'child'])
      break
    case 'recursive':
      watches.addPersistent(action, at, connectionId)
      model.add(action, at, connectionId, ['data'])
      break
    default:
      watches.drop(connectionId)
      model.drop(connectionId)
  }
}
