import { describe, expect, test } from 'vitest'
import type { ZnodeChange } from '../../../coordinator/znodes/tree.ts'
import { ConnectionWatchRegistry } from '../../../coordinator/znodes/watches.ts'
import { WATCH_EVENT_TYPES } from '../../../protocol/zookeeper/ops.ts'
import { create, OPEN, openTree, remove, setData } from './tree-driver.ts'

// The number after a watch's path is the connection that sets the watch. `countOf(1)` counts the watches of
// connection 1, and `add` returns false if it refuses a watch.

const EVENT_NAMES: Record<number, string> = {
  [WATCH_EVENT_TYPES.created]: 'created',
  [WATCH_EVENT_TYPES.deleted]: 'deleted',
  [WATCH_EVENT_TYPES.dataChanged]: 'dataChanged',
  [WATCH_EVENT_TYPES.childrenChanged]: 'childrenChanged',
}

/** Announces one change, and returns the events that it triggers, as `connection:event path`. */
function fire(watches: ConnectionWatchRegistry, type: ZnodeChange['type'], path: string): string[] {
  const events: string[] = []
  watches.fire({ type, path, acl: OPEN, parentAcl: OPEN }, (event) =>
    events.push(`${event.connection}:${EVENT_NAMES[event.type]} ${event.path}`),
  )
  return events
}

/** The watches that the first tests set, one at a time. The changed znode is always /p/n. */
const WATCHES = {
  znodeData: { kind: 'data', path: '/p/n' },
  znodeChildren: { kind: 'child', path: '/p/n' },
  parentData: { kind: 'data', path: '/p' },
  parentChildren: { kind: 'child', path: '/p' },
  grandparentChildren: { kind: 'child', path: '/' },
  childData: { kind: 'data', path: '/p/n/below' },
} as const
type WatchName = keyof typeof WATCHES

/** The event that each watch gets for a change, according to ZooKeeper's table. The others get none. */
const EXPECTED_EVENTS: Record<ZnodeChange['type'], Partial<Record<WatchName, string>>> = {
  created: { znodeData: '1:created /p/n', parentChildren: '1:childrenChanged /p' },
  deleted: {
    znodeData: '1:deleted /p/n',
    znodeChildren: '1:deleted /p/n',
    parentChildren: '1:childrenChanged /p',
  },
  'data-changed': { znodeData: '1:dataChanged /p/n' },
}

describe('one-shot watches', () => {
  for (const type of ['created', 'deleted', 'data-changed'] as const) {
    test(`a change of type ${type} fires each matching watch once, and no other`, () => {
      for (const name of Object.keys(WATCHES) as WatchName[]) {
        const watches = new ConnectionWatchRegistry()
        watches.add(WATCHES[name].kind, WATCHES[name].path, 1)
        const event = EXPECTED_EVENTS[type][name]
        expect(fire(watches, type, '/p/n'), name).toEqual(event === undefined ? [] : [event])
        // A watch that has fired is removed, and any other stays.
        expect(fire(watches, type, '/p/n'), name).toEqual([])
        expect(watches.countOf(1), name).toBe(event === undefined ? 1 : 0)
      }
    })
  }

  test('watches fire in order: the znode’s data watch, its child watch, and the parent’s child watch', () => {
    const watches = new ConnectionWatchRegistry()
    watches.add('child', '/p', 1)
    watches.add('child', '/p/n', 2)
    watches.add('data', '/p/n', 3)
    expect(fire(watches, 'deleted', '/p/n')).toEqual([
      '3:deleted /p/n',
      '2:deleted /p/n',
      '1:childrenChanged /p',
    ])
  })

  test('a deletion removes a connection’s data watch and child watch, and sends it only one event', () => {
    const watches = new ConnectionWatchRegistry()
    watches.add('data', '/n', 1)
    watches.add('child', '/n', 1)
    expect(fire(watches, 'deleted', '/n')).toEqual(['1:deleted /n'])
    expect(watches.countOf(1)).toBe(0)
  })

  test('a child watch on the root fires for a new top-level znode', () => {
    const watches = new ConnectionWatchRegistry()
    watches.add('child', '/', 1)
    expect(fire(watches, 'created', '/n')).toEqual(['1:childrenChanged /'])
  })

  test('a connection that sets the same watch twice gets one event', () => {
    const watches = new ConnectionWatchRegistry()
    for (const connection of [1, 1, 2]) watches.add('data', '/n', connection)
    expect(fire(watches, 'data-changed', '/n')).toEqual(['1:dataChanged /n', '2:dataChanged /n'])
  })

  test('watches are removed with their connection', () => {
    const watches = new ConnectionWatchRegistry()
    watches.add('data', '/n', 1)
    watches.add('child', '/', 1)
    watches.add('data', '/n', 2)
    watches.drop(1)
    expect(fire(watches, 'deleted', '/n')).toEqual(['2:deleted /n'])
  })

  test('watches are limited for each connection, but an existing one may be set again', () => {
    const watchesPerConnectionMax = 2
    const watches = new ConnectionWatchRegistry({ watchesPerConnectionMax })
    expect(watches.add('data', '/a', 1)).toBe(true)
    expect(watches.add('child', '/a', 1)).toBe(true)
    expect(watches.add('data', '/b', 1)).toBe(false)
    expect(watches.add('data', '/a', 1)).toBe(true)
    expect(watches.add('data', '/b', 2)).toBe(true)
    // Watches that have fired no longer count.
    fire(watches, 'deleted', '/a')
    expect(watches.add('data', '/b', 1)).toBe(true)
  })
})

