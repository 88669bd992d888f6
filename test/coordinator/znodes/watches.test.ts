import { describe, expect, test } from 'vitest'
import type { ZnodeChange } from '../../../coordinator/znodes/tree.ts'
import { ConnectionWatchRegistry } from '../../../coordinator/znodes/watches.ts'
import { WATCH_EVENT_TYPES } from '../../../protocol/zookeeper/ops.ts'
import { create, OPEN, openTree, remove, setData } from './tree-driver.ts'

const EVENT_NAMES: Record<number, string> = {
  [WATCH_EVENT_TYPES.created]: 'created',
  [WATCH_EVENT_TYPES.deleted]: 'deleted',
  [WATCH_EVENT_TYPES.dataChanged]: 'data',
  [WATCH_EVENT_TYPES.childrenChanged]: 'children',
}

/** Announces one change, and returns the events that it triggers, as `connection:event path`. */
function fire(watches: ConnectionWatchRegistry, type: ZnodeChange['type'], path: string): string[] {
  const events: string[] = []
  watches.fire({ type, path, acl: OPEN, parentAcl: OPEN }, (event) =>
    events.push(`${event.connection}:${EVENT_NAMES[event.type]} ${event.path}`),
  )
  return events
}

// Which watch each change triggers, according to ZooKeeper's table. The changed znode is /p/n.
const TRIGGERS: Record<
  ZnodeChange['type'],
  { nodeData: string[]; nodeChild: string[]; parentChild: string[] }
> = {
  created: { nodeData: ['1:created /p/n'], nodeChild: [], parentChild: ['1:children /p'] },
  deleted: {
    nodeData: ['1:deleted /p/n'],
    nodeChild: ['1:deleted /p/n'],
    parentChild: ['1:children /p'],
  },
  'data-changed': { nodeData: ['1:data /p/n'], nodeChild: [], parentChild: [] },
}

describe('one-shot watches', () => {
  for (const type of ['created', 'deleted', 'data-changed'] as const) {
    test(`a change of type ${type} fires each matching watch once, and no other`, () => {
      const rows = [
        ['data', '/p/n', TRIGGERS[type].nodeData],
        ['child', '/p/n', TRIGGERS[type].nodeChild],
        ['child', '/p', TRIGGERS[type].parentChild],
        ['data', '/p', []],
        ['child', '/', []],
        ['data', '/p/n/below', []],
      ] as const
      for (const [kind, path, expected] of rows) {
        const watches = new ConnectionWatchRegistry()
        watches.add(kind, path, 1)
        expect(fire(watches, type, '/p/n')).toEqual(expected)
        expect(fire(watches, type, '/p/n')).toEqual([]) // a watch fires only once
        expect(watches.countOf(1)).toBe(expected.length === 0 ? 1 : 0)
      }
    })
  }

  test('watches fire in order: the znode’s data watch, its child watch, and the parent’s child watch', () => {
    const watches = new ConnectionWatchRegistry()
    watches.add('child', '/p', 1)
    watches.add('child', '/p/n', 2)
    watches.add('data', '/p/n', 3)
    expect(fire(watches, 'deleted', '/p/n')).toEqual(['3:deleted /p/n', '2:deleted /p/n', '1:children /p'])
  })

  test('a connection with both kinds of watch gets one event for a deletion, and both watches are removed', () => {
    const watches = new ConnectionWatchRegistry()
    watches.add('data', '/n', 1)
    watches.add('child', '/n', 1)
    expect(fire(watches, 'deleted', '/n')).toEqual(['1:deleted /n'])
    expect(watches.countOf(1)).toBe(0)
  })

  test('a child watch on the root fires for a new top-level znode', () => {
    const watches = new ConnectionWatchRegistry()
    watches.add('child', '/', 1)
    expect(fire(watches, 'created', '/n')).toEqual(['1:children /'])
  })

  test('a watch that is set twice counts once for each connection', () => {
    const watches = new ConnectionWatchRegistry()
    for (const connection of [1, 1, 2]) watches.add('data', '/n', connection)
    expect(fire(watches, 'data-changed', '/n')).toEqual(['1:data /n', '2:data /n'])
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
      'data /changed',
      'deleted /gone',
      // A client sets an existence watch on an absent znode, so each znode that exists counts as created.
      'created /same',
      'created /changed',
      'created /grown',
      // These events are for the child watches.
      'children /grown',
      'deleted /gone',
    ])
    // Registered: data of /same and /grown, existence of /gone, children of /same and /changed.
    expect(watches.countOf(1)).toBe(5)
    expect(fire(watches, 'created', '/gone')).toEqual(['1:created /gone'])
    expect(fire(watches, 'created', '/changed/child')).toEqual(['1:children /changed'])
    expect(fire(watches, 'deleted', '/same')).toEqual(['1:deleted /same'])
    expect(fire(watches, 'data-changed', '/grown')).toEqual(['1:data /grown'])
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