describe('setWatches after a reconnect', () => {
  test('reports missed changes, and registers the other watches', () => {
    const { driver, write } = openTree()
    // `relativeZxid` is the newest zxid that the client has seen. The last of these znodes is created at
    // exactly that zxid, so its data watch and its child watch have missed nothing.
    for (const path of ['/changed', '/grown', '/gone', '/same']) write(create(path))
    const relativeZxid = driver.tree.zxid
    write(setData('/changed'))
    write(create('/grown/child'))
    write(remove('/gone'))

    const watches = new ConnectionWatchRegistry()
    const events: string[] = []
    const paths = ['/same', '/changed', '/grown', '/gone']
    const request = { type: 'setWatches', relativeZxid, data: paths, exist: paths, child: paths } as const
    const restored = watches.restore(driver.tree, 1, request, (event) =>
      events.push(`${EVENT_NAMES[event.type]} ${event.path}`),
    )
    expect(restored).toBe(true)
    expect(events).toEqual([
      // These events are for the data watches.
      'dataChanged /changed',
      'deleted /gone',
      // A client sets an existence watch on an absent znode, so each znode that exists counts as created.
      'created /same',
      'created /changed',
      'created /grown',
      // These events are for the child watches.
      'childrenChanged /grown',
      'deleted /gone',
    ])
    // Registered: data of /same and /grown, existence of /gone, children of /same and /changed.
    expect(watches.countOf(1)).toBe(5)
    expect(fire(watches, 'created', '/gone')).toEqual(['1:created /gone'])
    expect(fire(watches, 'created', '/changed/child')).toEqual(['1:childrenChanged /changed'])
    expect(fire(watches, 'deleted', '/same')).toEqual(['1:deleted /same'])
    expect(fire(watches, 'data-changed', '/grown')).toEqual(['1:dataChanged /grown'])
    expect(watches.countOf(1)).toBe(0)
  })

  test('fails if the watches exceed the limit of the connection', () => {
    const { driver } = openTree()
    const request = {
      type: 'setWatches',
      relativeZxid: 0,
      data: [],
      exist: ['/a', '/b'],
      child: [],
    } as const
    const fitsInto = (watchesMax: number) =>
      new ConnectionWatchRegistry({ watchesPerConnectionMax: watchesMax }).restore(
        driver.tree,
        1,
        request,
        () => {},
      )
    expect(fitsInto(2)).toBe(true)
    expect(fitsInto(1)).toBe(false)
  })
})
